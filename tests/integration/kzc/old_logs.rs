//! Time windows on logs with a past, as a scheduler sees them.

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::BrokerVersion::{self, V2_3, V4_4};
use kafka_zk_consumer::embedded::{Api, EmbeddedCluster};

use super::kzc;
use crate::kit::old_logs::Past::{self, *};
use crate::kit::old_logs::{OldCluster, PRESENT, RECENT, UPGRADE, timed_message};
use crate::kit::*;

const STRICT: &str = "--fail-on-data-loss --quiet";

#[test]
fn a_window_is_exact_after_an_empty_file() {
    for version in [V2_3, V4_4] {
        let cluster = old_cluster(version, &[Compacted]);
        let found = read(&cluster, RECENT[1], Some(RECENT[2]), STRICT);
        assert_eq!(found, (0, "0/2".into(), String::new()));
        let found = read(&cluster, 0, None, STRICT);
        assert_eq!(found, (0, "0/1 0/2 0/3".into(), String::new()));
    }
}

#[test]
fn an_end_after_an_empty_file_skips_earlier_damage() {
    let cluster = old_cluster(V4_4, &[Compacted]);
    cluster.corrupt(TOPIC, 0, 1).unwrap();
    let more = format!(
        "--from-beginning --skip-message-on-error --until-time {}",
        RECENT[2]
    );
    let (status, lines, stderr) = consume(&cluster, &more);
    assert_eq!((status, &*lines), (0, "0/2"), "{stderr}");
}

#[test]
fn a_quiet_compacted_log_is_not_searched() {
    let cluster = old_cluster(V4_4, &[Compacted]);
    let large = "x".repeat(600_000);
    (0..8).for_each(|_| cluster.append(&orders(0), timed_message(&large, PRESENT)));
    let connector = connect(cluster.consumer_config(GROUP));
    let time = kafka_zk_consumer::protocol::OffsetTime::Timestamp(PRESENT + 1);
    let found = connector.offsets_for_times([(orders(0), time)]).unwrap();
    let requests = cluster.take_requests();
    let fetches = requests.iter().filter(|it| it.0 == Api::Fetch).count();
    assert_eq!((found[0].1, fetches), (12, 1));
}

#[test]
fn the_file_time_decides_for_a_partition_without_timestamps() {
    let cluster = old_cluster(V2_3, &[Uneventful, QuietSinceUpgrade]);
    for until in [Some(PRESENT), None] {
        let found = read(&cluster, RECENT[2], until, STRICT);
        assert_eq!(found, (0, "0/2".into(), String::new()));
    }
    // The messages can be of these times.
    let (status, lines, stderr) = read(&cluster, UPGRADE, None, "");
    assert_eq!((status, &*lines), (0, "0/0 0/1 0/2 1/0 1/1"));
    assert!(stderr.contains("much too early"), "{stderr}");
    let (status, _, stderr) = read(&cluster, 0, Some(UPGRADE), STRICT);
    assert!(
        status != 0 && stderr.contains("orders/1 cannot find"),
        "{stderr}"
    );
}

#[test]
fn a_start_by_the_times_of_files_warns_once() {
    let count = |stderr: &str| stderr.matches("too early").count();
    let cluster = with_numbers(
        quick_cluster().version(BrokerVersion::V0_8_2).brokers(2),
        2,
        2,
    );
    let all = consume(&cluster, "--from-beginning --exit-at-end").1;
    for (start, warnings) in [
        ("--from-time 1h", 1),
        ("--from-time 1h --quiet --fail-on-data-loss", 0),
        ("--from-time 0", 0),
        ("--offset -2", 0),
    ] {
        let (status, lines, stderr) = consume(&cluster, &format!("{start} --exit-at-end"));
        assert_eq!((status, &lines), (0, &all), "{start}: {stderr}");
        assert_eq!(count(&stderr), warnings, "{start}: {stderr}");
    }
    let reset = "groups reset-offsets g --topic orders --by-duration 1h";
    assert_eq!(count(&Operator::of(&cluster).run(reset, "", 0).1), 1);
}

#[test]
fn a_future_end_omits_no_message_without_a_timestamp() {
    let cluster = old_cluster(V4_4, &[Uneventful, QuietSinceUpgrade]);
    let found = read(&cluster, RECENT[2], None, STRICT);
    assert_eq!(found, (0, "0/2 1/0 1/1".into(), String::new()));
    // Only a named group accepts a future time.
    let all = consume(&cluster, &format!("--exit-at-end {STRICT}"));
    let job = format!("--group g --until-time 4000000000000 {STRICT}");
    assert_eq!(consume(&cluster, &job), (0, all.1, String::new()));
}

#[test]
fn an_older_first_file_does_not_vouch_for_the_last_one() {
    let cluster = old_cluster(V2_3, &[QuietSinceUpgrade]);
    cluster.compact(TOPIC, 0, 0..0).unwrap();
    cluster.date_files(&orders(0), UPGRADE);
    let mut untimed = timed_message("new", 0);
    untimed.timestamp = None;
    cluster.append(&orders(0), untimed);
    let (status, lines, _) = read(&cluster, PRESENT, None, STRICT);
    assert_eq!((status, &*lines), (0, "0/0 0/1 new"));
    assert_ne!(read(&cluster, 0, Some(PRESENT), STRICT).0, 0);
}

#[test]
fn without_file_times_only_a_window_omits_and_warns_once() {
    let cluster = old_cluster(V4_4, &[Uneventful, QuietSinceUpgrade]);
    for more in [STRICT, "--quiet"] {
        let (status, lines, stderr) = read(&cluster, RECENT[2], Some(PRESENT), more);
        assert_eq!(
            (status, &*lines, stderr.lines().count()),
            (0, "0/2", 1),
            "{stderr}"
        );
        assert!(stderr.contains("orders/1 have no timestamps"), "{stderr}");
    }
    let found = read(&cluster, RECENT[2], None, STRICT);
    assert_eq!(found, (0, "0/2 1/0 1/1".into(), String::new()));
}

#[test]
fn an_emptied_partition_with_an_older_message_only_warns() {
    let cluster = old_cluster(V4_4, &[Shortened, Emptied]);
    let found = read(&cluster, RECENT[2], Some(PRESENT), STRICT);
    assert_eq!(found, (0, "0/4".into(), String::new()));
    let (status, _, stderr) = read(&cluster, RECENT[2], None, "--fail-on-data-loss");
    assert!(
        status == 0 && stderr.contains("before the log of orders/1"),
        "{stderr}"
    );
}

#[test]
fn only_an_older_file_silences_an_emptied_partition() {
    for (with_older_file, warnings) in [(None, 1), (Some(0), 0), (Some(1), 0)] {
        let cluster = old_cluster(V2_3, &[Shortened, Emptied]);
        if let Some(partition) = with_older_file {
            cluster.date_files(&orders(partition), UPGRADE);
        }
        let (status, lines, stderr) = read(&cluster, RECENT[2], Some(PRESENT), STRICT);
        assert_eq!(
            (status, &*lines, stderr.lines().count()),
            (0, "0/4", warnings),
            "{stderr}"
        );
        assert_eq!(
            stderr.matches("before the log of orders/1").count(),
            warnings
        );
        let lax = "--fail-on-data-loss=false --quiet";
        assert_eq!(read(&cluster, RECENT[2], Some(PRESENT), lax).2, "");
    }
}

#[test]
fn any_other_late_log_fails_a_window() {
    for (pasts, from, more) in [
        // No partition has a message from before the start.
        (&[Uneventful, Emptied][..], RECENT[0], ""),
        (&[Emptied, Emptied], PRESENT, ""),
        (&[Uneventful, Emptied], PRESENT, "--partition 1"),
        // The late log is not empty.
        (&[QuietSinceUpgrade, Shortened], RECENT[0] - 1, ""),
        // Another topic can have another retention.
        (&[Emptied], PRESENT, "--topic other"),
    ] {
        let cluster = old_cluster(V2_3, pasts);
        cluster.create_old("other", 1, false);
        cluster.fill(&TopicPartition::new("other", 0), Uneventful, |it| {
            it.to_string()
        });
        let (status, _, stderr) = read(&cluster, from, Some(PRESENT), &format!("{STRICT} {more}"));
        // The way out needs its condition, because a window that has really expired gets this error too.
        let is_named = stderr.contains(
            "begins after the start time, so messages may be lost; \
             if the retention covers your window, pass --fail-on-data-loss=false to kzc,",
        );
        assert_eq!((status, is_named), (1, true), "{pasts:?}: {stderr}");
    }
}

/// Each value has the partition and the offset.
fn old_cluster(version: BrokerVersion, pasts: &[Past]) -> EmbeddedCluster {
    let builder = quick_cluster().version(version).offsets_topic(1, 1);
    let cluster = builder.start().unwrap();
    cluster.create_old(TOPIC, pasts.len().try_into().unwrap(), false);
    for (number, past) in (0..).zip(pasts) {
        cluster.fill(&orders(number), *past, |it| format!("{number}/{it}"));
    }
    cluster
}

fn read(
    cluster: &EmbeddedCluster,
    from: i64,
    until: Option<i64>,
    more: &str,
) -> (i32, String, String) {
    let end = until.map_or("--exit-at-end".into(), |it| format!("--until-time {it}"));
    consume(cluster, &format!("--from-time {from} {end} {more}"))
}

/// Returns the exit status, the sorted values and standard error.
fn consume(cluster: &EmbeddedCluster, more: &str) -> (i32, String, String) {
    let config = cluster.consumer_config(GROUP).build().unwrap();
    let address = match config.zookeeper_connect() {
        Some(_) => format!("--zookeeper {}", cluster.connect_string()),
        None => format!("--bootstrap-server {}", cluster.servers().join(",")),
    };
    let words = format!("consume {address} --topic {TOPIC} {more}");
    let (status, stdout, stderr) = kzc(&Vec::from_iter(words.split_whitespace()), "");
    let mut lines = Vec::from_iter(stdout.lines());
    lines.sort_unstable();
    (status, lines.join(" "), stderr)
}
