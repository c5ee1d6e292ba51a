//! What has become of the log of a job's partition.

use std::time::{Duration, Instant};

use crate::error::Shortfall;
use crate::job::log_ends::LogEnds;

/// The state of a log, also if another member owns its partition.
///
/// ```text
///  Pending ---> Open <---> Hidden
///     |          |           |
///     +----------+-----------+---> Deleted
/// ```
#[derive(Clone, Debug)]
pub(super) enum Fate {
    /// The leader has not reported the ends.
    Pending {
        /// The failure of the last request for them.
        cause: Shortfall,
        /// Since when the topic has been listed without this partition.
        unlisted_since: Option<Instant>,
    },
    /// The job reads the log up to these ends.
    Open(LogEnds),
    /// An ACL has hidden the topic since its ends were found. The job continues if it gets the right back.
    Hidden(LogEnds),
    /// The topic was hidden before the job, which only reports that. The error names partition 0.
    Omitted,
    /// The topic was deleted. Later offsets belong to another topic.
    Deleted(Option<LogEnds>),
}

impl Default for Fate {
    fn default() -> Self {
        Self::Pending {
            cause: Shortfall::NoEnds(String::from("no leader has responded")),
            unlisted_since: None,
        }
    }
}

impl Fate {
    /// Records the ends, or if the limit `may_rise` a later one. Returns whether it has risen.
    pub(super) fn on_ends(&mut self, ends: LogEnds, may_rise: bool) -> bool {
        match self {
            Self::Pending { .. } => *self = Self::Open(ends),
            Self::Deleted(known @ None) => *known = Some(ends),
            Self::Open(known) | Self::Hidden(known) if may_rise && known.limit < ends.limit => {
                (known.limit, known.highest) = (ends.limit, ends.highest.max(known.highest));
                return true;
            }
            _ => {}
        }
        false
    }

    /// Records why the ends are still unknown.
    pub(super) fn on_failure(&mut self, failure: &Shortfall) {
        if let Self::Pending { cause, .. } = self {
            cause.clone_from(failure);
        }
    }

    /// Records whether its topic lists the partition. It counts as deleted after it was missing for `patience`.
    pub(super) fn on_listing(&mut self, is_listed: bool, patience: Duration, now: Instant) {
        if let Self::Pending { unlisted_since, .. } = self {
            *unlisted_since = unlisted_since.or(Some(now)).filter(|_| !is_listed);
            if unlisted_since.is_some_and(|it| now > it + patience) {
                self.on_deleted();
            }
        }
    }

    /// Records that the log has the offsets up to `end`.
    pub(super) fn on_log_end(&mut self, end: i64) {
        if let Self::Open(ends) = self {
            ends.highest = ends.highest.max(end);
        }
    }

    pub(super) fn on_deleted(&mut self) {
        if !self.is_omitted() {
            *self = Self::Deleted(self.ends());
        }
    }

    pub(super) fn set_hidden(&mut self, is_hidden: bool) {
        if let Self::Open(ends) | Self::Hidden(ends) = *self {
            *self = if is_hidden {
                Self::Hidden(ends)
            } else {
                Self::Open(ends)
            };
        }
    }

    pub(super) fn is_denied(&self) -> bool {
        matches!(
            self,
            Self::Hidden(_)
                | Self::Pending {
                    cause: Shortfall::Denied(_),
                    ..
                }
        )
    }

    pub(super) fn is_omitted(&self) -> bool {
        matches!(self, Self::Omitted)
    }

    pub(super) fn ends(&self) -> Option<LogEnds> {
        match self {
            Self::Pending { .. } | Self::Omitted => None,
            Self::Open(ends) | Self::Hidden(ends) => Some(*ends),
            Self::Deleted(ends) => *ends,
        }
    }

    /// Returns the ends, if the job can read up to them.
    pub(super) fn open(&self) -> Option<LogEnds> {
        self.ends().filter(|_| matches!(self, Self::Open(_)))
    }

    pub(super) fn is_pending(&self) -> bool {
        matches!(self, Self::Pending { .. })
    }

    pub(super) fn is_deleted(&self) -> bool {
        matches!(self, Self::Deleted(_))
    }

    /// Returns why the job cannot read the log.
    pub(super) fn obstacle(&self, topic: &str) -> Option<Shortfall> {
        match self {
            Self::Pending { cause, .. } => Some(cause.clone()),
            Self::Open(_) | Self::Omitted => None,
            Self::Hidden(_) => Some(Shortfall::Denied(topic.to_owned())),
            Self::Deleted(_) => Some(Shortfall::Deleted),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_is_unlisted_for_a_moment_is_not_deleted() {
        let (mut fate, began) = (Fate::default(), Instant::now());
        let second = Duration::from_secs(1);
        let listings = [(0, false), (1, true), (3, false), (4, false), (6, false)];
        let deleted = listings.map(|(time, is_listed)| {
            fate.on_listing(is_listed, 2 * second, began + time * second);
            fate.is_deleted()
        });
        assert_eq!(deleted, [false, false, false, false, true]);
    }
}
