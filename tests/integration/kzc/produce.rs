//! What `kzc produce` writes, and how it reports failures.

use std::io::Write;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{Api, BrokerVersion, EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::protocol::ErrorCode;
use rustix::process::Signal;

use super::running::{Running, cluster, consume, produce, run};
use crate::support::{LIMIT, free_port, wait_until};

fn broker(cluster: &EmbeddedCluster) -> String {
    cluster.bootstrap()[0].to_string()
}

#[test]
fn distributes_lines_without_keys_over_partitions() {
    let cluster = cluster(3);
    let to = ["--broker", &broker(&cluster)];
    let (status, stderr) = produce(to, "orders", &[], "one\ntwo\r\n\nfour\n");
    assert_eq!(status, 0, "{stderr}");
    let print = ["--print", "partition,key,value"];
    let all = [&["--from-beginning", "--exit-at-end"], &print[..]].concat();
    let expected = ["0\tnull\tfour", "0\tnull\tone", "1\tnull\ttwo", "2\tnull\t"];
    assert_eq!(consume(&cluster, &all).0, expected);
}

fn cluster_of(version: BrokerVersion, partitions: i32) -> EmbeddedCluster {
    let cluster = EmbeddedCluster::builder().version(version);
    cluster.topic("orders", partitions, 1).start().unwrap()
}

#[test]
fn options_select_the_partition_of_a_key() {
    let cluster = cluster_of(BrokerVersion::V0_10_2, 7);
    let to = ["--broker", &broker(&cluster)];
    for (more, value) in [
        (&["--partitioner", "hash-code"][..], "hash-code"),
        (&["--partitioner", "murmur2"], "murmur2"),
        (&["--partitioner", "crc32"], "crc32"),
        (&["--partition", "6"], "fixed"),
    ] {
        let more = [more, &["--key-separator", ":"]].concat();
        let (status, stderr) = produce(to, "orders", &more, &format!("foobar:{value}"));
        assert_eq!(status, 0, "{stderr}");
    }
    let all = [
        "--from-beginning",
        "--exit-at-end",
        "--print",
        "value,partition",
    ];
    let expected = ["crc32\t6", "fixed\t6", "hash-code\t2", "murmur2\t0"];
    assert_eq!(consume(&cluster, &all).0, expected);
    let (status, stderr) = produce(to, "orders", &["--partition", "7"], "x");
    assert!(
        status == 2 && stderr.contains("orders/7 does not exist"),
        "{stderr}"
    );
}

#[test]
fn json_copies_all_parts_of_a_message() {
    let cluster = cluster_of(BrokerVersion::V2_3, 1);
    let lines = [
        r#"{"topic":"orders","partition":0,"offset":0,"timestamp":9,"timestamp_type":"CreateTime","headers":[{"name":"a","value":null},{"name":"a","value_base64":"/w=="}],"key_base64":"/gA=","value":"1\n\"2\""}"#,
        r#"{"topic":"orders","partition":0,"offset":1,"timestamp":7,"timestamp_type":"CreateTime","key":"","value":null}"#,
    ];
    let to = ["--broker", &broker(&cluster)];
    let (status, stderr) = produce(to, "orders", &["--json"], &lines.join("\r\n\n"));
    assert_eq!(status, 0, "{stderr}");
    let all = ["--from-beginning", "--exit-at-end", "--json"];
    assert_eq!(consume(&cluster, &all).0, lines);
}

#[test]
#[cfg_attr(not(feature = "real-brokers"), ignore = "needs jq")]
fn the_advised_jq_converts_the_json_of_other_tools() {
    let kaf = |time: &str| {
        format!(r#"{{"key":"","offset":7,"partition":0,"payload":{{"a":1}},"timestamp":"{time}"}}"#)
    };
    let (value, millis) = (r#""{\"a\":1}""#, 1_751_425_445_000_i64);
    let object = format!("{{\n  \"value\": {value},\n  \"timestamp\": {millis}\n}}");
    let kcat = format!(
        r#"{{"topic":"t","partition":0,"offset":7,"ts":{millis},"key":null,"payload":{value}}}"#
    );
    for (input, timestamp) in [
        (object.clone(), millis),
        (format!("[{object}]"), millis),
        (kcat, millis),
        (kaf("2025-07-02T03:04:05Z"), millis),
        (kaf("2025-07-02T08:34:05.12+05:30"), millis + 120),
        (kaf("2025-07-01T23:04:05.007-04:00"), millis + 7),
    ] {
        println!("{input}");
        let cluster = cluster_of(BrokerVersion::V2_3, 1);
        let to = ["--broker", &broker(&cluster)];
        let (status, stderr) = produce(to, "orders", &["--json"], &input);
        assert_eq!(status, 1, "{stderr}");
        // Only kaf prints a payload as a tree, whose numbers jq reads as doubles.
        let is_tree = input.contains(r#""payload":{"#);
        assert_eq!(stderr.contains("round long numbers"), is_tree, "{stderr}");
        let mut quoted = stderr.split('`');
        let command = quoted.find(|it| it.contains("jq -c")).expect(&stderr);
        let mut shell = assert_cmd::Command::new("sh");
        // In summer time, jq 1.6 reads a date wrongly by an hour.
        shell.env("TZ", "CET-1CEST,M3.5.0,M10.5.0/3");
        let converted = shell.args(["-c", command]).write_stdin(input).unwrap();
        let converted = String::from_utf8(converted.stdout).unwrap();
        let (status, stderr) = produce(to, "orders", &["--json"], &converted);
        assert_eq!(status, 0, "{stderr}");
        let all = ["--from-beginning", "--exit-at-end", "--json"];
        let end = format!(
            r#""timestamp":{timestamp},"timestamp_type":"CreateTime","key":null,"value":{value}}}"#
        );
        let lines = consume(&cluster, &all).0;
        assert!(lines.len() == 1 && lines[0].ends_with(&end), "{lines:?}");
    }
}

#[test]
fn reports_what_an_old_broker_cannot_store() {
    let cluster = cluster_of(BrokerVersion::V0_9_0, 1);
    let to = ["--broker", &broker(&cluster)];
    for (codec, line, expected, part) in [
        (
            "none",
            r#"{"timestamp":7,"key":"k","value":""}"#,
            0,
            "cannot store timestamps",
        ),
        (
            "none",
            r#"{"headers":[{"name":"a"}],"value":""}"#,
            1,
            "cannot store its headers",
        ),
        #[cfg(feature = "zstd")]
        ("zstd", r#"{"value":""}"#, 1, "do not support zstd"),
    ] {
        println!("codec {codec:?}, line {line:?}");
        let (status, stderr) = produce(to, "orders", &["--json", "--compression", codec], line);
        assert!(status == expected && stderr.contains(part), "{stderr}");
        assert!(!stderr.contains("--partitioner"), "{stderr}");
    }
}

#[test]
fn produce_finds_the_new_leader() {
    let cluster = EmbeddedCluster::builder()
        .brokers(2)
        .broker_session_timeout(Duration::from_secs(1))
        .topic("orders", 2, 2)
        .start()
        .unwrap();
    cluster.kill(1).unwrap();
    // The other broker reports the dead leader until its session expires.
    let to = ["--broker", &broker(&cluster)];
    let (status, stderr) = produce(to, "orders", &[], "1\n2\n3\n4\n");
    assert_eq!(status, 0, "{stderr}");
    let all = ["--from-beginning", "--max-messages", "4"];
    assert_eq!(consume(&cluster, &all).0, ["1", "2", "3", "4"]);
}

#[test]
fn batches_without_keys_avoid_a_leaderless_partition() {
    let cluster = EmbeddedCluster::builder().brokers(2).start().unwrap();
    cluster
        .create_assigned_topic("orders", &[vec![0], vec![1], vec![0]])
        .unwrap();
    cluster.stop(1).unwrap();
    let to = ["--broker", &broker(&cluster)];
    let once = ["--message-send-max-retries", "0"];
    // These 5 MB need at least three batches, each of which is prepared while the previous one is sent.
    let lines = format!("{}\n", "x".repeat(1_000)).repeat(5_000);
    let (status, stderr) = produce(to, "orders", &once, &lines);
    assert_eq!(status, 0, "{stderr}");
    for (more, line) in [
        (["--partition", "1"], "a"),
        (["--key-separator", ":"], "1:a"),
        (
            ["--json", "--keep-partitions"],
            r#"{"partition":1,"value":"a"}"#,
        ),
    ] {
        let (status, stderr) = produce(to, "orders", &[once, more].concat(), line);
        assert!(
            status == 1 && stderr.contains("orders/1 has no leader"),
            "{stderr}"
        );
    }
    assert_eq!(log_ends(&cluster, 3), [2_500, 0, 2_500]);
}

#[test]
fn produce_over_a_quota_writes_each_line_once() {
    // The first line fills a batch, so the second one waits for the throttle time.
    let cluster = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.set_quota(0, NonZeroU32::new(2_000_000)).unwrap();
    let input = "x".repeat(995_000) + "\nlast\n";
    let (status, stderr) = produce(["--broker", &broker(&cluster)], "orders", &[], &input);
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(stderr.matches("raise its quota").count(), 1, "{stderr}");
    assert!(!stderr.contains("retrying"), "{stderr}");
    cluster.set_quota(0, None).unwrap();
    let all = ["--from-beginning", "--exit-at-end", "--print", "offset"];
    assert_eq!(consume(&cluster, &all).0, ["0", "1"]);
}

#[test]
fn a_signal_during_a_quota_wait_reports_the_unsent_line() {
    // The first line fills a batch, and its throttle time outlasts the test.
    let cluster = cluster_of(BrokerVersion::V2_3, 1);
    cluster.set_quota(0, NonZeroU32::new(1_000)).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "x".repeat(995_000) + "\nlast\n").unwrap();
    let words = [
        "produce",
        "--topic",
        "orders",
        "--broker",
        &broker(&cluster),
    ];
    let mut running = Running::start_with_input(&["env"], &words, file.reopen().unwrap().into());
    wait_until(LIMIT, "the first line", || log_ends(&cluster, 1) == [1]);
    let (status, stderr) = (running.signal(Signal::TERM), running.stderr());
    let error = "1 message not appended: interrupted during the wait for a quota";
    assert!(status == 1 && stderr.contains(error), "{stderr}");
    assert!(stderr.contains("total of 1 messages"), "{stderr}");
    assert_eq!(log_ends(&cluster, 1), [1]);
}

#[test]
fn a_lasting_error_of_the_topic_fails_before_the_input() {
    let cluster = cluster(1);
    for _ in 0..10 {
        let invalid = ResponseFault::Error(ErrorCode::InvalidTopic);
        cluster.spoil_response(0, Api::Metadata, invalid).unwrap();
    }
    let (status, stderr) = produce(["--broker", &broker(&cluster)], "orders", &[], "a\n");
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("topic orders: InvalidTopic"), "{stderr}");
    assert_eq!(log_ends(&cluster, 1), [0]);
}

#[test]
fn kzc_uses_the_broker_address_map() {
    let cluster = EmbeddedCluster::builder().advertised_host_name("kafka.invalid");
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    let reachable = &cluster.bootstrap()[0];
    let map = format!("kafka.invalid:{}={reachable}", reachable.port);
    let to = ["--zookeeper", &cluster.connect_string()];
    let (status, stderr) = produce(to, "orders", &["--broker-address-map", &map], "a\nb\n");
    assert_eq!(status, 0, "{stderr}");
    let more = ["--from-beginning", "--max-messages", "2", "--property"];
    let property = format!("broker.address.map={map}");
    let (lines, _) = consume(&cluster, &[&more[..], &[&property]].concat());
    assert_eq!(lines, ["a", "b"]);
    let property = "broker.address.map=kafka.invalid";
    let (status, _, stderr) = run(&cluster, "consume", &[&more[..], &[property]].concat());
    assert_eq!(status, 2, "{stderr}");
    assert!(stderr.contains("`kafka.invalid` is not"), "{stderr}");
}

#[test]
fn produce_names_a_missing_topic_or_broker() {
    let cluster = EmbeddedCluster::builder().start().unwrap();
    let began = Instant::now();
    let closed = format!("127.0.0.1:{}", free_port());
    let zookeeper = cluster.connect_string();
    let chroot = format!("{zookeeper}/nowhere");
    let missing = [
        "topic nowhere does not exist",
        "`kzc dev-cluster --topic nowhere:1`",
        "auto.create.topics.enable",
    ];
    let check = |to: [&str; 2], parts: &[&str]| {
        let (status, stderr) = produce(to, "nowhere", &[], "x\n");
        assert_eq!(status, 1, "{stderr}");
        for part in parts {
            assert!(stderr.contains(part), "no {part:?} in {stderr}");
        }
    };
    check(["--broker", &broker(&cluster)], &missing);
    check(["--broker", &closed], &[&closed]);
    check(["--zookeeper", &chroot], &["/nowhere"]);
    cluster.stop(0).unwrap();
    check(["--zookeeper", &zookeeper], &["no usable broker"]);
    assert!(began.elapsed() < Duration::from_secs(30));
}

#[test]
fn rejected_line_reports_the_number_produced() {
    let cluster = EmbeddedCluster::builder().message_max_bytes(1000);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    let to = ["--broker", &broker(&cluster)];
    let large = "x".repeat(2000);
    for (more, input, parts) in [
        (
            &["--key-separator", ":"][..],
            "a:1\nb2\nc:3\n",
            ["Produced a total of 1 messages", "line 2: "],
        ),
        (
            &[],
            &large,
            [
                "Produced a total of 0 messages",
                "orders/0: MessageTooLarge (code 10); raise max.message.bytes of the topic (before Kafka 0.10.1, \
                 first replica.fetch.max.bytes of the brokers), or make the message smaller with --compression",
            ],
        ),
    ] {
        println!("more {more:?}, input {input:?}");
        let (status, stderr) = produce(to, "orders", more, input);
        assert_eq!(status, 1);
        for part in parts {
            assert!(stderr.contains(part), "{stderr}");
        }
    }
    assert_eq!(
        produce(to, "orders", &["--compression", "gzip"], &large).0,
        0
    );
}

#[test]
fn a_refused_message_without_key_is_not_retried() {
    // Brokers up to 2.3 respond with the first code, later ones with the second.
    let cluster = cluster(1);
    for code in [ErrorCode::CorruptMessage, ErrorCode::InvalidRecord] {
        let fault = ResponseFault::Error(code);
        cluster.spoil_response(0, Api::Produce, fault).unwrap();
        let (status, stderr) = produce(["--broker", &broker(&cluster)], "orders", &[], "a\nb\n");
        let advice = "needs a key in every message: pass --key-separator";
        assert!(status == 1 && stderr.contains(advice), "{stderr}");
    }
    assert_eq!(log_ends(&cluster, 1), [0]);
}

#[test]
fn produce_splits_a_batch_larger_than_a_segment() {
    let cluster = EmbeddedCluster::builder().log_segment_bytes(20_000);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    let lines: Vec<String> = (0..1_000).map(|n| format!("{n:0100}")).collect();
    let to = ["--zookeeper", &cluster.connect_string()];
    let (status, stderr) = produce(to, "orders", &[], &lines.join("\n"));
    assert_eq!(status, 0, "{stderr}");
    let (read, stderr) = consume(&cluster, &["--from-beginning", "--exit-at-end"]);
    assert!(read == lines, "{stderr}");
}

/// Returns lines of 100 bytes that contain these numbers.
fn numbered(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("{number:099}\n")).collect()
}

fn log_ends(cluster: &EmbeddedCluster, partitions: i32) -> Vec<i64> {
    let description = cluster.describe();
    let end = |number| description.partition("orders", number).unwrap().log_end;
    (0..partitions).map(end).collect()
}

/// Starts two brokers, each of which leads the partition with its number.
fn two_leaders() -> EmbeddedCluster {
    let cluster = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
    let cluster = cluster
        .brokers(2)
        .message_max_bytes(50_000)
        .start()
        .unwrap();
    let replicas = [vec![0, 1], vec![1, 0]];
    cluster.create_assigned_topic("orders", &replicas).unwrap();
    cluster
}

#[test]
fn lines_stay_in_order_over_retries_and_leader_changes() {
    let cluster = two_leaders();
    let mut running = Running::on(&cluster, "produce", &[]);
    let mut input = running.child().stdin.take().unwrap();
    input.write_all(numbered(0..5_000).as_bytes()).unwrap();
    wait_until(LIMIT, "the lines", || log_ends(&cluster, 2) == [2_500; 2]);
    // This line shows that partition 1 has no request in flight, which a move could duplicate.
    input.write_all(numbered(5_000..5_001).as_bytes()).unwrap();
    wait_until(LIMIT, "a line", || log_ends(&cluster, 2) == [2_501, 2_500]);
    let refusal = ResponseFault::Error(ErrorCode::NotEnoughReplicas);
    cluster.spoil_response(0, Api::Produce, refusal).unwrap();
    cluster.move_leader("orders", 1, 0).unwrap();
    input.write_all(numbered(5_001..20_000).as_bytes()).unwrap();
    drop(input);
    let (status, stderr) = (running.end(), running.stderr());
    assert!(status == 0 && stderr.contains("retrying"), "{stderr}");
    assert!(stderr.ends_with("total of 20000 messages\n"), "{stderr}");
    assert_eq!(log_ends(&cluster, 2), [10_000; 2]);

    let all = [
        "--from-beginning",
        "--exit-at-end",
        "--print",
        "partition,value",
    ];
    let (_, stdout, _) = run(&cluster, "consume", &all);
    let of = |prefix| Vec::from_iter(stdout.lines().filter_map(|it| it.strip_prefix(prefix)));
    let partitions = [of("0\t"), of("1\t")];
    assert!(partitions.iter().all(|lines| lines.is_sorted()));
    let mut lines = partitions.concat();
    lines.sort_unstable();
    assert!(lines.into_iter().eq(numbered(0..20_000).lines()));
}

#[test]
fn sends_to_all_leaders_before_the_first_response() {
    let cluster = two_leaders();
    let replicate = |is_on| (0..2).try_for_each(|id| cluster.set_replicating(id, is_on));
    replicate(false).unwrap();
    let mut running = Running::on(&cluster, "produce", &[]);
    let mut input = running.child().stdin.take().unwrap();
    input.write_all(b"a\nb\n").unwrap();
    wait_until(LIMIT, "both lines", || log_ends(&cluster, 2) == [1, 1]);
    replicate(true).unwrap();
    drop(input);
    let (status, stderr) = (running.end(), running.stderr());
    assert!(status == 0 && !stderr.contains("retrying"), "{stderr}");
}

#[test]
fn warns_when_a_lost_response_repeats_a_line() {
    let cluster = cluster(1);
    let lost = ResponseFault::NoResponse;
    cluster.spoil_response(0, Api::Produce, lost).unwrap();
    let (status, stderr) = produce(["--broker", &broker(&cluster)], "orders", &[], "a\n");
    assert!(status == 0 && stderr.contains("retrying"), "{stderr}");
    assert!(stderr.ends_with("total of 1 messages\n"), "{stderr}");
    assert_eq!(log_ends(&cluster, 1), [2]);
}

#[test]
fn finds_the_line_that_makes_a_batch_too_large() {
    let cluster = two_leaders();
    let input = numbered(0..3_000) + &"x".repeat(60_000) + "\n" + &numbered(0..3_000);
    let to = ["--broker", &broker(&cluster)];
    let (status, stderr) = produce(to, "orders", &["--partition", "1"], &input);
    assert!(status == 1 && stderr.contains("line 3001: "), "{stderr}");
    assert!(stderr.contains("total of 3000 messages"), "{stderr}");
    assert_eq!(log_ends(&cluster, 2), [0, 3_000]);
}

#[test]
fn a_later_byte_order_mark_causes_one_warning() {
    let cluster = cluster(1);
    let to = ["--broker", &broker(&cluster)];
    let input = "\u{feff}a:1\nb:2\n\u{feff}a:3\n\u{feff}a:4\n";
    let (status, stderr) = produce(to, "orders", &["--key-separator", ":"], input);
    let warnings = stderr.matches("byte order mark").count();
    assert_eq!((status, warnings), (0, 1), "{stderr}");
    assert!(stderr.contains("line 3 starts with"), "{stderr}");
}
