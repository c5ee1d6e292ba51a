//! `--timeout-ms` succeeds only if the run has read all that was waiting.

use jiff::Timestamp;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use super::running::Running;
use crate::kit::*;
use crate::support::{Cluster, LIMIT, wait_until};

const DUMP: &str = "consume --from-beginning --timeout-ms 500";

#[test]
fn a_timeout_fails_for_a_missing_topic() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let (_cluster, kzc) = two_leaders(version);
        for (topics, lines) in [("--topic odrers", 0), ("--topic orders --topic odrers", 6)] {
            let (stdout, stderr) = kzc.run(&format!("{DUMP} --quiet {topics}"), "", 1);
            assert_eq!(stdout.lines().count(), lines);
            let error = stderr.split_once("kzc: ").unwrap().1;
            assert!(error.contains("odrers"), "{stderr}");
        }
    }
}

#[test]
fn a_timeout_fails_for_a_filter_that_has_never_matched() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let (_cluster, kzc) = two_leaders(version);
        for group in ["", "--group g"] {
            let dump = format!("{DUMP} --quiet {group} --whitelist");
            let (_, stderr) = kzc.run(&format!("{dump} ordres.*"), "", 1);
            assert!(
                stderr.contains("kzc: no topic matches ordres.*"),
                "{stderr}"
            );
            let (stdout, _) = kzc.run(&format!("{dump} ord.*"), "", 0);
            assert_eq!(stdout.lines().count(), 6);
        }
    }
}

#[test]
fn a_start_without_brokers_is_no_match_of_a_filter() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    (0..2).for_each(|it| cluster.stop(it).unwrap());
    let words = format!(
        "consume --group g --timeout-ms 5000 --whitelist ordres.* {}",
        kzc.options
    );
    let mut running = Running::start(&Vec::from_iter(words.split(' ')));
    let shell = cluster.shell();
    wait_until(LIMIT, "the registration", || {
        shell
            .children("/consumers/g/ids")
            .is_ok_and(|it| !it.is_empty())
    });
    (0..2).for_each(|it| cluster.restart(it).unwrap());
    running.wait_for_error("no topic matches ordres.*");
    assert_eq!(running.end(), 1);
}

#[test]
fn a_timeout_succeeds_after_a_filter_has_lost_its_topics() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    let words = format!(
        "consume --from-beginning --timeout-ms 3000 --whitelist ord.* {}",
        kzc.options
    );
    let mut running = Running::start(&Vec::from_iter(words.split(' ')));
    let mut lines = running.lines();
    lines.nth(5).unwrap().unwrap();
    cluster.delete_topic(TOPIC).unwrap();
    running.wait_for_error("no topic passes the filter");
    assert_eq!((lines.count(), running.end()), (0, 0));
}

#[test]
fn a_timeout_succeeds_if_others_own_all_of_a_filter() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    cluster.create_topic("single", 1, 1).unwrap();
    // The first id gets the only partition.
    let member = "consume --group g --whitelist sin.* --property consumer.id";
    let words = format!("{member}=a {}", kzc.options);
    let mut owner = Running::start(&Vec::from_iter(words.split(' ')));
    cluster.produce("single", 0, ["first"]).unwrap();
    let mut lines = owner.lines();
    lines.next().unwrap().unwrap();
    let (stdout, _) = kzc.run(&format!("{member}=b --timeout-ms 500"), "", 0);
    assert_eq!(stdout, "");
}

#[test]
fn a_timeout_fails_with_a_dead_leader() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    cluster.stop(1).unwrap();
    let (stdout, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert_eq!(stdout.lines().count(), 3);
    assert!(stderr.contains("kzc: orders/1 "), "{stderr}");
    // The run needs only the partitions that it reads.
    kzc.run(&format!("{DUMP} --topic orders --partition 0"), "", 0);
}

#[test]
fn a_timeout_fails_if_a_leader_does_not_respond() {
    let (mut cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    cluster.pause_broker(1);
    let (_, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert!(stderr.contains("timed out before"), "{stderr}");
}

// The leader responds to each fetch, but without the messages.
#[test]
fn a_timeout_fails_before_the_end_of_a_slow_log() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    cluster.slow_remote_reads(TOPIC, 0, 2, WEEK).unwrap();
    let (stdout, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert_eq!(stdout.lines().count(), 3);
    assert!(
        stderr.contains("orders/0 was read up to 0 of 3"),
        "{stderr}"
    );
}

#[test]
fn a_timeout_succeeds_on_a_healthy_topic() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    cluster.create_topic("empty", 1, 1).unwrap();
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 0), now());
    let dump = format!("{DUMP} --property isolation.level=read_committed");
    for (words, lines) in [
        (&*format!("{dump} --topic orders"), 6),
        (&format!("{dump} --topic orders --group g"), 6),
        (&format!("{dump} --topic empty"), 0),
        (&format!("{dump} --whitelist em.*"), 0),
        // No broker responds that fast.
        ("consume --topic orders --timeout-ms 0", 0),
        (
            "consume --topic orders --timeout-ms 0 --from-beginning --partition 1",
            3,
        ),
    ] {
        assert_eq!(kzc.run(words, "", 0).0.lines().count(), lines, "{words}");
    }
}

#[test]
fn a_timeout_warns_of_each_open_transaction() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    let mut open = cluster.begin("open");
    (0..2).for_each(|partition| cluster.send(&mut open, (TOPIC, partition), now()));
    cluster.produce(TOPIC, 1, ["hidden"]).unwrap();
    let (_, stderr) = kzc.run(&format!("{DUMP} --topic orders --streams 2"), "", 0);
    for (partition, hidden) in [(0, 2), (1, 3)] {
        let warning = format!("offset 3 of orders/{partition} is open, and hides {hidden} offsets");
        assert_eq!(stderr.matches(&warning).count(), 1, "{stderr}");
    }
    // A busy producer nearly always has an open transaction.
    let (_, stderr) = kzc.run(&format!("{DUMP} --topic orders --quiet"), "", 0);
    assert_eq!(stderr, "");
}

#[test]
fn a_timeout_fails_at_a_hanging_transaction() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 0), 0);
    let dump = format!("{DUMP} --topic orders");
    let (stdout, stderr) = kzc.run(&dump, "", 1);
    assert_eq!(stdout.lines().count(), 6);
    let error = "kzc: orders/0: the transaction at offset 3 is still open";
    assert!(stderr.contains(error), "{stderr}");
    assert!(stderr.ends_with("abort it with that tool\n"), "{stderr}");
    let uncommitted = format!("{dump} --isolation-level read_uncommitted");
    assert!(!kzc.run(&uncommitted, "", 0).1.contains("transaction"));
}

#[test]
fn a_job_that_times_out_names_the_awaited_transaction() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 0), now());
    let job = "consume --topic orders --from-beginning --exit-at-end --timeout-ms 1000";
    let (stdout, stderr) = kzc.run(job, "", 1);
    assert_eq!(stdout.lines().count(), 6, "{stderr}");
    let error = "kzc: orders/0: the transaction at offset 3 is still open";
    assert!(stderr.contains(error), "{stderr}");
    assert!(!stderr.contains("orders/1"), "{stderr}");
}

// A busy producer of old timestamps is in another transaction in each run.
#[test]
fn a_group_fails_once_it_starts_at_the_old_transaction() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 0), 0);
    kzc.import("g", "orders,0,1");
    for status in [0, 1] {
        let (_, stderr) = kzc.run(&format!("{DUMP} --topic orders --group g"), "", status);
        assert!(stderr.contains("hides 2 offsets"), "{stderr}");
    }
}

#[test]
fn a_timeout_waits_for_a_short_transaction_of_old_times() {
    for (commits, lines) in [(true, 8), (false, 6)] {
        let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
        let mut open = cluster.begin("open");
        cluster.send(&mut open, (TOPIC, 0), 0);
        let words = format!("{DUMP} --topic orders -v {}", kzc.options);
        let mut running = Running::start(&Vec::from_iter(words.split(' ')));
        running.wait_for_error("seems to hang");
        if commits {
            cluster.commit(open);
        } else {
            cluster.abort(open);
        }
        assert_eq!((running.lines().count(), running.end()), (lines, 0));
    }
}

// The partition looks like one that was read up to a transaction, but only its leader can confirm that.
// The timeout ends before the fetcher notices the silence.
#[test]
fn a_silent_leader_ends_the_check_for_transactions() {
    let (mut cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 1), now());
    let words = format!(
        "consume --from-beginning --timeout-ms 2000 --topic orders {}",
        kzc.options
    );
    let mut running = Running::start(&Vec::from_iter(words.split(' ')));
    let mut lines = running.lines();
    lines.nth(5).unwrap().unwrap();
    cluster.pause_broker(1);
    assert_eq!((lines.count(), running.end()), (0, 1));
    let stderr = running.stderr();
    let error = "open transactions: a broker has not responded within 5 s";
    assert!(stderr.contains(error), "{stderr}");
    assert!(stderr.contains("`kzc topics`"), "{stderr}");
}

fn now() -> i64 {
    Timestamp::now().as_millisecond()
}

/// Starts two brokers. Each leads one partition of `orders`, with three messages.
fn two_leaders(version: BrokerVersion) -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(version).brokers(2);
    let cluster = builder.offsets_topic(1, 1).start().unwrap();
    cluster
        .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
        .unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..3);
    let kzc = match version {
        BrokerVersion::V4_4 => Operator::of_brokers(&cluster.servers()),
        _ => Operator::of(&cluster),
    };
    (cluster, kzc)
}
