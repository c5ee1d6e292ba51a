//! What the members have delivered and stored, and the rules for it.

use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::queue::PartitionTopicInfo;
use crate::zk::tests::in_memory::Server;

pub(super) const TOPIC: &str = "t";
pub(super) const OWNERS: [&str; 4] = [
    "/consumers/group/owners/t/0",
    "/consumers/group/owners/t/1",
    "/consumers/group/owners/t/2",
    "/consumers/group/owners/t/3",
];
const OFFSETS: [&str; 4] = [
    "/consumers/group/offsets/t/0",
    "/consumers/group/offsets/t/1",
    "/consumers/group/offsets/t/2",
    "/consumers/group/offsets/t/3",
];
pub(super) const MAX_PARTITIONS: usize = OWNERS.len();

impl Ledger {
    /// Checks the rules that hold after each request.
    pub(super) fn check(&mut self, server: &Server) {
        let checked = self
            .check_owners(server)
            .and_then(|()| self.check_offsets(server));
        if let Err(failure) = checked {
            self.fail(failure);
        }
    }

    fn check_owners(&self, server: &Server) -> Result<(), String> {
        // A member cannot know that its session has ended within the lease. Its commits must still do no harm.
        for reader in self
            .readers
            .iter()
            .filter(|it| !server.is_cut_short(it.session))
        {
            let node = server.node(OWNERS[reader.partition]);
            let node = node.as_ref().map(|it| (it.0.as_str(), it.1));
            if node.is_none_or(|(_, session)| session != Some(reader.session)) {
                let (name, partition) = (&reader.member, reader.partition);
                let owner = node.map_or("no member", |(owner, _)| owner);
                return Err(format!(
                    "{name} delivers partition {partition}, which {owner} owns"
                ));
            }
        }
        Ok(())
    }

    fn check_offsets(&mut self, server: &Server) -> Result<(), String> {
        for (partition, path) in OFFSETS.iter().enumerate().take(self.partitions) {
            let stored = server
                .node(path)
                .map_or(0, |(data, _)| data.parse().unwrap());
            let before = std::mem::replace(&mut self.stored[partition], stored);
            let processed = self.processed[partition];
            if stored < before {
                return Err(format!("{path} goes back from {before} to {stored}"));
            }
            if stored > processed {
                return Err(format!(
                    "{path} is {stored}, ahead of the {processed} processed messages"
                ));
            }
        }
        Ok(())
    }

    /// Returns whether every partition has an owner that delivers it.
    pub(super) fn is_all_delivered(&self) -> bool {
        let readers = |partition| {
            self.readers
                .iter()
                .filter(move |it| it.partition == partition)
        };
        (0..self.partitions).all(|partition| readers(partition).count() == 1)
    }

    /// Checks that the last owners have stored their `positions`.
    pub(super) fn check_last_commits(&mut self, positions: &[(usize, i64)]) {
        for &(partition, position) in positions {
            let stored = self.stored[partition];
            if stored < position {
                self.fail(format!(
                    "the shutdown left partition {partition} at {stored} instead of {position}"
                ));
            }
        }
    }

    /// Records that a member has processed the next message of a partition. Returns the offset after it.
    pub(super) fn process(&mut self, info: &Arc<PartitionTopicInfo>) -> Option<i64> {
        let reader = self
            .readers
            .iter_mut()
            .find(|it| Arc::ptr_eq(&it.info, info))?;
        reader.position += 1;
        let (partition, next) = (reader.partition, reader.position);
        self.count_processed(partition, next);
        Some(next)
    }

    /// Records that the message before `next` is processed.
    fn count_processed(&mut self, partition: usize, next: i64) {
        if next > self.processed[partition] + 1 {
            self.fail(format!(
                "partition {partition} skips to offset {}",
                next - 1
            ));
        }
        self.processed[partition] = self.processed[partition].max(next);
    }

    /// Records a broken rule. The history continues, so that its threads end in the usual way.
    pub(super) fn fail(&mut self, failure: String) {
        self.failure.get_or_insert(failure);
    }
}

/// The facts of one history, as the applications and the server see them.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) partitions: usize,
    pub(super) readers: Vec<Reader>,
    /// The number of messages of each partition that any member has processed.
    pub(super) processed: [i64; MAX_PARTITIONS],
    pub(super) stored: [i64; MAX_PARTITIONS],
    /// The errors of the first rebalances.
    pub(super) errors: Vec<String>,
    /// Whether a fault has waited for its request in vain.
    pub(super) has_unused_faults: bool,
    /// The first broken rule.
    pub(super) failure: Option<String>,
}

/// A partition that a member delivers.
#[derive(Debug)]
pub(super) struct Reader {
    pub(super) member: String,
    /// The number of the member's process, which a restart changes.
    pub(super) process: usize,
    pub(super) session: i64,
    pub(super) partition: usize,
    pub(super) position: i64,
    pub(super) info: Arc<PartitionTopicInfo>,
}

pub(super) fn number(of: &TopicPartition) -> usize {
    of.partition().try_into().unwrap()
}
