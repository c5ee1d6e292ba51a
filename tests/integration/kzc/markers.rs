//! `--max-messages` commits past the transaction markers that follow its last message.

use kafka_zk_consumer::embedded::BrokerVersion;

use crate::kit::*;

// The marker holds no message, but the next job could not know that after its expiry, and would report a loss.
#[test]
fn a_job_succeeds_after_the_marker_of_a_limit_has_expired() {
    for (label, transactions, end) in [
        ("the marker ends the log", 1, ""),
        ("in a job", 1, "--exit-at-end"),
        ("messages follow", 2, ""),
    ] {
        println!("{label}");
        let builder = quick_cluster().version(BrokerVersion::V4_4);
        let cluster = builder.topic(TOPIC, 1, 1).offsets_topic(1, 1);
        let cluster = cluster.start().unwrap();
        for _ in 0..transactions {
            let mut transaction = cluster.begin("two messages and a marker");
            cluster.send(&mut transaction, (TOPIC, 0), 0);
            cluster.commit(transaction);
        }
        let kzc = Operator::of_brokers(&cluster.servers());
        let consume = "consume --topic orders --group g";
        let (first, _) = kzc.run(&format!("{consume} --max-messages 2 {end}"), "", 0);
        assert_eq!(first, "a\nb\n");
        assert_eq!(kzc.offsets("g"), ["3"]);
        cluster.set_log_start(TOPIC, 0, 3).unwrap();
        let (rest, _) = kzc.run(&format!("{consume} --exit-at-end"), "", 0);
        assert_eq!(rest, "a\nb\n".repeat(transactions - 1));
    }
}

// `kzc` requests 1,000 messages at a time.
#[test]
fn a_limit_of_one_full_batch_passes_its_marker() {
    let builder = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = builder.topic(TOPIC, 1, 1).offsets_topic(1, 1);
    let cluster = cluster.start().unwrap();
    let mut transaction = cluster.begin("a full batch and a marker");
    for _ in 0..500 {
        cluster.send(&mut transaction, (TOPIC, 0), 0);
    }
    cluster.commit(transaction);
    let kzc = Operator::of_brokers(&cluster.servers());
    let (lines, _) = kzc.run(
        "consume --topic orders --group g --max-messages 1000",
        "",
        0,
    );
    assert_eq!(lines.lines().count(), 1000);
    assert_eq!(kzc.offsets("g"), ["1001"]);
}

#[test]
fn a_bad_message_after_the_limit_is_left_to_the_next_run() {
    let cluster = cluster_with_orders(1, 5);
    cluster.corrupt(TOPIC, 0, 2).unwrap();
    for (group, more) in [("g", ""), ("skips", "--skip-message-on-error")] {
        let kzc = Operator::of(&cluster);
        let words = format!("consume --topic orders --group {group} --max-messages 2 {more}");
        let (_, stderr) = kzc.run(&words, "", 0);
        assert_eq!(stderr, "Processed a total of 2 messages\n");
        assert_eq!(kzc.offsets(group), ["2"]);
    }
}
