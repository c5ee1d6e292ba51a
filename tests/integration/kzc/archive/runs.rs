//! Each run stores what is new, from the start that the first one has chosen.

use std::{fs, thread};

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::admin::{GroupAdmin, ResetTarget};
use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V4_4};
use kafka_zk_consumer::protocol::NewMessage;

use super::fixture::Archive;
use crate::kit::*;
use crate::kzc::running::Running;
use crate::support::epoch_millis;

const DAY: i64 = 86_400_000;

#[test]
fn each_run_continues_also_after_files_were_moved() {
    for version in [V0_8_2, V4_4] {
        let archive = Archive::new(version, 2, 10);
        let (status, stdout, _) = archive.run(&[]);
        assert!(
            stdout.starts_with("archived 20 messages in 2 files ("),
            "{stdout}"
        );
        assert_eq!((status, archive.succeed(&[])), (0, 0));
        fs::remove_file(archive.root.join("orders/0-00000000000000000000.jsonl.zst")).unwrap();
        archive.add(0, 10..15);
        assert_eq!(archive.succeed(&["--compression", "gzip"]), 5);
        let names = [
            "0-00000000000000000010.jsonl.gz",
            "1-00000000000000000000.jsonl.zst",
        ];
        assert_eq!(archive.files(), names.map(|it| format!("orders/{it}")));
        assert_eq!(archive.offsets(0), Vec::from_iter(10..15));
    }
}

#[test]
fn more_partitions_than_one_connector_reads() {
    let archive = Archive::new(V4_4, 40, 2);
    archive.cluster.compact(TOPIC, 7, 0..2).unwrap();
    assert_eq!(archive.succeed(&["--streams", "3"]), 78);
    assert_eq!(
        [7, 8, 39].map(|it| archive.offsets(it)),
        [vec![], vec![0, 1], vec![0, 1]]
    );
}

#[test]
fn each_day_gets_one_file_and_no_day_a_warning() {
    let archive = Archive::new(V4_4, 1, 0);
    let times = (0..33).map(|day| Some(day * DAY + 5));
    let times = times.chain([None, Some(i64::MAX), Some(DAY - 1)]);
    let messages = times.map(|timestamp| NewMessage {
        timestamp,
        ..NewMessage::default()
    });
    archive
        .cluster
        .produce_messages(TOPIC, 0, messages)
        .unwrap();
    let (status, _, stderr) = archive.run(&["--by-day", "--compression", "none"]);
    let warnings = stderr.matches("without a usable timestamp").count();
    assert_eq!((status, warnings), (0, 1), "{stderr}");
    let lines = |day: &str, start: i64| {
        let name = format!("orders/day={day}/0-{start:020}.jsonl");
        archived_lines(&archive.root.join(name)).unwrap().len()
    };
    assert_eq!([lines("1970-01-01", 0), lines("1970-02-01", 0)], [2, 1]);
    assert_eq!(lines("__HIVE_DEFAULT_PARTITION__", 0), 2);
    assert_eq!((archive.files().len(), archive.verify(&[]).0), (34, 0));
}

#[test]
fn many_days_and_streams_need_few_descriptors() {
    let archive = Archive::new(V4_4, 2, 0);
    (0..2).for_each(|it| archive.add_days(it, 2_000, 50));
    let words = archive.words(&["--by-day", "--streams", "64"]);
    let wrapper = ["sh", "-c", r#"ulimit -n 36; exec "$0" "$@""#];
    let mut run = Running::start_within(&wrapper, &Vec::from_iter(words.iter().map(|it| &**it)));
    assert_eq!(run.end(), 0, "{}", run.stderr());
    assert_eq!((archive.files().len(), archive.verify(&[]).0), (100, 0));
    assert_eq!(archive.offsets(1), Vec::from_iter(0..2_000));
}

#[test]
fn a_low_limit_of_descriptors_leaves_fewer_waiting_commits() {
    let archive = Archive::new(V4_4, 64, 2);
    // This suffices for one reader on each core, but not for 32 commits at the same time.
    let limit = 20 + 3 * thread::available_parallelism().unwrap().get().min(64);
    let script = format!(r#"ulimit -n {limit}; exec "$0" "$@""#);
    let words = archive.words(&[]);
    let words = Vec::from_iter(words.iter().map(|it| &**it));
    let mut run = Running::start_within(&["sh", "-c", &script], &words);
    assert_eq!(run.end(), 0, "{}", run.stderr());
    assert_eq!((archive.files().len(), archive.verify(&[]).0), (64, 0));
}

#[test]
fn a_start_time_applies_only_to_the_first_run() {
    let archive = Archive::new(V4_4, 2, 0);
    let write = |topic, partition, days: &[i64]| {
        let messages = days.iter().map(|day| NewMessage {
            timestamp: Some(day * DAY),
            ..NewMessage::default()
        });
        archive
            .cluster
            .produce_messages(topic, partition, messages)
            .unwrap();
    };
    write(TOPIC, 0, &[1, 2, 3, 4]);
    write(TOPIC, 1, &[1]);
    archive.refuse(&["--from-time", "2200-01-01"], 2, "is in the future");
    let more = ["--whitelist", "o.*", "--from-time", "1970-01-04"];
    assert_eq!(
        [archive.succeed(&more[2..]), archive.succeed(&more)],
        [2, 0]
    );
    archive.cluster.add_partitions(TOPIC, 3).unwrap();
    archive.cluster.create_topic("others", 4, 1).unwrap();
    for (topic, partition) in [(TOPIC, 1), (TOPIC, 2), ("others", 3)] {
        write(topic, partition, &[1]);
    }
    assert_eq!(archive.succeed(&more), 3);
    assert_eq!(
        [0, 1, 2, 3].map(|it| archive.offsets(it)),
        [vec![2, 3], vec![1], vec![0], vec![0]]
    );
}

#[test]
fn refuses_a_groups_offset_of_a_deleted_topic() {
    for (version, is_recreated) in [(V0_8_2, true), (V4_4, true), (V4_4, false)] {
        let archive = Archive::new(version, 1, 2);
        let config = archive.cluster.consumer_config("nightly").stop_at_end(true);
        assert_eq!(only_stream(&connect(config.clone()), TOPIC).count(), 2);
        if is_recreated {
            archive.cluster.delete_topic(TOPIC).unwrap();
            archive.cluster.create_topic(TOPIC, 1, 1).unwrap();
            archive.add(0, 0..2);
        }
        archive.add(0, 2..3);
        let from_group = ["--from-group", "nightly"];
        if is_recreated {
            let (status, _, stderr) = archive.run(&from_group);
            assert_eq!(status, 1, "{stderr}");
            assert!(stderr.contains("older than its topic"), "{stderr}");
            assert_eq!(archive.succeed(&[]), 3);
        } else {
            assert_eq!(archive.succeed(&from_group), 1);
            assert_eq!(archive.offsets(0), [2]);
        }
        let admin = GroupAdmin::connect(&config.build().unwrap()).unwrap();
        let shift = admin.plan_reset("nightly", &[], &ResetTarget::Shift(1), false);
        for notes in [
            admin.describe("nightly").unwrap().notes(),
            shift.map_or_else(|error| vec![error.to_string()], |plan| plan.notes),
        ] {
            let notes = notes.concat();
            assert_eq!(
                notes.contains("older than its topic"),
                is_recreated,
                "{notes}"
            );
        }
    }
}

#[test]
fn a_possible_loss_of_twenty_partitions_is_one_line() {
    let archive = Archive::new(V4_4, 20, 2);
    for partition in 0..20 {
        archive.cluster.set_log_start(TOPIC, partition, 1).unwrap();
    }
    let (status, _, stderr) = archive.run(&["--from-time", "2020-01-01", "--quiet"]);
    assert_eq!((status, stderr.lines().count()), (0, 1), "{stderr}");
    assert!(stderr.contains("retention may have deleted"), "{stderr}");
}

#[test]
fn starts_at_the_offsets_of_a_group() {
    let archive = Archive::new(V0_8_2, 2, 5);
    archive.refuse(&["--from-group", "nightly"], 1, "nightly");
    let config = kafka_zk_consumer::ConsumerConfig::builder().group_id("nightly");
    let config = config.zookeeper_connect(archive.cluster.connect_string());
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    connector.commit_offsets_for([(orders(0), 6)]).unwrap();
    archive.refuse(
        &["--from-group", "nightly"],
        1,
        "6 is after the end of orders/0",
    );
    archive.add(0, 5..8);
    let (status, _, stderr) = archive.run(&["--from-group", "nightly"]);
    assert!(
        status == 0 && stderr.contains("no offset of orders/1"),
        "{stderr}"
    );
    assert_eq!(
        [archive.offsets(0), archive.offsets(1)],
        [vec![6, 7], Vec::from_iter(0..5)]
    );
}

#[test]
fn from_group_accepts_a_name_as_the_list_prints_it() {
    for (label, groups, expected) in [
        ("the listed form", &[("a b", 3)][..], vec![3, 4]),
        ("an exact name wins", &[("a b", 3), ("a%20b", 4)], vec![4]),
    ] {
        println!("{label}");
        let archive = Archive::new(V0_8_2, 1, 5);
        let session = archive.cluster.zookeeper().local_session();
        for (group, offset) in groups {
            let path = format!("/consumers/{group}/offsets/orders/0");
            let mode = kafka_zk_consumer::embedded::CreateMode::Persistent;
            session
                .create_with_parents(&path, offset.to_string().as_bytes(), mode)
                .unwrap();
        }
        let (status, _, stderr) = archive.run(&["--from-group", "a%20b"]);
        assert_eq!(status, 0, "{label}: {stderr}");
        assert_eq!(archive.offsets(0), expected, "{label}");
    }
}

#[test]
fn the_next_run_continues_at_an_open_transaction() {
    let archive = Archive::new(V4_4, 1, 2);
    let id = archive.cluster.begin_transaction().unwrap();
    let messages = [NewMessage::default()];
    archive
        .cluster
        .produce_in_transaction(id, TOPIC, 0, messages)
        .unwrap();
    archive.add(0, 3..4);
    let more = ["--property", "isolation.level=read_committed"];
    let (status, _, stderr) = archive.run(&more);
    assert!(
        status == 0 && stderr.contains("up to offset 2 instead of 4"),
        "{stderr}"
    );
    archive.cluster.abort_transaction(id).unwrap();
    assert_eq!([archive.succeed(&more), archive.succeed(&more)], [1, 0]);
    assert_eq!(archive.offsets(0), [0, 1, 3]);
}

#[test]
fn a_run_fails_only_at_an_old_transaction_that_stays_open() {
    const LONG_AGO: i64 = 1_700_000_000_000;
    let short_wait = ["--property", "stop.wait.ms=3000", "--quiet"];
    for (time, second_status) in [(epoch_millis(), 0), (LONG_AGO, 1)] {
        let archive = Archive::new(V4_4, 1, 2);
        let id = archive.cluster.begin_transaction().unwrap();
        let messages = [NewMessage {
            timestamp: Some(time),
            ..NewMessage::default()
        }];
        archive
            .cluster
            .produce_in_transaction(id, TOPIC, 0, messages)
            .unwrap();
        // The first run advances, as it does with a busy producer of old times.
        assert_eq!(archive.run(&short_wait).0, 0);
        let (status, _, stderr) = archive.run(&short_wait);
        assert_eq!(status, second_status, "{stderr}");
        assert_eq!(
            stderr.contains("offset 2 is still open"),
            status == 1,
            "{stderr}"
        );
        assert_eq!(stderr.is_empty(), status == 0, "{stderr}");
    }
}

#[test]
fn a_new_folder_reads_committed_and_keeps_another_level() {
    let uncommitted = ["--property", "isolation.level=read_uncommitted"];
    for (first, count) in [(&[][..], 0), (&uncommitted, 1)] {
        let archive = Archive::new(V4_4, 1, 0);
        archive.succeed(first);
        let cluster = &archive.cluster;
        cluster.create_topic("others", 1, 1).unwrap();
        for topic in [TOPIC, "others"] {
            let id = cluster.begin_transaction().unwrap();
            cluster
                .produce_in_transaction(id, topic, 0, [NewMessage::default()])
                .unwrap();
            cluster.abort_transaction(id).unwrap();
            assert_eq!(archive.succeed(&["--topic", topic]), count);
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn an_ignored_start_option_causes_a_warning_on_a_terminal() {
    let archive = Archive::new(V4_4, 1, 3);
    let words = archive.words(&["--from-time", "2020-01-01"]).join("' '");
    for warns in [false, true] {
        let shown = crate::kzc::terminal::on_terminal("dumb", &format!("kzc '{words}'"));
        assert_eq!(shown.contains("ignores its start option"), warns, "{shown}");
    }
}
