//! The experiment of `docs/tour.md` in which a member joins.

use std::collections::BTreeSet;

use super::running::Running;
use crate::kit::*;

const PAGE: &str = include_str!("../../../docs/tour.md");

/// The messages fill the pipe of the first member many times.
const MESSAGES: usize = 20_000;

#[test]
fn a_join_drops_the_queue_of_a_partition_that_stays() {
    let cluster = cluster_with_orders(2, 0);
    let values = Vec::from_iter((0..MESSAGES).map(|it| format!("{it:0100}")));
    for batch in values.chunks(1000) {
        cluster.produce(TOPIC, 0, batch).unwrap();
    }
    let start = |id| {
        let words = format!("--group slow -vv --property consumer.id={id}");
        Running::on(&cluster, "consume", &Vec::from_iter(words.split(' ')))
    };
    let mut first = start("a");
    let mut lines = first.lines().map(Result::unwrap);
    let mut printed = BTreeSet::from_iter(lines.next());

    let _second = start("b");
    let text = "drops its queued messages from";
    assert!(PAGE.contains(text));
    first.wait_for_error(&format!("debug: orders/0 {text}"));

    // The first member keeps the partition, and fetches the dropped messages again.
    while printed.len() < MESSAGES {
        printed.insert(lines.next().unwrap());
    }
    assert!(printed.iter().eq(&values));
}
