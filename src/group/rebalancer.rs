//! The interface between a connector and its rebalances.

use crate::error::Error;

/// Decides which partitions the member owns, and passes them to its [`Delivery`](super::Delivery).
pub(crate) trait Rebalancer: Send {
    /// Runs the first rebalance, in the thread that creates the streams. Leaves the group after an error.
    fn first(&mut self) -> Result<(), Error>;

    /// The body of the thread `rebalance`. Retries forever.
    fn run(self: Box<Self>);
}
