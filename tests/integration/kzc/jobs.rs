//! Batch jobs of `kzc consume`: time windows, ranges, and the exit status.

use std::assert_matches;
use std::fs;

use kafka_zk_consumer::embedded::{AccessRight, Api, BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use rustix::process::Signal;
use tempfile::TempDir;

use super::connecting::member;
use super::kzc;
use super::running::{Running, cluster, run};
use crate::kit::*;
use crate::support::*;

pub(super) const HEADER: &str = "topic,partition,start,end\n";
pub(super) const JOB: [&str; 4] = ["--group", "g", "--from-beginning", "--exit-at-end"];

#[test]
fn prints_one_day_with_and_without_zookeeper() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = three_days(version);
        let day = "--topic orders --from-time 2020-12-24 --until-time 2020-12-25";
        assert_eq!(printed(&cluster, day), "0:24a 0:24b 1:24a 1:24b");
        // The property of an application must not move the start.
        let largest = format!("{day} --property auto.offset.reset=largest --streams 2");
        assert_eq!(printed(&cluster, &largest), "0:24a 0:24b 1:24a 1:24b");
        let of_partition = format!("{day} --partition 1");
        assert_eq!(printed(&cluster, &of_partition), "1:24a 1:24b");
    }
}

#[test]
fn an_empty_window_prints_nothing() {
    let cluster = three_days(BrokerVersion::V2_3);
    for (from, until) in [
        ("2020-12-01", "2020-12-02"),
        ("2020-12-24", "2020-12-24"),
        ("2020-12-27", "2020-12-28"),
    ] {
        let words = format!("--topic orders --from-time {from} --until-time {until}");
        assert_eq!(printed(&cluster, &words), "", "{words}");
    }
}

#[test]
fn a_window_before_the_log_warns_or_fails() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = three_days(version);
        cluster.set_log_start("orders", 0, 3).unwrap();
        for (from, until, flag, status, lines) in [
            (24, 25, "", 1, 3),
            (24, 25, " --fail-on-data-loss=false", 0, 3),
            (24, 25, " --fail-on-data-loss", 1, 3),
            (23, 24, " --fail-on-data-loss --partition 0", 1, 0),
            (25, 26, " --fail-on-data-loss", 0, 4),
        ] {
            println!("from {from:?}, until {until:?}, flag {flag:?}");
            let words = format!(
                "--topic orders --from-time 2020-12-{from} --until-time 2020-12-{until}{flag}"
            );
            let (found, stdout, stderr) = run_words(&cluster, &words);
            assert_eq!(
                (found, stdout.lines().count()),
                (status, lines),
                "{words}: {stderr}"
            );
            let texts = [
                "before the log of orders/0",
                "has lost the offsets before 3",
            ];
            assert_eq!(
                texts.map(|it| stderr.contains(it)),
                [from < 25, status == 1],
                "{stderr}"
            );
        }
    }
}

#[test]
fn the_last_messages_before_an_expired_end_are_no_late_start() {
    let cluster = three_days(BrokerVersion::V4_4);
    cluster.set_log_start("orders", 0, 3).unwrap();
    let words =
        "--topic orders --partition 0 --offset -2 --until-time 2020-12-24 --fail-on-data-loss";
    let (status, stdout, stderr) = run_words(&cluster, words);
    assert_eq!((status, stdout.as_str()), (0, ""), "{stderr}");
    assert!(!stderr.contains("the start time"), "{stderr}");
}

#[test]
fn a_window_with_an_open_transaction_fails() {
    let cluster = three_days(BrokerVersion::V4_4);
    let message = NewMessage {
        timestamp: Some(1),
        ..NewMessage::default()
    };
    let id = cluster.begin_transaction().unwrap();
    cluster
        .produce_in_transaction(id, "orders", 1, [message])
        .unwrap();
    let words = "--topic orders --from-time 2020-12-25 --until-time today \
                 --property isolation.level=read_committed --property stop.wait.ms=1";
    let stderr = refused(&cluster, words, 1);
    assert!(stderr.contains("open at offset 6 of orders/1"), "{stderr}");
}

#[test]
fn a_group_continues_at_the_previous_until_time() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = three_days(version);
        for (until, expected) in [
            ("2020-12-24", "0:23a 0:23b 1:23a 1:23b"),
            ("2020-12-25", "0:24a 0:24b 1:24a 1:24b"),
            ("2020-12-24", ""),
            ("2020-12-26", "0:25a 0:25b 1:25a 1:25b"),
        ] {
            let words = format!("--topic orders --group g --until-time {until}");
            assert_eq!(printed(&cluster, &words), expected, "{words}");
        }
    }
}

#[test]
fn an_end_before_the_start_is_a_usage_error() {
    let cluster = three_days(BrokerVersion::V2_3);
    for (words, reason) in [
        (
            "--from-time 2020-12-25 --until-time 2020-12-24",
            "--until-time 2020-12-24T00:00:00Z is before --from-time 2020-12-25T00:00:00Z",
        ),
        (
            "--from-time 2020-12-25 --property stop.at.time=0",
            "stop.at.time 1970-01-01T00:00:00Z is before --from-time",
        ),
        (
            "--partition 0 --offset 3 --until-time 2020-12-24",
            "3 is after --until-time, which is offset 2 of orders/0",
        ),
    ] {
        let stderr = refused(&cluster, &format!("--topic orders {words}"), 2);
        assert!(stderr.contains(reason), "{stderr}");
    }
}

#[test]
fn until_time_fails_on_a_log_without_timestamps() {
    let cluster = cluster_with_orders(1, 3);
    let (status, stdout, stderr) = run(&cluster, "consume", &["--until-time", "2020-12-24"]);
    assert!(status == 2 && stdout.is_empty(), "{stderr}");
    assert!(stderr.contains("needs Kafka 0.10.1"), "{stderr}");
}

/// The partitions would be assigned later, and start at their oldest message.
#[test]
fn from_time_fails_without_a_running_broker() {
    let cluster = three_days(BrokerVersion::V2_3);
    cluster.stop(0).unwrap();
    cluster.wait_until_deregistered(0);
    let stderr = refused(&cluster, "--topic orders --from-time 2020-12-24", 1);
    assert!(stderr.contains("no usable broker"), "{stderr}");
}

#[test]
fn ranges_repeat_an_earlier_run() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        let cluster = three_days(version);
        let (_folder, file) = ranges_file("");
        for (words, count) in [
            ("--from-time 2020-12-24 --until-time 2020-12-25", 4),
            (
                "--group g --from-beginning --exit-at-end --max-messages 7 --streams 2",
                7,
            ),
            ("--group g --exit-at-end", 5),
            ("--group g --exit-at-end", 0),
            ("--partition 1 --offset 5 --property stop.at.end=true", 1),
        ] {
            let words = format!("--topic orders {words} --ranges-out {file}");
            let first = printed(&cluster, &words);
            assert_eq!(first.split_whitespace().count(), count, "{words}");
            let ranges = fs::read_to_string(&file).unwrap();
            let again = format!("--ranges {file} --ranges-out {file}");
            assert_eq!(printed(&cluster, &again), first, "{words}");
            assert_eq!(fs::read_to_string(&file).unwrap(), ranges, "{words}");
        }
    }
}

#[test]
fn reads_ranges_that_a_spreadsheet_has_saved() {
    let cluster = three_days(BrokerVersion::V2_3);
    let text = "\u{feff}Topic;Partition;Start;End\r\n\"orders\";1;4;6\r\n;;;\r\norders;1;0;1\r\n";
    let (_folder, file) = ranges_file("");
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(&file, bytes).unwrap();
    // The run must neither use nor change the group of a property file.
    let words = format!("--ranges {file} --ranges-out {file} --property group.id=g");
    assert_eq!(printed(&cluster, &words), "1:23a 1:25a 1:25b");
    let clean = format!("{HEADER}orders,1,0,1\norders,1,4,6\n");
    assert_eq!(fs::read_to_string(&file).unwrap(), clean);
    assert_eq!(stored(&cluster, 1), None);
}

#[test]
fn joins_the_overlapping_ranges_of_two_workers() {
    let cluster = three_days(BrokerVersion::V2_3);
    let (_folder, file) = ranges_file(&format!("{HEADER}orders,0,0,2\n{HEADER}orders,0,1,3\n"));
    let (status, stdout, stderr) = run_words(&cluster, &format!("--ranges {file}"));
    assert_eq!((status, &*stdout), (0, "0:23a\n0:23b\n0:24a\n"), "{stderr}");
    assert!(
        stderr.contains("overlap others, the first in line 4"),
        "{stderr}"
    );
}

#[test]
fn reads_ranges_from_standard_input() {
    let cluster = three_days(BrokerVersion::V2_3);
    let zookeeper = cluster.connect_string();
    let words = ["consume", "--zookeeper", &zookeeper, "--ranges", "-"];
    let (status, stdout, stderr) = kzc(&words, "orders,0,1,3\n");
    assert_eq!((status, stdout.as_str()), (0, "0:23b\n0:24a\n"), "{stderr}");
    let (status, _, stderr) = kzc(&words, &"x".repeat((16 << 20) + 1));
    assert_eq!(status, 2, "{stderr}");
    assert!(stderr.contains("larger than 16 MiB"), "{stderr}");
}

#[test]
fn a_bad_range_names_its_line_and_keeps_the_file() {
    let cluster = three_days(BrokerVersion::V2_3);
    cluster.set_log_start("orders", 1, 2).unwrap();
    for (row, status, reason) in [
        ("orders,0,4,7", 2, "outside the log"),
        ("orders,1,1,4", 2, "outside the log"),
        ("orders,0,1,9", 2, "outside the log"),
        ("orders,1,5,4", 2, "end 4 is before start 5"),
        ("orders,2,0,1", 2, "orders/2 does not exist"),
        ("order,0,0,1", 1, "did you mean orders?"),
        ("or/ders,0,0,1", 2, "invalid topic name"),
        ("orders,1,2,end", 2, "end is `end`"),
    ] {
        println!("row {row}");
        let text = format!("{HEADER}orders,0,0,2\n\n{row}\n");
        let (_folder, file) = ranges_file(&text);
        let words = format!("--ranges {file} --ranges-out {file}");
        let stderr = refused(&cluster, &words, status);
        for part in [&format!("{file}, line 4: "), row, reason] {
            assert!(stderr.contains(part), "no {part:?} in {stderr}");
        }
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
    }
}

#[test]
fn ranges_exclude_other_topics_starts_and_ends() {
    let cluster = cluster(1);
    for other in [
        "--topic orders",
        "--whitelist .*",
        "--group g",
        "--partition 0",
        "--from-beginning",
        "--from-time 0",
        "--until-time 0",
        "--exit-at-end",
    ] {
        let stderr = refused(&cluster, &format!("--ranges r.csv {other}"), 2);
        assert!(stderr.contains("cannot be used with"), "{stderr}");
    }
}

#[test]
fn unusable_ranges_out_fails_before_anything_is_read() {
    let cluster = cluster_with_orders(1, 3);
    let (folder, file) = ranges_file("");
    let folder = folder.path().display();
    for (more, reason) in [
        (file.clone(), "pass --exit-at-end"),
        (format!("{folder}/no/r.csv --exit-at-end"), "No such file"),
        (format!("{folder}/no/ --exit-at-end"), "No such file"),
        (format!("{folder} --exit-at-end"), "Is a directory"),
        (String::from("- --exit-at-end"), "name another file"),
    ] {
        let words = format!("--topic orders --group g --from-beginning --ranges-out {more}");
        let stderr = refused(&cluster, &words, 2);
        assert!(stderr.contains(reason), "{stderr}");
    }
    assert!(!cluster.shell().exists("/consumers/g"));
}

#[test]
fn a_failed_job_writes_the_ranges_that_it_has_printed() {
    let cluster = cluster_with_orders(2, 10);
    cluster.corrupt("orders", 0, 6).unwrap();
    let (_folder, file) = ranges_file("earlier");
    let words = [&JOB[..], &["--ranges-out", &file]].concat();
    let ranges = format!("{HEADER}orders,0,0,6\norders,1,0,10\n");
    // The second run fails before its first message.
    for count in [16, 0] {
        let (status, stdout, stderr) = run(&cluster, "consume", &words);
        assert_eq!((status, stdout.lines().count()), (1, count), "{stderr}");
        assert_eq!(fs::read_to_string(&file).unwrap(), ranges);
    }
}

#[test]
fn the_lines_before_an_unprintable_message_are_committed() {
    let cluster = cluster(1);
    // Only the last value is no number of 4 bytes.
    let values = ["\0\0\0\x01", "\0\0\0\x02", "x"];
    cluster.produce(TOPIC, 0, values).unwrap();
    let class = "org.apache.kafka.common.serialization.IntegerDeserializer";
    let words = [&JOB[..], &["--value-deserializer", class]].concat();
    for lines in ["1\n2\n", ""] {
        let (status, stdout, stderr) = run(&cluster, "consume", &words);
        assert_eq!((status, &*stdout), (1, lines), "{stderr}");
        assert!(stderr.contains("cannot print offset 2"), "{stderr}");
        assert_eq!(stored(&cluster, 0), Some(2));
    }
}

#[test]
fn an_interrupted_job_writes_the_ranges_that_it_has_printed() {
    let cluster = cluster(1);
    let values = vec!["x".repeat(200); 20_000];
    cluster.produce("orders", 0, values).unwrap();
    let (_folder, file) = ranges_file("earlier");
    let words = [&JOB[..], &["--ranges-out", &file]].concat();
    let mut running = Running::on(&cluster, "consume", &words);
    let mut lines = running.lines();
    lines.next().unwrap().unwrap();
    // The full pipe keeps the job from its end.
    running.0.signal(Signal::TERM);
    let count = 1 + lines.map(Result::unwrap).count();
    assert_eq!(running.end(), 1);
    let ranges = format!("{HEADER}orders,0,0,{count}\n");
    assert_eq!(fs::read_to_string(&file).unwrap(), ranges);
}

#[test]
fn a_worker_fails_if_another_member_does_not_commit() {
    let cluster = cluster(1);
    // Among patient members alone, the worker would wait a minute, and take the partition over.
    let registration = r#"{"subscription":{"bills":1},"pattern":"static"}"#;
    cluster.shell().put(&id_path("jvm"), registration).unwrap();
    let owner = member(&cluster, "consumer.id=a");
    wait_until(LIMIT, "the start", || stored(&cluster, 0) == Some(0));
    owner.0.signal(Signal::STOP);
    cluster.produce("orders", 0, ["a"]).unwrap();
    for (more, reason) in [
        ("--timeout-ms 300", "before the end: timed out"),
        (
            "--property stop.wait.ms=300",
            "orders/0 was read up to 0 of 1",
        ),
    ] {
        // Sorted after the first member, which keeps the partition.
        let words = "--topic orders --group g --exit-at-end --property consumer.id=b";
        let stderr = refused(&cluster, &format!("{words} {more}"), 1);
        assert!(stderr.contains(reason), "{stderr}");
    }
}

#[test]
fn summarizes_many_partitions_with_the_same_reason() {
    let cluster = cluster_with_orders(12, 1);
    for partition in 0..12 {
        cluster.corrupt("orders", partition, 0).unwrap();
    }
    let words = "--topic orders --from-beginning --exit-at-end";
    let stderr = refused(&cluster, words, 1);
    let (_, error) = stderr.split_once("kzc: ").unwrap();
    let starts: Vec<&str> = error.lines().map(|line| &line[..8]).collect();
    let expected = "orders/0,orders/1,orders/2,orders/3,orders/4,7 more p";
    assert_eq!(starts.join(","), expected, "{stderr}");
    let stderr = refused(&cluster, &format!("{words} -v"), 1);
    assert!(stderr.contains("orders/11 was read up to 0"), "{stderr}");
}

#[test]
fn an_overtaken_quiet_job_warns_before_its_end() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1);
    let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..9);
    let delay_reads = |time| cluster.slow_remote_reads(TOPIC, 0, 9, time).unwrap();
    delay_reads(10 * LIMIT);
    let words = format!(
        "consume --bootstrap-server {} --topic orders --from-beginning --exit-at-end --quiet",
        cluster.address(0)
    );
    let mut job = Running::start(&Vec::from_iter(words.split(' ')));
    wait_until(LIMIT, "a fetch", || {
        cluster.take_requests().iter().any(|it| it.0 == Api::Fetch)
    });
    cluster.set_log_start(TOPIC, 0, 6).unwrap();
    job.wait_for_error("deleted 6 offsets during the job");
    delay_reads(std::time::Duration::ZERO);
    assert_eq!(
        Vec::from_iter(job.lines().map(Result::unwrap)),
        values(0, 6..9)
    );
    assert_eq!(job.end(), 1);
}

#[test]
fn a_limit_does_not_hide_expired_messages() {
    let cluster = cluster_with_orders(1, 20);
    let words = "--topic orders --group g --from-beginning --exit-at-end --fail-on-data-loss --max-messages 2";
    printed(&cluster, words);
    cluster.set_log_start("orders", 0, 6).unwrap();
    let (status, lines, text) = run_words(&cluster, words);
    assert_eq!((status, lines.lines().count()), (1, 2), "{text}");
    assert!(text.contains("lost the offsets 2 to 5"), "{text}");
    printed(&cluster, words);
}

#[test]
fn a_quiet_job_warns_if_its_offsets_in_kafka_may_have_expired() {
    let job = "--topic orders --exit-at-end --fail-on-data-loss --quiet --property dual.commit.enabled=false \
               --property auto.offset.reset=largest";
    let (old, new) = (
        three_days(BrokerVersion::V2_3),
        three_days(BrokerVersion::V4_4),
    );
    let in_kafka = "--property offsets.storage=kafka";
    // After a run without commits, the group looks as if its offsets had expired.
    run_words(
        &old,
        &format!("{job} --group expired {in_kafka} --no-commit"),
    );
    let shell = ZooKeeperShell::connect(&old.zookeeper().connect_string());
    let unreadable = "/consumers/locked/owners/orders";
    shell.put(unreadable, "").unwrap();
    // All permissions except READ.
    shell.set_permissions(unreadable, 30).unwrap();
    // The second run of a group finds the start that the first has stored.
    for (cluster, group, warns) in [
        (&old, format!("expired {in_kafka}"), true),
        (&old, format!("expired {in_kafka}"), false),
        (&old, format!("new {in_kafka}"), false),
        (&old, format!("locked {in_kafka}"), true),
        (&old, String::from("zookeeper"), false),
        (&new, String::from("any"), true),
        (&new, String::from("any"), false),
    ] {
        println!("group {group:?}, warns {warns:?}");
        let (status, _, text) = run_words(cluster, &format!("{job} --group {group}"));
        assert_eq!(
            (status, text.contains("passes over")),
            (0, warns),
            "{group}: {text}"
        );
    }
}

#[test]
fn a_shortened_log_alone_causes_no_warning() {
    let cluster = three_days(BrokerVersion::V2_3);
    cluster.set_log_start(TOPIC, 0, 1).unwrap();
    cluster.create_topic("other", 1, 1).unwrap();
    cluster.produce("other", 0, ["a"]).unwrap();
    let job = "--exit-at-end --from-beginning --fail-on-data-loss --quiet \
               --property dual.commit.enabled=false --property offsets.storage=kafka";
    for words in [
        "--group dry --topic orders --no-commit",
        "--group dry --topic orders",
        "--group grown --topic other",
        "--group grown --topic other --topic orders",
    ] {
        let (status, _, text) = run_words(&cluster, &format!("{job} {words}"));
        assert_eq!((status, text.as_str()), (0, ""), "{words}");
    }
}

#[test]
fn a_run_without_commits_keeps_an_offset_after_the_log() {
    let cluster = cluster_with_orders(1, 3);
    let job = "--topic orders --group g --from-beginning --exit-at-end";
    printed(&cluster, job);
    cluster.truncate(TOPIC, 0, 1).unwrap();
    for flag in ["--no-commit", "--property auto.commit.enable=false"] {
        assert_eq!(printed(&cluster, &format!("{job} {flag}")), "0/0", "{flag}");
        assert_eq!(stored(&cluster, 0), Some(3), "{flag}");
    }
}

#[test]
fn only_a_named_group_refuses_an_ignored_key_for_commits() {
    let cluster = cluster_with_orders(1, 1);
    for key in ["enable.auto.commit", "auto.commit.enabled"] {
        let job = format!("--topic orders --from-beginning --exit-at-end --property {key}=false");
        assert_eq!(printed(&cluster, &job), "0/0");
        assert_eq!(
            printed(&cluster, &format!("{job} --group g --no-commit")),
            "0/0"
        );
        let (status, stdout, stderr) = run_words(&cluster, &format!("{job} --group g"));
        assert!(status != 0 && stdout.is_empty(), "{stderr}");
        assert!(stderr.contains("auto.commit.enable=false"), "{stderr}");
    }
}

#[test]
fn a_quiet_job_warns_if_an_old_group_skips_a_new_topic() {
    let cluster = cluster_with_orders(1, 3);
    let job = "--whitelist o.* --group g --exit-at-end --fail-on-data-loss --quiet \
               --property auto.offset.reset=largest";
    assert_eq!(run_words(&cluster, job).2, "");
    cluster.create_topic("other", 1, 1).unwrap();
    cluster.produce("other", 0, ["a", "b"]).unwrap();
    let (status, _, text) = run_words(&cluster, job);
    assert!(
        status == 0 && text.contains("passes over 2 messages"),
        "{text}"
    );
}

#[test]
fn a_quiet_job_warns_if_a_denial_hides_its_other_offsets() {
    let cluster = quick_cluster().version(BrokerVersion::V2_3);
    let cluster = cluster.topic(TOPIC, 1, 1).topic("open", 1, 1);
    let cluster = cluster.topic("__consumer_offsets", 1, 1).start().unwrap();
    cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
    let job = "--whitelist o.* --group g --exit-at-end --quiet --property stop.wait.ms=1000 \
               --property auto.offset.reset=largest";
    let (_, _, text) = run_words(&cluster, job);
    // The other warning is older, but `--quiet` holds it back until the run fails.
    assert!(
        text.starts_with("warning: cannot check whether the group needs")
            && text.contains("warning: cannot find the ends"),
        "{text}"
    );
}

#[test]
fn from_beginning_at_the_end_is_explained_except_in_a_job() {
    let cluster = cluster_with_orders(1, 3);
    for _ in 0..2 {
        let (status, _, text) = run(&cluster, "consume", &JOB);
        assert!(status == 0 && !text.contains("a new --group"), "{text}");
    }
    Running::on(&cluster, "consume", &JOB[..3])
        .wait_for_error("to read old messages, use a new --group");
}

#[test]
fn warns_once_of_the_messages_that_a_first_run_passes_over() {
    let cluster = three_days(BrokerVersion::V2_3);
    let job = "--whitelist .* --group g --exit-at-end --property auto.offset.reset=largest";
    let run = || run_words(&cluster, job);
    let warnings = |(status, _, text): (i32, String, String)| {
        assert_eq!(status, 0, "{text}");
        let lines = text.lines().filter(|it| it.contains("--from-beginning"));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let first = warnings(run());
    assert_matches!(&first[..], [it] if it.contains("passes over 12 messages"));
    assert_eq!(warnings(run()), [""; 0]);
    cluster.create_topic("bills", 1, 1).unwrap();
    cluster.produce("bills", 0, ["a", "b"]).unwrap();
    let later = warnings(run());
    assert_matches!(&later[..], [it] if it.contains("over 2 messages"));
}

#[test]
fn a_job_with_nothing_to_do_joins_its_group_on_a_broker() {
    let cluster = three_days(BrokerVersion::V4_4);
    let words = format!("--topic orders {}", JOB.join(" "));
    for is_idle in [false, true] {
        assert_eq!(printed(&cluster, &words).is_empty(), is_idle);
        let requests = cluster.take_requests();
        let has_joined = requests.iter().any(|(api, _)| *api == Api::JoinGroup);
        assert!(has_joined, "{requests:?}");
    }
}

/// Starts a broker with the first and the last millisecond of 23 to 25 December 2020, in two partitions.
///
/// The values are like `0:23a` and `0:23b`.
fn three_days(version: BrokerVersion) -> EmbeddedCluster {
    const DAY: i64 = 86_400_000;
    const DECEMBER_23: i64 = 1_608_681_600_000;
    let cluster = quick_cluster().version(version).topic("orders", 2, 1);
    let cluster = cluster.start().unwrap();
    for partition in 0..2 {
        for day in 0..3 {
            for (letter, time) in [('a', 0), ('b', DAY - 1)] {
                let value = format!("{partition}:{}{letter}", 23 + day);
                let message = NewMessage {
                    value: Some(value.as_bytes()),
                    timestamp: Some(DECEMBER_23 + day * DAY + time),
                    ..NewMessage::default()
                };
                cluster
                    .produce_messages("orders", partition, [message])
                    .unwrap();
            }
        }
    }
    cluster
}

/// Creates a file in a new folder, and returns both.
pub(super) fn ranges_file(text: &str) -> (TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ranges.csv").display().to_string();
    fs::write(&file, text).unwrap();
    (folder, file)
}

/// Runs `kzc consume` with ZooKeeper, if the cluster has it.
fn run_words(cluster: &EmbeddedCluster, words: &str) -> (i32, String, String) {
    let address = match cluster.describe().brokers[0].version {
        BrokerVersion::V4_4 => format!("--bootstrap-server {}", cluster.bootstrap()[0]),
        _ => format!("--zookeeper {}", cluster.connect_string()),
    };
    let words = format!("consume {address} {words}");
    kzc(&Vec::from_iter(words.split(' ')), "")
}

/// Returns the sorted messages of a successful run, separated by spaces.
#[track_caller]
fn printed(cluster: &EmbeddedCluster, words: &str) -> String {
    let (status, stdout, stderr) = run_words(cluster, words);
    assert_eq!(status, 0, "{words}: {stderr}");
    let mut lines: Vec<&str> = stdout.lines().collect();
    lines.sort_unstable();
    lines.join(" ")
}

/// Returns the standard error of a run that fails without a message.
#[track_caller]
fn refused(cluster: &EmbeddedCluster, words: &str, expected: i32) -> String {
    let (status, stdout, stderr) = run_words(cluster, words);
    assert_eq!((status, &*stdout), (expected, ""), "{words}: {stderr}");
    stderr
}
