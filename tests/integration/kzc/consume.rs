//! What `kzc consume` and `kzc perf` read, print and store.

use std::collections::BTreeSet;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;

use super::kzc;
use super::running::{cluster, consume, produce, run};
use crate::kit::*;
use crate::support::*;

/// Appends `<prefix><number>` to a partition.
fn fill(cluster: &EmbeddedCluster, partition: i32, prefix: &str, count: usize) -> Vec<String> {
    let values = (0..count).map(|number| format!("{prefix}{number}"));
    let values: Vec<String> = values.collect();
    cluster.produce("orders", partition, &values).unwrap();
    values
}

/// Runs `consume --exit-at-end`.
#[track_caller]
fn read_to_the_end(cluster: &EmbeddedCluster, more: &[&str]) -> (Vec<String>, String) {
    consume(cluster, &[&["--exit-at-end"], more].concat())
}

/// A file that names ZooKeeper and the group was rejected without `--zookeeper`.
#[test]
fn property_file_provides_zookeeper_and_group() {
    let cluster = cluster(1);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("consumer.properties");
    let connect = cluster.connect_string();
    let text = format!("zookeeper.connect={connect}\ngroup.id=g\nauto.offset.reset=smallest\n");
    std::fs::write(&file, text).unwrap();
    // Name of the option in later versions of Kafka.
    let to = ["--bootstrap-server", &cluster.bootstrap()[0].to_string()];
    let (status, stderr) = produce(to, "orders", &[], "a\nb\nc\n");
    assert_eq!(status, 0, "{stderr}");
    for (messages, expected) in [("2", "a\nb\n"), ("1", "c\n")] {
        let words = ["consume", "--consumer.config", file.to_str().unwrap()];
        let what = ["--topic", "orders", "--max-messages", messages];
        let (status, stdout, stderr) = kzc(&[&words[..], &what].concat(), "");
        assert_eq!((status, stdout.as_str()), (0, expected), "{stderr}");
    }
}

#[test]
fn next_run_continues_from_kafka_offsets() {
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["a", "b", "c"]).unwrap();
    let group = ["--group", "g", "--from-beginning"];
    let storage = ["--property", "offsets.storage=kafka"];
    let only = ["--property", "dual.commit.enabled=false"];
    for (messages, expected) in [("2", &["a", "b"][..]), ("1", &["c"])] {
        let more = [&group[..], &storage, &only, &["--max-messages", messages]].concat();
        assert_eq!(consume(&cluster, &more).0, expected);
    }
    assert_eq!(stored(&cluster, 0), None);
}

#[test]
fn a_repeated_topic_option_reads_each_topic_once() {
    let cluster = cluster(2);
    cluster.create_topic("bills", 2, 1).unwrap();
    for (topic, partition) in [("orders", 0), ("orders", 1), ("bills", 0), ("bills", 1)] {
        let values = [0, 1].map(|offset| format!("{}{partition}{offset}", &topic[..1]));
        cluster.produce(topic, partition, values).unwrap();
    }
    for (more, expected) in [
        (
            "--from-beginning --group g --streams 2",
            "b00 b01 b10 b11 o00 o01 o10 o11",
        ),
        ("--from-beginning --group g", ""),
        ("--offset -1", "b01 b11 o01 o11"),
        ("--partition 1 --offset 1", "b11 o11"),
    ] {
        let words = format!("--topic bills --topic orders --exit-at-end {more}");
        let (lines, _) = consume(&cluster, &Vec::from_iter(words.split(' ')));
        assert_eq!(lines.join(" "), expected, "{more}");
    }
    let (status, _, stderr) = run(&cluster, "consume", &["--topic", "bils", "--exit-at-end"]);
    assert!(status == 1 && stderr.contains("bils"), "{stderr}");
}

#[test]
fn whitelist_and_blacklist_select_topics() {
    let topics = ["orders-eu", "orders-us", "bills"];
    let builder = topics
        .iter()
        .fold(quick_cluster(), |it, topic| it.topic(*topic, 2, 1));
    let cluster = builder.start().unwrap();
    for topic in topics {
        cluster.produce(topic, 1, [format!("of {topic}")]).unwrap();
    }
    let zookeeper = cluster.connect_string();
    let read = |flag, regex, end: &[&str]| {
        let of = ["consume", "--zookeeper", &zookeeper, flag, regex];
        let print = ["--from-beginning", "--print", "topic,value"];
        let (status, stdout, stderr) = kzc(&[&of[..], &print, end].concat(), "");
        let mut lines: Vec<String> = stdout.lines().map(str::to_owned).collect();
        lines.sort();
        (status, lines, stderr)
    };
    for (flag, regex, expected) in [
        ("--whitelist", "orders-.*", ["orders-eu", "orders-us"]),
        ("--whitelist", "bills, orders-us", ["bills", "orders-us"]),
        ("--blacklist", "orders-eu", ["bills", "orders-us"]),
    ] {
        println!("flag {flag:?}, regex {regex:?}");
        let expected = expected.map(|topic| format!("{topic}\tof {topic}"));
        let two = ["--streams", "2", "--max-messages", "2"];
        for end in [&two[..], &["--exit-at-end"]] {
            let (status, lines, stderr) = read(flag, regex, end);
            assert_eq!(status, 0, "{stderr}");
            assert_eq!(lines, expected);
        }
    }
    for (regex, end, expected, reason) in [
        ("a{1,3}", &[][..], 2, "regex `a{1|3}`"),
        (
            "returns",
            &["--timeout-ms", "500"],
            1,
            "no topic passes the filter `returns`",
        ),
        (
            "returns",
            &["--exit-at-end"],
            1,
            "kzc: no topic matches returns\n",
        ),
    ] {
        println!("regex {regex:?}, end {end:?}");
        let (status, lines, stderr) = read("--whitelist", regex, end);
        assert_eq!((status, lines.len()), (expected, 0), "{stderr}");
        assert!(stderr.contains(reason), "{stderr}");
    }
}

#[test]
fn missing_offset_without_reset_fails_with_the_log_range() {
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["a", "b"]).unwrap();
    let more = ["auto.offset.reset=none", "on.bad.message=skip"];
    let more = more.map(|property| ["--property", property]).concat();
    let (status, stdout, stderr) = run(&cluster, "consume", &more);
    assert_eq!((status, stdout.as_str()), (1, ""), "{stderr}");
    let reason = "no usable offset of orders/0 is stored; the log goes from 0 to 2";
    assert_eq!(stderr.matches(reason).count(), 1, "{stderr}");
}

#[test]
fn consume_reports_each_offset_reset() {
    // Resets were reported only with `-v`.
    let cluster = cluster(3);
    for partition in 0..3 {
        fill(&cluster, partition, "", 50);
    }
    let group = ["--group", "g", "--fail-on-data-loss=false"];
    read_to_the_end(&cluster, &group);
    for (partition, start) in [(0, 70), (1, 90)] {
        fill(&cluster, partition, "", 50);
        cluster.set_log_start("orders", partition, start).unwrap();
    }
    cluster.truncate("orders", 2, 20).unwrap();
    let (lines, stderr) = read_to_the_end(&cluster, &group);
    assert_eq!(lines.len(), 30 + 10 + 20, "{stderr}");
    for warning in [
        "offset 50 of orders/0 is outside the log; continuing at 70, which skips up to 20 messages",
        "offset 50 of orders/1 is outside the log; continuing at 90, which skips up to 40 messages",
        "offset 50 of orders/2 is outside the log; continuing at 0, which repeats up to 50 messages",
    ] {
        let line = stderr.lines().find(|line| line.contains(warning));
        assert!(
            line.is_some_and(|it| it.to_lowercase().contains("warn")),
            "{stderr}"
        );
    }
}

#[test]
fn exit_at_end_continues_there_in_the_next_run() {
    let cluster = cluster(3);
    assert_eq!(read_to_the_end(&cluster, &["--from-beginning"]).0, [""; 0]);
    fill(&cluster, 0, "0-", 50);
    fill(&cluster, 1, "1-", 50);
    for streams in ["1", "4"] {
        let more = ["--from-beginning", "--streams", streams];
        let (lines, stderr) = read_to_the_end(&cluster, &more);
        assert_eq!(lines.len(), 100);
        assert_eq!((lines[0].as_str(), lines[99].as_str()), ("0-0", "1-9"));
        assert!(stderr.ends_with("Processed a total of 100 messages\n"));
    }
    let group = ["--group", "g", "--from-beginning"];
    assert_eq!(read_to_the_end(&cluster, &group).0.len(), 100);
    cluster.produce("orders", 2, ["new"]).unwrap();
    assert_eq!(read_to_the_end(&cluster, &group).0, ["new"]);
    // A new group starts at the oldest message.
    assert_eq!(read_to_the_end(&cluster, &[]).0.len(), 101);
}

#[test]
fn reads_a_partition_from_an_offset_without_the_group() {
    let cluster = cluster(2);
    let values = fill(&cluster, 1, "", 10);
    cluster.produce("orders", 0, ["other"]).unwrap();
    // The run must neither use nor change the group of the file.
    let group = ["--property", "group.id=g"];
    for (more, expected) in [
        (&["--offset", "7"][..], &values[7..]),
        (&["--offset", "10"], &[]),
        (&["--offset", "-3"], &values[7..]),
        (&["--offset", "-11"], &values),
        (
            &["--offset", "earliest", "--max-messages", "2"],
            &values[..2],
        ),
        (&["--from-beginning"], &values),
        (&["--offset", "latest"], &[]),
        (&[], &values),
    ] {
        let more = [&["--partition", "1"], &group[..], more].concat();
        assert_eq!(read_to_the_end(&cluster, &more).0, expected, "{more:?}");
    }
    let last = read_to_the_end(&cluster, &["--offset", "-2", group[0], group[1]]).0;
    assert_eq!(last, [&values[8], &values[9], "other"]);
    let groups = cluster.shell().children("/consumers");
    assert_eq!(groups.unwrap_or_default(), [""; 0]);

    for (partition, offset, reason) in [
        (
            "1",
            "11",
            "11 is outside the log of orders/1, which is 0 to 10",
        ),
        ("2", "0", "orders/2 does not exist"),
    ] {
        println!("partition {partition:?}, offset {offset:?}");
        let more = ["--partition", partition, "--offset", offset];
        let (status, _, stderr) = run(&cluster, "consume", &more);
        assert_eq!(status, 2, "{stderr}");
        assert!(stderr.contains(reason), "{stderr}");
    }
}

#[test]
fn reads_messages_from_a_time_on() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V2_3)
        .log_append_time();
    let cluster = cluster.topic("orders", 2, 1).start().unwrap();
    let printed = |more: &[&str]| read_to_the_end(&cluster, more).0;
    cluster.produce("orders", 0, ["old"]).unwrap();
    let lines = printed(&["--from-beginning", "--json"]);
    let old: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
    let old = old["timestamp"].as_i64().unwrap();
    wait_until(LIMIT, "the next millisecond", || {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap();
        now.as_millis() > u128::try_from(old).unwrap()
    });
    cluster.produce("orders", 0, ["new 0"]).unwrap();
    cluster.produce("orders", 1, ["new 1"]).unwrap();
    let after = (old + 1).to_string();
    assert_eq!(printed(&["--from-time", &after]), ["new 0", "new 1"]);
    assert_eq!(printed(&["--from-time", "1970-01-01T00:00:00Z"]).len(), 3);
    let of_partition = ["--partition", "1", "--from-time", &after];
    assert_eq!(printed(&of_partition), ["new 1"]);
    wait_until(LIMIT, "a time after all messages", || {
        printed(&["--from-time", "now"]).is_empty()
    });
}

#[test]
fn unknown_topic_fails_with_the_nearest_name() {
    let cluster = quick_cluster().topic("order", 1, 1).start().unwrap();
    for (command, more) in [
        ("consume", &["--exit-at-end"][..]),
        ("perf", &[]),
        ("perf", &["--from-latest"]),
    ] {
        let (status, _, stderr) = run(&cluster, command, more);
        assert_eq!(status, 1, "{stderr}");
        let error = "kzc: no topic matches orders; did you mean order?\n";
        assert!(stderr.ends_with(error), "{stderr}");
    }
}

#[test]
fn exit_at_end_fails_with_incomplete_partitions() {
    let cluster = cluster(4);
    for partition in 0..4 {
        fill(&cluster, partition, "", 10);
    }
    let few = ["--from-beginning", "--max-messages", "4"];
    assert_eq!(read_to_the_end(&cluster, &few).0.len(), 4);
    cluster.corrupt("orders", 0, 6).unwrap();
    cluster.corrupt("orders", 2, 0).unwrap();
    let skip = ["--from-beginning", "--property", "on.bad.message=skip"];
    assert_eq!(read_to_the_end(&cluster, &skip).0.len(), 38);
    for streams in ["1", "4"] {
        let more = ["--exit-at-end", "--from-beginning", "--streams", streams];
        let (status, stdout, stderr) = run(&cluster, "consume", &more);
        assert_eq!((status, stdout.lines().count()), (1, 26), "{stderr}");
        let error = "kzc: orders/0 was read up to 6 of 10: the message at offset 6 is damaged or too large\n\
                     orders/2 was read up to 0 of 10: the message at offset 0 is damaged or too large\n";
        assert!(stderr.ends_with(error), "{stderr}");
    }
}

#[test]
fn a_run_without_a_group_creates_no_node() {
    let cluster = cluster(1);
    for (key, value) in [(Some(&b"k"[..]), &b"one"[..]), (None, b"\xff")] {
        let message = NewMessage {
            key,
            value: Some(value),
            ..NewMessage::default()
        };
        cluster.produce_messages("orders", 0, [message]).unwrap();
    }
    let all = ["--from-beginning", "--exit-at-end"];
    let (lines, stderr) = consume(&cluster, &[&all[..], &["--json"]].concat());
    assert_eq!(
        lines,
        [
            r#"{"topic":"orders","partition":0,"offset":0,"key":"k","value":"one"}"#,
            r#"{"topic":"orders","partition":0,"offset":1,"key":null,"value_base64":"/w=="}"#,
        ]
    );
    let summary = "Processed a total of 2 messages";
    assert!(stderr.contains(summary), "{stderr}");
    let fields = ["--max-messages", "1", "--print", "value,key,offset"];
    let (lines, _) = consume(&cluster, &[&all[..], &fields].concat());
    assert_eq!(lines, ["one\tk\t0"]);
    // Without the flag, it starts after the newest message.
    let (lines, _) = consume(&cluster, &["--timeout-ms", "500"]);
    assert_eq!(lines, [""; 0]);
    let groups = cluster.shell().children("/consumers");
    assert_eq!(groups.unwrap_or_default(), [""; 0]);
}

#[test]
fn max_messages_limits_all_streams_together() {
    let cluster = cluster(2);
    let all = [fill(&cluster, 0, "l", 3_000), fill(&cluster, 1, "r", 3_000)].concat();
    let group = ["--group", "g", "--from-beginning", "--streams", "2"];
    let mut seen = Vec::new();
    for limit in ["3500", "1", "2000"] {
        let more = [&group[..], &["--max-messages", limit]].concat();
        let (lines, stderr) = consume(&cluster, &more);
        assert_eq!(lines.len().to_string(), limit, "{stderr}");
        seen.extend(lines);
        let committed = (0..2).filter_map(|partition| stored(&cluster, partition));
        let committed = usize::try_from(committed.sum::<i64>()).unwrap();
        assert_eq!(committed, seen.len(), "committed but not printed");
    }
    seen.extend(read_to_the_end(&cluster, &group).0);
    assert_eq!(seen.len(), 6_000, "no message twice");
    assert_eq!(BTreeSet::from_iter(seen), BTreeSet::from_iter(all));
}

#[test]
fn no_commit_reads_from_the_start_each_time() {
    let cluster = cluster(1);
    cluster.produce("orders", 0, ["a"]).unwrap();
    let group = ["--group", "g", "--from-beginning", "--no-commit"];
    for _ in 0..2 {
        let (lines, _) = consume(&cluster, &[&group[..], &["--max-messages", "1"]].concat());
        assert_eq!(lines, ["a"]);
    }
    assert_eq!(stored(&cluster, 0), None);
}

#[test]
fn oversized_message_fails_or_is_skipped() {
    let cluster = cluster(1);
    for value in ["a", &"y".repeat(5_000), "b"] {
        cluster.produce("orders", 0, [value]).unwrap();
    }
    let group = ["--group", "g", "--from-beginning"];
    let small = ["--property", "fetch.message.max.bytes=1000"];
    let small = [&group[..], &small].concat();
    let (status, stdout, stderr) = run(&cluster, "consume", &small);
    assert_eq!((status, stdout.as_str()), (1, "a\n"), "{stderr}");
    assert_eq!(stderr.matches("at offset 1 ").count(), 1, "{stderr}");
    assert_eq!(stored(&cluster, 0), Some(1));
    let skip = ["--property", "on.bad.message=skip", "--max-messages", "1"];
    let (lines, stderr) = consume(&cluster, &[&small[..], &skip].concat());
    assert_eq!(lines, ["b"]);
    assert!(stderr.contains("at offset 1"), "{stderr}");
}

#[test]
fn perf_reads_all_or_the_requested_messages() {
    let cluster = cluster(2);
    fill(&cluster, 0, "l", 5_000);
    fill(&cluster, 1, "r", 5_000);
    let perf = |more: &[&str]| {
        // The default of one second can pass before the first message.
        let more = [more, &["--property", "consumer.timeout.ms=60000"]].concat();
        let (status, stdout, stderr) = run(&cluster, "perf", &more);
        assert_eq!(status, 0, "{stderr}");
        assert!(!stderr.contains("drain.timeout.ms"), "{stderr}");
        stdout.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let lines = perf(&["--json", "--streams", "2"]);
    let json: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
    assert_eq!((lines.len(), &json["messages"]), (1, &10_000.into()));
    for key in [
        "cpu_seconds",
        "cpu_seconds_consuming",
        #[cfg(target_os = "linux")]
        "peak_resident_bytes",
    ] {
        let is_positive = json[key].as_f64().is_some_and(|number| number > 0.0);
        assert!(is_positive, "{key}: {json}");
    }
    let lines = perf(&["--messages", "2500"]);
    let columns: Vec<&str> = lines[1].split(", ").collect();
    assert_eq!((lines.len(), columns.len(), columns[4]), (2, 6, "2500"));
    let lines = perf(&["--show-detailed-stats", "--hide-header", "--streams", "2"]);
    assert_eq!(lines.len(), 2, "one row for each stream: {lines:?}");
    let groups = cluster.shell().children("/consumers");
    assert_eq!(groups.unwrap(), [""; 0]);
}

#[test]
fn perf_does_not_move_the_offsets_of_a_group() {
    let cluster = cluster(1);
    fill(&cluster, 0, "l", 10);
    let more =
        "--json --group g --property consumer.timeout.ms=60000 --property auto.commit.enable=true";
    let (_, stdout, stderr) = run(&cluster, "perf", &Vec::from_iter(more.split(' ')));
    assert!(stdout.contains("\"messages\":10,"), "{stdout} {stderr}");
    assert_eq!(stored_offset(&cluster.shell(), "g", "orders", 0), None);
}

#[test]
fn perf_warns_of_a_timeout_before_the_end() {
    let cluster = cluster(1);
    fill(&cluster, 0, "l", 10);
    let more = "--property fetch.min.bytes=5000000 --property fetch.wait.max.ms=25000";
    let (status, _, stderr) = run(&cluster, "perf", &Vec::from_iter(more.split(' ')));
    assert_eq!(status, 0, "{stderr}");
    assert!(stderr.contains("raise consumer.timeout.ms"), "{stderr}");
}

#[test]
fn all_missing_topics_are_named() {
    let cluster = cluster(1);
    let zookeeper = cluster.connect_string();
    for command in [
        "consume --exit-at-end",
        "consume --partition 0",
        "consume --offset -1",
        "topics",
    ] {
        let line =
            format!("{command} --zookeeper {zookeeper} --topic a --topic orders --topic ordres");
        let (status, _, stderr) = kzc(&Vec::from_iter(line.split(' ')), "");
        let error = "kzc: no topic matches a\nno topic matches ordres; did you mean orders?\n";
        assert!(
            status == 1 && stderr.ends_with(error),
            "{command}: {stderr}"
        );
    }
}

#[test]
fn third_v_logs_each_fetch_enqueue_and_commit() {
    let cluster = cluster(1);
    fill(&cluster, 0, "m", 3);
    let log =
        |group, level| read_to_the_end(&cluster, &["--group", group, "--from-beginning", level]).1;
    let traced = log("g", "-vvv");
    for line in [
        "trace: g fetches orders/0 at 0 from broker 0\n",
        "trace: g enqueues orders/0 from 0 to 2, 84 bytes\n",
        "trace: g commits orders/0 at 3\n",
    ] {
        assert!(traced.contains(line), "no {line:?} in\n{traced}");
    }
    assert!(!log("h", "-vv").contains("trace"));
}
