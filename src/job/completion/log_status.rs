//! What has become of the log of a job's partition.

use crate::error::Shortfall;
use crate::job::ends::log_ends::LogEnds;

/// The state of a log, even if another member owns its partition.
///
/// ```text
///  Pending ---> Known --> Deleted
///     |                      ^
///     +----------------------+
/// ```
#[derive(Clone, Debug)]
pub(crate) enum LogStatus {
    /// The leader has not reported the ends, because of this failure.
    Pending(Shortfall),
    /// The job reads the log up to these ends.
    Known(LogEnds),
    /// The topic was deleted. Later offsets belong to another topic.
    Deleted(Option<LogEnds>),
}

impl Default for LogStatus {
    fn default() -> Self {
        Self::Pending(Shortfall::NoEnds(String::from("no leader has responded")))
    }
}

impl LogStatus {
    /// Records the ends, or if the limit `may_rise` a later one. Returns whether it has risen.
    pub(crate) fn on_ends(&mut self, ends: LogEnds, may_rise: bool) -> bool {
        debug_assert!(ends.goal <= ends.limit, "a worker stops before its goal");
        match self {
            Self::Pending(_) => *self = Self::Known(ends),
            Self::Deleted(known @ None) => *known = Some(ends),
            Self::Known(known) if may_rise && known.limit < ends.limit => {
                (known.limit, known.highest) = (ends.limit, ends.highest.max(known.highest));
                return true;
            }
            _ => {}
        }
        false
    }

    /// Records why the ends are still unknown.
    pub(crate) fn on_failure(&mut self, failure: &Shortfall) {
        if let Self::Pending(cause) = self {
            cause.clone_from(failure);
        }
    }

    /// Records that the log has the offsets up to `end`.
    pub(crate) fn on_log_end(&mut self, end: i64) {
        if let Self::Known(ends) = self {
            ends.highest = ends.highest.max(end);
        }
    }

    pub(crate) fn on_deleted(&mut self) {
        *self = Self::Deleted(self.ends());
    }

    pub(crate) fn ends(&self) -> Option<LogEnds> {
        match self {
            Self::Pending(_) => None,
            Self::Known(ends) => Some(*ends),
            Self::Deleted(ends) => *ends,
        }
    }

    pub(crate) fn is_pending(&self) -> bool {
        matches!(self, Self::Pending(_))
    }

    pub(crate) fn is_deleted(&self) -> bool {
        matches!(self, Self::Deleted(_))
    }
}
