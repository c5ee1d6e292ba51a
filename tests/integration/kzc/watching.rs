//! Runs the experiments of `docs/labs.md`, with the commands and the log lines of that page.

mod terminals;

use terminals::{Terminals, command};

#[test]
fn the_coordinator_keeps_a_commit_over_a_restart() {
    let mut terminals = Terminals::start("");
    let log = terminals.run(&command("--group tour"));
    assert_has(&log, &["order 20\n"]);
    // If the broker is slow to create the topic, the member repeats its request, and never reads the first response.
    let is_repeated = log.contains("replacing a silent connection");
    assert!(
        is_repeated || log.contains("CoordinatorNotAvailable"),
        "{log}"
    );
    terminals.await_block("--group tour", "output");
    terminals.await_block("has hash", "cluster");
    assert_has(
        &terminals.read("cluster"),
        &[
            "hash 3566168, so it uses __consumer_offsets/18, which broker 0 leads",
            "broker 0 appends 1 record of group tour to __consumer_offsets/18 at 0",
            "broker 0 caches __consumer_offsets/18 from 0 to 0",
        ],
    );

    let commits = terminals.run(&command("--formatter"));
    terminals.await_block("--formatter", "output");
    assert_has(&commits, &["[tour,orders,0]::OffsetAndMetadata[20,"]);

    terminals.restart_cluster();
    let log = terminals.run(&command("--group tour"));
    assert_has(&log, &["Processed a total of 0 messages"]);
    terminals.await_block(" loads ", "cluster");
    let records = commits.matches("[tour,").count();
    let loaded = format!("loads __consumer_offsets/18: 1 offset from {records} record");
    assert_has(&terminals.read("cluster"), &[&loaded, "finds 1 offset of"]);
}

#[test]
fn four_fetches_supply_twelve_batches() {
    let terminals = Terminals::start("");
    terminals.run(&command("%01000g"));
    let read = command("--group reader");
    assert_eq!(chunks_and_batches(&terminals.run(&read)), (4, 12));
    terminals.await_block("--group reader", "output");
    let unlimited = read.replace("--property fetch.message.max.bytes=16384", "");
    assert_eq!(chunks_and_batches(&terminals.run(&unlimited)), (1, 12));
}

#[test]
fn kafka_2_3_has_record_batches_and_fetch_sessions() {
    let terminals = Terminals::start("--kafka-version 2.3");
    // The producer could read a pipe in parts, and would send a record batch for each.
    let write = command("%01000g").replace('|', "> input; < input");
    terminals.run(&write);
    let read = command("--group reader");
    assert_eq!(chunks_and_batches(&terminals.run(&read)), (1, 12));
    let _member = terminals.spawn(&read.replace("--exit-at-end", ""), "member");
    terminals.await_text(": 0 changed and 0 forgotten partitions", "member");
    assert_has(
        &terminals.read("member"),
        &["trace: fetch session ", ", epoch 1: 1 changed and 0"],
    );
}

fn chunks_and_batches(log: &str) -> (usize, usize) {
    let chunks = log.matches("reader enqueues large/0").count();
    (chunks, log.matches("takes a batch of 5 messages").count())
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in\n{text}");
    }
}
