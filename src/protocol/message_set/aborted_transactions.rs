//! The aborted transactions of a fetched message set.

use std::collections::BTreeSet;

use crate::protocol::field::fields;

fields! {
    /// An aborted transaction.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub struct AbortedTransaction {
        /// The id of its producer.
        pub producer_id: i64,
        /// The offset of its first message.
        pub first_offset: i64,
    }
}

/// Finds the batches of aborted transactions while a set is read in order.
///
/// Empty for `isolation.level=read_uncommitted`, and for brokers without transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AbortedTransactions {
    /// The transactions after the current offset, the next one last.
    ahead: Vec<AbortedTransaction>,
    /// The producers whose current transaction was aborted.
    open: BTreeSet<i64>,
}

impl AbortedTransactions {
    /// Takes the transactions in any order.
    pub(crate) fn new(mut transactions: Vec<AbortedTransaction>) -> Self {
        transactions
            .sort_unstable_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Self {
            ahead: transactions,
            open: BTreeSet::new(),
        }
    }

    /// The maximum memory in use.
    pub(crate) fn bytes(&self) -> usize {
        let all = self.ahead.len().saturating_add(self.open.len());
        all.saturating_mul(size_of::<AbortedTransaction>())
    }

    /// Whether the transactional batch of `producer_id` at `base_offset` was aborted.
    pub(super) fn has(&mut self, producer_id: i64, base_offset: i64) -> bool {
        self.reach(base_offset);
        self.open.contains(&producer_id)
    }

    /// Ends the transaction of the producer at its abort marker.
    pub(super) fn end(&mut self, producer_id: i64, offset: i64) {
        // Compaction may have removed everything except the marker.
        self.reach(offset);
        self.open.remove(&producer_id);
    }

    fn reach(&mut self, offset: i64) {
        while let Some(reached) = self.ahead.pop_if(|next| next.first_offset <= offset) {
            self.open.insert(reached.producer_id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn transaction_is_aborted_from_first_offset_to_marker() {
        let aborted = |producer_id, first_offset| AbortedTransaction {
            producer_id,
            first_offset,
        };
        let mut aborted =
            AbortedTransactions::new(vec![aborted(1, 30), aborted(2, 5), aborted(1, 10)]);
        assert!(!aborted.has(1, 9));
        assert!(aborted.has(2, 9));
        assert!(aborted.has(1, 10));
        assert!(!aborted.has(3, 10));
        aborted.end(1, 19);
        assert!(!aborted.has(1, 20));
        assert!(aborted.has(2, 20));
        assert!(aborted.has(1, 31));
    }

    #[test]
    fn marker_ends_a_transaction_without_batches() {
        let mut aborted = AbortedTransactions::new(vec![AbortedTransaction {
            producer_id: 1,
            first_offset: 10,
        }]);
        aborted.end(1, 12);
        assert!(!aborted.has(1, 13), "the next transaction was committed");
    }

    #[test]
    fn many_open_transactions_are_not_slow() {
        let count = 300_000;
        let open = (0..count).map(|producer_id| AbortedTransaction {
            producer_id,
            first_offset: 0,
        });
        let mut aborted = AbortedTransactions::new(open.collect());
        let begin = Instant::now();
        for offset in 0..count {
            assert!(!aborted.has(-1, offset));
            aborted.end(-1, offset);
        }
        assert!(begin.elapsed() < Duration::from_secs(20));
    }
}
