//! Two members with a partition each.

use std::time::Duration;

use super::{
    Journal, Member, NumberedProducer, Watch, member_config, wait_for_owners, watch_ownership,
};
use crate::support::ZooKeeperShell;

/// The members `a` and `b`, with one partition each of a topic that receives messages.
pub(crate) struct Pair {
    pub(crate) journal: Journal,
    pub(crate) a: Member,
    pub(crate) b: Member,
    producer: NumberedProducer,
    ownership: Watch,
}

impl Pair {
    /// Joins each member through its own ZooKeeper address.
    pub(crate) fn join(producer: NumberedProducer, at: [&str; 2], session: Duration) -> Self {
        let journal = Journal::default();
        let join = |zookeeper, id| {
            // Without commits by timer, the heartbeat is the only request that needs the leader.
            let config =
                member_config(zookeeper, id, session).auto_commit_interval(Duration::from_mins(1));
            Member::join(config, &journal)
        };
        let [a, b] = [join(at[0], "a"), join(at[1], "b")];
        wait_for_owners(&ZooKeeperShell::connect(at[1]), &["a", "b"]);
        journal.wait_for_flow(2);
        Self {
            ownership: watch_ownership([&a, &b]),
            journal,
            a,
            b,
            producer,
        }
    }

    /// Checks that every message was delivered and that no partition had two owners.
    pub(crate) fn finish(self) -> Journal {
        let written = self.producer.stop();
        self.journal.wait_for_all(&written);
        self.ownership.finish();
        self.a.leave();
        self.b.leave();
        self.journal.assert_without_gap(&written);
        self.journal
    }
}
