//! The log or the broker changes between two operations of a run.

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V2_3, V4_4};
use kafka_zk_consumer::embedded::{AccessRight, ConnectionFault};
use rustix::process::Signal;

use super::stepped_run::SteppedRun;
use crate::kit::*;
use crate::kzc::archive::fixture::Archive;

/// The first write of a run. It has the offsets of the logs then, but no stream yet.
const BEFORE_FETCH: &str = "create .probe";

/// A run takes 2,000 messages at once, and these options keep it from fetching the rest of a [`long_log`] ahead.
const SMALL_FETCHES: [&str; 2] = ["--property", "fetch.message.max.bytes=8000"];
const LONG: i32 = 4_000;

#[test]
fn a_truncation_below_the_staged_end_commits_nothing() {
    let archive = long_log(V4_4);
    let run = SteppedRun::until(&archive, &SMALL_FETCHES, "create .part");
    archive.cluster.truncate(TOPIC, 0, 0).unwrap();
    run.ends_with(1, "orders/0: ");
    assert!(archive.files().is_empty() && !archive.receipt(0).exists());
    archive.add(0, 0..3);
    assert_eq!(archive.succeed(&[]), 3);
    archive.assert_holds(0..3);
}

#[test]
fn a_topic_that_is_created_again_gets_no_further_file() {
    for (version, file_bytes, pattern, new_messages, files) in [
        (V0_8_2, "50000", "rename", LONG, 1),
        (V0_8_2, "9999999", "create .part", 3, 0),
        (V4_4, "9999999", "create .part", LONG, 0),
    ] {
        println!("{version:?}, {pattern}");
        let archive = long_log(version);
        let more = [SMALL_FETCHES, ["--max-file-bytes", file_bytes]].concat();
        let run = SteppedRun::until(&archive, &more, pattern);
        archive.cluster.delete_topic(TOPIC).unwrap();
        archive.cluster.create_topic(TOPIC, 1, 1).unwrap();
        archive.add(0, LONG..LONG + new_messages);
        run.ends_with(1, "to start topic orders again");
        assert_eq!(archive.files().len(), files);
        archive.refuse(&[], 1, "start the topic again\n");
    }
}

#[test]
fn retention_that_overtakes_a_run_keeps_its_staged_messages() {
    let archive = long_log(V4_4);
    let run = SteppedRun::until(&archive, &SMALL_FETCHES, "create .part");
    archive.cluster.set_log_start(TOPIC, 0, 3_900).unwrap();
    let (status, stderr) = run.finish();
    let kept = i64::try_from(archive.offsets(0).len()).unwrap() - 100;
    let loss = format!("lost: offsets {kept} to 3899 of orders/0");
    assert!(
        status == 1 && kept > 0 && stderr.contains(&loss),
        "{stderr}"
    );
    assert_eq!(archive.succeed(&[]), 0);
    archive.assert_holds((0..kept).chain(3_900..4_000));
}

/// Without ZooKeeper and topic ids, only the id of the cluster reveals the other log.
#[test]
fn a_cluster_that_is_wiped_during_the_run_gets_no_receipt() {
    let mut archive = Archive::new(V4_4, 1, 0);
    archive.cluster = with_numbers(quick_cluster().version(V2_3), 1, 3);
    let run = SteppedRun::until(&archive, &[], "create .part");
    let port = archive.cluster.bootstrap()[0].port;
    archive.cluster.kill(0).unwrap();
    let _wiped = with_numbers(quick_cluster().version(V2_3).broker_port(port), 1, 3);
    run.ends_with(1, "orders/0: ");
    assert!(!archive.receipt(0).exists());
}

#[test]
fn a_topic_that_vanishes_before_its_fetch_fails_only_itself() {
    for (is_behind, is_deleted, part) in [
        (true, true, "orders was deleted during the run"),
        (false, true, "orders was deleted during the run"),
        (true, false, "deny access to topic orders"),
    ] {
        println!("is_behind {is_behind}, is_deleted {is_deleted}");
        let (archive, filter) = (Archive::new(V4_4, 1, 1), ["--whitelist", "o.*"]);
        let cluster = &archive.cluster;
        cluster.create_topic("others", 2, 1).unwrap();
        archive.succeed(&filter);
        cluster.produce("others", 1, ["a"]).unwrap();
        if is_behind {
            archive.add(0, 1..2);
        }
        let run = SteppedRun::until(&archive, &filter, BEFORE_FETCH);
        if is_deleted {
            cluster.delete_topic(TOPIC).unwrap();
        } else {
            cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
        }
        run.ends_with(1, part);
        assert_eq!([archive.offsets(0), archive.offsets(1)], [[0], [0]]);
    }
}

#[test]
fn a_log_that_loses_its_end_before_the_fetch_fails_one_run() {
    let archive = Archive::new(V4_4, 1, 5);
    let run = SteppedRun::until(&archive, &[], BEFORE_FETCH);
    archive.cluster.truncate(TOPIC, 0, 4).unwrap();
    run.ends_with(1, "has lost its last messages during the run");
    assert_eq!(archive.succeed(&[]), 4);
    archive.assert_holds(0..4);
}

/// The expired start makes the run request the log again, which has grown by then.
#[test]
fn a_second_attempt_records_the_loss_and_keeps_the_goal() {
    let archive = Archive::new(V4_4, 1, 5);
    let run = SteppedRun::until(&archive, &[], BEFORE_FETCH);
    archive.cluster.set_log_start(TOPIC, 0, 2).unwrap();
    archive.add(0, 5..7);
    run.ends_with(1, "lost: offsets 0 to 1 of orders/0");
    assert_eq!(archive.succeed(&[]), 2);
    archive.assert_holds(2..7);
}

#[test]
fn an_outage_is_retried_until_its_end_a_signal_or_the_limit() {
    for (end, wait, status) in [
        ("heal", 3_600_000, 0),
        ("signal", 3_600_000, 1),
        ("limit", 200, 1),
    ] {
        println!("{end}");
        let archive = Archive::new(V4_4, 1, 3);
        let more = ["--property", &format!("stop.wait.ms={wait}")];
        let run = SteppedRun::until(&archive, &more, BEFORE_FETCH);
        archive.cluster.disturb(0, ConnectionFault::Refuse).unwrap();
        let mut run = run.release();
        run.wait_for_error(&format!("retrying for {wait} ms (stop.wait.ms)"));
        match end {
            "heal" => archive.cluster.heal(0).unwrap(),
            "signal" => run.0.signal(Signal::TERM),
            _ => {}
        }
        assert_eq!(run.end(), status);
        archive.cluster.heal(0).unwrap();
        assert_eq!(archive.succeed(&[]), if status == 0 { 0 } else { 3 });
        archive.assert_holds(0..3);
    }
}

/// The messages are from the days 0, 7 and 14.
#[test]
fn a_failed_lookup_of_the_start_time_is_repeated() {
    let archive = Archive::new(V4_4, 1, 0);
    archive.add_days(0, 3, 100);
    let deny = |is_denied| {
        archive
            .cluster
            .set_denied(AccessRight::DescribeTopic, TOPIC, is_denied)
    };
    let mut run = SteppedRun::until(&archive, &["--from-time", "1970-01-05"], "open /start");
    deny(true);
    run.advance_to(BEFORE_FETCH);
    deny(false);
    run.ends_with(0, "");
    archive.assert_holds(1..3);
}

fn long_log(version: BrokerVersion) -> Archive {
    let archive = Archive::new(version, 1, 0);
    for start in (0..LONG).step_by(100) {
        archive.add(0, start..start + 100);
    }
    archive
}
