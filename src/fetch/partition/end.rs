//! Where reading ends, with `stop.at.end`.

/// The end of a partition, and what its leader has reported. The default is a partition without an end.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadingEnd {
    is_wanted: bool,
    /// The end of the log at the time of the assignment. `None` until the leader has reported it.
    offset: Option<i64>,
    /// The offset up to which consumers can read the log, from the last response.
    readable: Option<i64>,
    /// The offset of the last fetch that returned nothing.
    empty_at: Option<i64>,
    /// Why fetching has ended although the fetch offset is not the end.
    cut_short: Option<&'static str>,
}

/// What a response without messages can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EmptyResponse {
    /// Other partitions may have used up the response.
    Crowded,
    /// The broker would have sent a message if it had one.
    Complete,
    /// The broker can have tiered storage. It also sends nothing if a remote read is slow or over its quota.
    MaybeRemote,
}

const LOST: &str = "the log has lost its last messages";
const WITHHELD: &str = "the broker sent no messages before the end of the log, as it does if tiered storage is \
                        slow or over its quota; run the job again, or seek past a gap that compaction has left";

impl ReadingEnd {
    /// Creates an end. `offset` is known if the member has kept the partition in a rebalance.
    pub(crate) fn new(offset: Option<i64>) -> Self {
        Self {
            is_wanted: true,
            offset,
            ..Self::default()
        }
    }

    /// Returns the end of the log at the time of the assignment.
    pub(crate) fn offset(&self) -> Option<i64> {
        self.offset
    }

    /// Returns the offset before which messages are delivered. `i64::MAX` without an end.
    pub(crate) fn limit(&self) -> i64 {
        self.offset.unwrap_or(i64::MAX)
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.is_wanted
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.is_wanted && self.offset.is_none()
    }

    /// Whether there is nothing more to fetch.
    pub(super) fn is_fetched(&self, fetched: Option<i64>) -> bool {
        self.cut_short.is_some() || self.is_reached(fetched)
    }

    pub(super) fn set_offset(&mut self, offset: i64) {
        self.offset = Some(offset);
    }

    pub(super) fn set_readable(&mut self, offset: Option<i64>) {
        self.readable = offset;
    }

    /// Records a response with data at `offset`. Returns whether that is at or after the end, where fetching ends.
    pub(super) fn ends_before(&mut self, offset: i64) -> bool {
        let is_after = offset >= self.limit();
        if is_after && self.is_wanted {
            self.cut_short = Some(LOST);
        }
        is_after
    }

    /// Records that a fetch at `offset` returned nothing. Returns whether the log has no message from there on.
    ///
    /// A compacted log can end with a gap. One empty response is no evidence of that: the broker reads the log before
    /// the high watermark, and both can grow in between.
    pub(super) fn is_gap(&mut self, offset: i64, response: EmptyResponse) -> bool {
        if self.ends_before(offset) || response == EmptyResponse::Crowded {
            return false;
        }
        if self.empty_at.replace(offset) != Some(offset) {
            return false;
        }
        let doubt = match response {
            _ if self.readable < self.offset => Some(LOST),
            EmptyResponse::Complete => None,
            _ => Some(WITHHELD),
        };
        self.cut_short = doubt.filter(|_| self.is_wanted);
        doubt.is_none()
    }

    /// Allows fetching again after the position has moved.
    pub(super) fn reopen(&mut self) {
        (self.empty_at, self.cut_short) = (None, None);
    }

    /// Returns why `consumed` is not the end. `None` if it is, and without an end.
    pub(super) fn unread_reason(&self, consumed: Option<i64>) -> Option<&'static str> {
        let is_unread = self.is_wanted && !self.is_reached(consumed);
        is_unread.then(|| self.cut_short.unwrap_or("the consumer was shut down"))
    }

    /// A position after the end counts once a fetch has shown that it is within the log.
    fn is_reached(&self, position: Option<i64>) -> bool {
        let is_within_log = self.cut_short.is_some();
        self.offset.is_some()
            && (position == self.offset || (position > self.offset && is_within_log))
    }
}
