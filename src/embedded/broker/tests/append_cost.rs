//! The cost of an append to a long log, measured as memory, which does not depend on the load of the machine.

use super::*;
use crate::protocol::NewMessage;
use crate::tests::own_process::{self, MEMORY};

#[test]
fn an_append_copies_neither_the_log_nor_its_transactions() {
    let test = "embedded::broker::tests::append_cost::an_append_copies_neither_the_log_nor_its_transactions";
    own_process::run(test, || {
        let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
        let cluster = builder.brokers(2).topic("t", 1, 2).start().unwrap();
        let when_empty = memory_of_append(&cluster);
        for _ in 0..1000 {
            let id = cluster.begin_transaction().unwrap();
            cluster
                .produce_in_transaction(id, "t", 0, [NewMessage::default()])
                .unwrap();
            cluster.abort_transaction(id).unwrap();
        }
        let when_long = memory_of_append(&cluster);
        assert!(
            when_long < when_empty + 4000,
            "{when_empty} and {when_long} bytes"
        );
    });
}

/// Returns the lowest peak of several appends, because a vector can grow, and other threads allocate too.
fn memory_of_append(cluster: &EmbeddedCluster) -> usize {
    let peaks = (0..10).map(|_| {
        MEMORY.reset_peak_usage();
        let before = MEMORY.current_usage();
        cluster.produce("t", 0, ["x"]).unwrap();
        MEMORY.peak_usage().saturating_sub(before)
    });
    peaks.min().unwrap()
}
