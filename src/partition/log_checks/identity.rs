//! Detects that a topic was deleted and created again.

use crate::cluster::{LogOrigin, TopicId};
use crate::topics::TopicStamp;

/// The topic to which the offsets of a partition belong.
#[derive(Debug, Default)]
pub(crate) struct TopicIdentity {
    /// With an id, the fetcher notices a later topic.
    stamp: TopicStamp,
    /// See [`LogOrigin::partitions`].
    partitions: Option<i32>,
    /// Whether the leader must confirm the id before the next fetch.
    is_doubted: bool,
    /// Whether the leader has reported no id, as with an `inter.broker.protocol.version` below 2.8.
    /// The member then fetches by name, and compares the ids when they return.
    is_unreported: bool,
    /// Whether no group has assigned the partition. It then stops at a later topic, which ends its stream.
    pub(crate) is_outside_group: bool,
}

impl TopicIdentity {
    pub(in crate::partition) fn new(origin: LogOrigin) -> Self {
        Self {
            stamp: origin.topic_id.into(),
            partitions: origin.partitions,
            ..Self::default()
        }
    }

    pub(crate) fn id(&self) -> Option<TopicId> {
        self.stamp.id()
    }

    pub(crate) fn stamp(&self) -> TopicStamp {
        self.stamp
    }

    /// Returns the id for a fetch. A leader that reports none would reject it.
    pub(in crate::partition) fn id_for_fetch(&self) -> Option<TopicId> {
        self.id().filter(|_| !self.is_unreported)
    }

    /// Sets the stamp if the stored offset has not, so that another topic is detected.
    pub(crate) fn set_stamp_if_unknown(&mut self, stamp: TopicStamp) {
        if !self.stamp.is_known() {
            self.stamp = stamp;
        }
    }

    /// Records something that another topic of the same name would explain.
    pub(in crate::partition) fn doubt(&mut self) {
        self.is_doubted = self.id().is_some();
    }

    pub(in crate::partition) fn is_doubted(&self) -> bool {
        self.is_doubted
    }

    /// Records the id that the leader reports. Returns whether it belongs to another topic.
    pub(in crate::partition) fn differs_from(&mut self, id: Option<TopicId>) -> bool {
        (self.is_doubted, self.is_unreported) = (false, id.is_none());
        TopicStamp::differ(self.stamp, id)
    }

    /// Follows a new topic. The group has chosen a start for none of its other partitions.
    pub(in crate::partition) fn replace(&mut self, id: Option<TopicId>) {
        self.stamp = id.into();
        self.partitions = Some(1);
    }

    /// Returns the origin of an offset.
    pub(in crate::partition) fn origin(&self, leader_epoch: Option<i32>) -> LogOrigin {
        LogOrigin {
            leader_epoch,
            topic_id: self.id(),
            partitions: self.partitions,
            is_mirrored: false,
        }
    }
}
