//! What has become of the topics of one name.

use std::time::{Duration, Instant};

use crate::topics::sighting::Sighting;
use crate::topics::stamp::{Incarnation, TopicStamp};

/// The latest topic of a name.
///
/// ```text
///  Present ---> Missing -----> Deleted      Present and Denied can follow any state
///          +--> Shrinking ---> Shrunk
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicLife {
    stamp: TopicStamp,
    /// The number after its last partition.
    partitions: i32,
    presence: Presence,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Presence {
    #[default]
    Present,
    /// Since this time. A starting broker omits topics for a moment.
    Missing(Instant),
    Deleted,
    /// It has had fewer partitions since this time, as on a lagging broker.
    Shrinking(Instant),
    /// It has had only this many partitions for as long as a deletion takes.
    Shrunk(i32),
    Denied,
}

/// Why the topic with some stamp cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicChange {
    /// An ACL hides it, perhaps not for long.
    Denied,
    Deleted,
    /// It was deleted, and another topic has its name.
    Recreated,
    /// It has no stamp, and only this many partitions. It was replaced, or the brokers lag.
    Shrunk(i32),
}

impl TopicLife {
    /// Records a sighting. A topic counts as deleted once all sightings have lacked it for the `grace` period.
    pub(super) fn on_sighting(&mut self, sighting: &Sighting, grace: Duration, now: Instant) {
        let stamp = sighting.stamp();
        let last = sighting.partitions().last();
        let partitions = last.map(|it| it.saturating_add(1));
        match (sighting, stamp.compare(self.stamp)) {
            (Sighting::Denied, _) => self.presence = Presence::Denied,
            (Sighting::Missing, _) if self.is_deleted() => {}
            (Sighting::Missing, _) => {
                if self.has_waited(Presence::Missing, grace, now) {
                    (self.presence, self.partitions) = (Presence::Deleted, 0);
                }
            }
            // No topic loses partitions, so only that can reveal another one without a stamp.
            (_, Incarnation::Unknown)
                if !stamp.is_known() && partitions.is_some_and(|it| it < self.partitions) =>
            {
                if matches!(self.presence, Presence::Shrunk(_))
                    || self.has_waited(Presence::Shrinking, grace, now)
                {
                    self.presence = Presence::Shrunk(partitions.unwrap_or(0));
                }
            }
            // ZooKeeper does not know the ACLs of the brokers.
            (_, Incarnation::Same | Incarnation::Earlier)
                if self.is_denied() && stamp.id().is_none() => {}
            (_, incarnation) => {
                if incarnation == Incarnation::Later {
                    self.partitions = 0;
                }
                if incarnation != Incarnation::Earlier && stamp.is_known() {
                    self.stamp = stamp;
                }
                self.partitions = self.partitions.max(partitions.unwrap_or(0));
                self.presence = Presence::Present;
            }
        }
    }

    /// Returns what has happened to the topic with the `known` stamp. `None` if it can be read.
    pub(super) fn change_since(&self, known: TopicStamp) -> Option<TopicChange> {
        match self.presence {
            Presence::Deleted => Some(TopicChange::Deleted),
            _ if self.stamp.compare(known) == Incarnation::Later => Some(TopicChange::Recreated),
            Presence::Denied => Some(TopicChange::Denied),
            Presence::Shrunk(count) => Some(TopicChange::Shrunk(count)),
            Presence::Present | Presence::Missing(_) | Presence::Shrinking(_) => None,
        }
    }

    /// Whether this topic may have the `partition` of the topic with that `stamp`.
    pub(super) fn may_have(&self, partition: i32, stamp: TopicStamp) -> bool {
        self.is_denied() || (partition < self.partitions && !TopicStamp::differ(stamp, self.stamp))
    }

    pub(super) fn stamp(&self) -> TopicStamp {
        self.stamp
    }

    pub(super) fn is_present(&self) -> bool {
        match self.presence {
            Presence::Present | Presence::Shrinking(_) | Presence::Shrunk(_) => self.partitions > 0,
            Presence::Missing(_) | Presence::Deleted | Presence::Denied => false,
        }
    }

    pub(super) fn is_denied(&self) -> bool {
        self.presence == Presence::Denied
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.presence == Presence::Deleted
    }

    /// Forgets a denial, which the next request shows again if it lasts.
    pub(super) fn forget_denial(&mut self) {
        if self.is_denied() {
            self.presence = Presence::Present;
        }
    }

    /// Starts the timer unless it runs for the same state. Returns whether it has ended.
    fn has_waited(
        &mut self,
        state_since: fn(Instant) -> Presence,
        grace: Duration,
        now: Instant,
    ) -> bool {
        let since = match self.presence {
            Presence::Missing(since) | Presence::Shrinking(since)
                if self.presence == state_since(since) =>
            {
                since
            }
            _ => now,
        };
        self.presence = state_since(since);
        now >= since + grace
    }
}

impl TopicChange {
    /// Whether no offset of the topic is valid any more.
    pub(crate) fn is_final(self) -> bool {
        matches!(self, Self::Deleted | Self::Recreated)
    }
}
