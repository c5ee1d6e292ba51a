//! The interface of the offset stores.

use std::collections::HashMap;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::thread::StopSignal;

/// The start of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StartOffset {
    /// At the stored offset. A negative one counts as none.
    At(i64),
    /// At the first message, because the stored offset belongs to a deleted topic of the same name.
    First,
    /// Nowhere until a seek, because the stored value is not an offset.
    Unusable,
}

impl StartOffset {
    /// Returns the stored offset, if it is one of this log.
    pub(crate) fn number(self) -> Option<i64> {
        match self {
            Self::At(offset) => Some(offset),
            Self::First | Self::Unusable => None,
        }
    }
}

/// Stores the next offset to read of each partition.
///
/// The committer makes one call at a time, and holds its lock. A call must end soon after
/// [`OffsetCall::is_cancelled`] returns `true`.
pub(crate) trait OffsetStore: Send + Sync {
    /// Returns the stored offsets of `partitions`, which were just assigned to this member.
    ///
    /// Omits partitions without an offset. `auto.offset.reset` applies to these.
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, StartOffset>, Error>;

    /// Stores offsets. The results are in the order of `offsets`.
    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error>;

    /// As [`fetch`](Self::fetch), for partitions of any member. Makes one attempt, and can run beside other calls.
    fn peek(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, StartOffset>, Error> {
        self.fetch(partitions, call)
    }

    /// As [`commit`](Self::commit), but only so that the offsets exist and do not expire.
    fn keep(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        self.commit(offsets, call)
    }
}

/// The context of one call to an [`OffsetStore`].
#[derive(Clone, Debug)]
pub(crate) struct OffsetCall {
    stop: StopSignal,
    session: Option<i64>,
    is_explicit: bool,
}

impl OffsetCall {
    pub(crate) fn new(session: Option<i64>, stop: &StopSignal) -> Self {
        Self {
            stop: stop.clone(),
            session,
            is_explicit: false,
        }
    }

    /// Creates the context of a commit of offsets that the application has chosen.
    pub(crate) fn given(session: Option<i64>, stop: &StopSignal) -> Self {
        Self {
            is_explicit: true,
            ..Self::new(session, stop)
        }
    }

    /// Returns the session under which the member owns the partitions.
    ///
    /// When it has ended, other members may own them. `None` outside the group: for a connector without
    /// streams, and for partitions that the application has chosen.
    pub(crate) fn session(&self) -> Option<i64> {
        self.session
    }

    /// Returns whether the connector shuts down and no longer needs the result.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.stop.is_stopped()
    }

    /// Waits for `time`. Returns `false` at once if the call [is cancelled](Self::is_cancelled).
    pub(crate) fn pause(&self, time: Duration) -> bool {
        self.stop.pause(time)
    }

    /// Returns whether the application has chosen the offsets. They are written even if they are stored already.
    pub(crate) fn is_explicit(&self) -> bool {
        self.is_explicit
    }

    pub(crate) fn stop(&self) -> &StopSignal {
        &self.stop
    }
}
