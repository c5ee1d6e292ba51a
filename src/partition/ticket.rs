//! The position at which a request was sent.

/// A copy of a partition's position, which a fetcher keeps during a request.
///
/// The response applies only if the partition is still there. A seek, a rebalance or another fetcher can come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket<Offset = i64> {
    /// The fetch offset.
    pub(crate) offset: Offset,
    /// The version of the position.
    pub(crate) position_version: u64,
    /// The running number of the leader. A former leader's response can be wrong even at the right offset.
    pub(crate) leader: u64,
}

/// The ticket of a request for the start or end of a log. The partition may have no offset yet.
pub(crate) type LookupTicket = Ticket<Option<i64>>;

impl<Offset> Ticket<Offset> {
    /// Returns the same ticket at another offset.
    pub(crate) fn at<Other>(self, offset: Other) -> Ticket<Other> {
        Ticket {
            offset,
            position_version: self.position_version,
            leader: self.leader,
        }
    }
}
