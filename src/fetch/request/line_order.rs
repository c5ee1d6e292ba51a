//! The order of the lines after a message above `fetch.max.bytes`.

use crate::queue::QueueId;

/// The queues whose messages have each taken one of the last responses alone, the latest last.
///
/// Their lines come after the others. By rank alone, another stream would wait for one turn of all their backlogs.
#[derive(Default)]
pub(super) struct LineOrder(Vec<QueueId>);

impl LineOrder {
    /// Records a response, with the queue whose message has exceeded it. Any other response restores the order by rank.
    pub(super) fn on_response(&mut self, exceeded_by: Option<QueueId>) {
        match exceeded_by {
            Some(queue) => {
                self.0.retain(|it| *it != queue);
                self.0.push(queue);
            }
            None => self.0.clear(),
        }
    }

    /// Returns the key that sorts a partition of `queue` in a request.
    pub(super) fn key(&self, queue: QueueId, rank: u64) -> (Option<usize>, u64) {
        (self.0.iter().position(|it| *it == queue), rank)
    }
}
