//! Pasted command lines of `kafka-console-consumer` and `kafka-console-producer`.

use std::fs;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use super::kzc;

const CLASSES: &str = "org.apache.kafka.common.serialization";

fn run(line: &str, input: &str) -> (i32, String, String) {
    kzc(&Vec::from_iter(line.split_whitespace()), input)
}

/// Returns a cluster, and the start of a command for each direction.
fn cluster() -> (EmbeddedCluster, String, String) {
    let cluster = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
    let cluster = cluster.topic("t", 1, 1).start().unwrap();
    let broker = &cluster.bootstrap()[0];
    let produce = format!("produce --broker-list PLAINTEXT://{broker} --topic t --partition 0");
    let zookeeper = cluster.connect_string();
    let consume =
        format!("consume --zookeeper {zookeeper} --include t.* --from-beginning --exit-at-end");
    (cluster, produce, consume)
}

#[test]
fn kafkas_options_work_without_warnings() {
    let (_cluster, produce, consume) = cluster();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let line = format!(
        "{produce} --producer.config {} --reader-config {} --property parse.key=true \
         --reader-property key.separator== --property null.marker=- --producer-property acks=1 \
         --compression-codec --sync --new-producer --request-required-acks -1 --timeout 5 \
         --message-send-max-retries 3 --value-serializer kafka.serializer.StringEncoder \
         --line-reader kafka.tools.ConsoleProducer$LineMessageReader",
        file("producer", "linger.ms=5\ncompression.type=lz4\n"),
        file("reader", "parse.headers=true\nheaders.separator=;\n"),
    );
    let (_, _, stderr) = run(&line, "\u{feff}a:1;b:-\tk=v\r\n-\t-=-\r\n");
    assert_eq!(stderr, "Produced a total of 2 messages\n");
    let line = format!(
        "{consume} --consumer.config {} --formatter-config {} --property print.key=TRUE \
         --formatter kafka.tools.DefaultMessageFormatter --property fetch.min.bytes=1 \
         --formatter-property key.separator=, --property print.headers=true --property null.literal=~ \
         --consumer-property client.id=c --isolation-level read_committed --skip-message-on-error \
         --delete-consumer-offsets --new-consumer --key-deserializer {CLASSES}.StringDeserializer",
        file("consumer", "fetch.wait.max.ms=50\n"),
        file(
            "formatter",
            "print.offset=true\nline.separator=|\nheaders.separator=+\n"
        ),
    );
    let (_, stdout, stderr) = run(&line, "");
    assert_eq!(stdout, "Offset:0,a:1+b:~,k,v|Offset:1,NO_HEADERS,~,~|");
    assert_eq!(stderr, "Processed a total of 2 messages\n");
}

#[test]
fn ambiguous_input_causes_one_warning() {
    let (_cluster, produce, consume) = cluster();
    // UTF-16 without a byte order mark is sent as any other bytes.
    assert_eq!(run(&produce, "A\0\n\0B\0\n").0, 0);
    for (input, warning) in [
        ("a\rb\rc\r", "each carriage return ends a message"),
        ("d\re\n", "line 1 contains carriage returns"),
    ] {
        let (status, _, stderr) = run(&produce, input);
        assert_eq!((status, stderr.lines().count()), (0, 2), "{stderr}");
        assert!(stderr.contains(warning), "{stderr}");
    }
    // The key is not printed, so its class does not matter.
    let line = format!("{consume} --property key.deserializer=com.example.Avro --max-messages -1");
    assert_eq!(run(&line, "").1, "A\0\n\0B\0\na\nb\nc\nd\re\n");
}

#[test]
fn a_property_that_cannot_work_only_warns() {
    // The release v0_1_0_second ignores these keys.
    let (_cluster, produce, consume) = cluster();
    assert_eq!(run(&produce, "one\n").0, 0);
    for (property, replacement) in [
        ("value.deserializer=com.example.Avro", "--json"),
        ("print.epoch=true", "print.offset"),
    ] {
        let (status, stdout, stderr) = run(&format!("{consume} --property {property}"), "");
        assert_eq!((status, stdout.as_str()), (0, "one\n"), "{stderr}");
        assert!(stderr.contains(replacement), "{stderr}");
    }
}

#[test]
fn an_option_without_effect_warns_and_changes_no_message() {
    let (_cluster, produce, consume) = cluster();
    let (status, _, stderr) = run(&format!("{produce} --property key.separator=:"), "k:v\n");
    assert_eq!(status, 0, "{stderr}");
    assert!(stderr.contains("without parse.key=true"), "{stderr}");
    for (options, printed, warnings) in [
        ("--enable-systest-events", "k:v\n", 1),
        ("--print offset --property print.key=true", "0\n", 1),
        (
            "--print key,offset --property key.separator=,",
            "null,0\n",
            0,
        ),
        (
            "--property print.delivery=true",
            "Delivery:NOT_PRESENT\tk:v\n",
            0,
        ),
    ] {
        let (status, stdout, stderr) = run(&format!("{consume} {options}"), "");
        let found = (status, &*stdout, stderr.matches("has no effect").count());
        assert_eq!(found, (0, printed, warnings), "{options}: {stderr}");
    }
}

#[test]
fn an_invalid_property_of_the_producer_sends_nothing() {
    let (cluster, _, consume) = cluster();
    let produce = format!("produce --broker {} --topic t", cluster.bootstrap()[0]);
    let headers = "--property parse.headers=true --property headers.separator";
    for (options, part) in [
        ("--json --property parse.key=true", "used with --json"),
        (&format!("{headers}=|"), "regular expression"),
        (&format!("{headers}=("), "regular expression"),
        (&format!("{headers}="), "is empty"),
        (
            "--property ssl.key.password=a",
            "visible in the process list",
        ),
        (
            "--property parse.key=true,key.separator=:",
            "write parse.key=true or",
        ),
        ("--property parse.headers=1", "write parse.headers=true or"),
        (
            "--key-separator : --property ignore.error=on",
            "write ignore.error=true or",
        ),
        ("--producer-property retries=-1", "invalid value `-1`"),
        ("--producer-property compression.type=zip", "value `zip`"),
        (
            "--producer-property partitioner.ignore.keys=TRUE",
            "not supported",
        ),
    ] {
        let (status, _, stderr) = run(&format!("{produce} {options}"), "a:1\tv\n");
        assert!(status == 2 && stderr.contains(part), "{options}: {stderr}");
    }
    assert_eq!(run(&consume, "").1, "");
}

#[test]
fn an_unclear_switch_fails_before_the_group_commits() {
    let (_cluster, produce, consume) = cluster();
    assert_eq!(run(&produce, "one\n").0, 0);
    let with = |property| run(&format!("{consume} --group g --property {property}"), "");
    for property in ["print.value=yes", "print.value=", "print.key=1"] {
        let (status, _, stderr) = with(property);
        assert!(
            status == 2 && stderr.contains("=true or"),
            "{property}: {stderr}"
        );
    }
    assert_eq!(with("print.value=true").1, "one\n");
}

#[test]
fn a_switch_without_effect_can_have_any_value() {
    let (_cluster, produce, consume) = cluster();
    for options in [
        "--property ignore.error=yes",
        "--key-separator : --property parse.key=yes",
    ] {
        let (status, _, stderr) = run(&format!("{produce} {options}"), "k:v\n");
        assert_eq!(status, 0, "{options}: {stderr}");
    }
    for options in [
        "--json --property print.value=true,print.key=true",
        "--print value --property print.value=yes",
        "--property print.epoch=yes",
    ] {
        let (status, stdout, stderr) = run(&format!("{consume} {options}"), "");
        assert_eq!(
            (status, stdout.lines().count()),
            (0, 2),
            "{options}: {stderr}"
        );
    }
}

#[test]
fn a_bare_print_key_is_false_with_a_warning() {
    let (_cluster, produce, consume) = cluster();
    assert_eq!(run(&produce, "one\n").0, 0);
    for option in ["--property", "--formatter-property"] {
        for (value, printed, warnings) in [
            ("", "one\n", 1),
            ("=false", "one\n", 0),
            ("=true", "Partition:0\tone\n", 0),
        ] {
            println!("value {value:?}");
            let line = format!("{consume} {option} print.partition{value}");
            let (status, stdout, stderr) = run(&line, "");
            assert_eq!((status, stdout.as_str()), (0, printed), "{line}: {stderr}");
            let count = stderr.matches("write print.partition=true").count();
            assert_eq!(count, warnings, "{line}: {stderr}");
        }
    }
}

#[test]
fn other_bare_keys_are_refused() {
    for line in [
        "consume --property print.value",
        "consume --formatter-property print.value",
        "consume --property key.separator",
        "consume --consumer-property print.key",
        "perf --property print.key",
        "produce --property parse.key",
    ] {
        let (status, _, stderr) = run(&format!("{line} --topic t"), "");
        assert_eq!(status, 2, "{line}: {stderr}");
        assert!(stderr.contains("`=` is missing"), "{line}: {stderr}");
    }
}

#[test]
fn offsets_of_simple_consumer_shell_have_translations() {
    let (cluster, produce, _) = cluster();
    assert_eq!(run(&produce, "a\nb\nc\n").0, 0);
    let broker = &cluster.bootstrap()[0];
    let consume = format!("consume --broker-list {broker} --topic t --partition 0 --exit-at-end");
    for (offset, printed) in [("earliest", "a\nb\nc\n"), ("latest", ""), ("-2", "b\nc\n")] {
        let (status, stdout, stderr) = run(&format!("{consume} --offset {offset}"), "");
        assert_eq!(
            (status, stdout.as_str()),
            (0, printed),
            "{offset}: {stderr}"
        );
    }
}

#[test]
fn a_message_that_is_too_large_names_its_line() {
    let (_cluster, produce, _) = cluster();
    let (status, _, stderr) = run(&produce, &format!("a\n{}\n", "x".repeat(2 << 20)));
    assert!(status == 1 && stderr.contains("line 2: "), "{stderr}");
}

#[test]
fn a_number_of_the_wrong_size_stops_or_is_skipped() {
    let (_cluster, produce, consume) = cluster();
    assert_eq!(run(&produce, "\0\x01\nabc\n\0\x02\n").0, 0);
    let line = format!("{consume} --value-deserializer {CLASSES}.ShortDeserializer");
    for (more, status, printed) in [("", 1, "1\n"), ("--skip-message-on-error", 0, "1\n2\n")] {
        println!("more {more:?}");
        let result = run(&format!("{line} {more}"), "");
        assert_eq!((result.0, result.1.as_str()), (status, printed));
        assert!(result.2.contains("offset 1 of t/0"), "{}", result.2);
    }
}

#[test]
fn an_unusable_option_names_its_replacement() {
    for (line, replacement) in [
        (
            "consume --formatter com.example.DefaultMessageFormatter",
            "--print or --json",
        ),
        (
            "consume --formatter kafka.coordinator.GroupMetadataManager$GroupMetadataMessageFormatter",
            "kzc groups describe",
        ),
        (
            "consume --formatter com.example.OffsetsMessageFormatter",
            "--print or --json",
        ),
        (
            "consume --formatter kafka.server.OffsetManager",
            "use single quotes",
        ),
        (
            "consume --formatter kafka.coordinator.group.GroupMetadataManager",
            "use single quotes",
        ),
        ("consume --value-deserializer com.example.Avro", "--json"),
        ("consume -b h:1 -e", "-e, use --exit-at-end"),
        ("-C -o beginning", "-C, use kzc consume"),
        ("produce -tname", "-t, use --topic"),
        ("produce -Z", r#"-Z, use --json with "value":null"#),
        (
            "consume --group g --delete-consumer-offsets",
            "kzc groups delete g",
        ),
        ("produce --line-reader com.example.Reader", "--json"),
        ("produce --key-serializer com.example.Avro", "--json"),
        (
            "produce --producer-property partitioner.class=com.example.P",
            "--partitioner",
        ),
    ] {
        let (status, _, stderr) = run(&format!("{line} --topic t --zookeeper localhost:1"), "");
        assert!(
            status == 2 && stderr.contains(replacement),
            "{line}: {stderr}"
        );
    }
}

#[test]
fn short_help_omits_kafkas_options() {
    for command in ["consume", "produce"] {
        let (_, help, _) = kzc(&[command, "-h"], "");
        for option in [
            ".config",
            "--formatter",
            "--include",
            "--broker-list",
            "--sync",
            "-codec",
        ] {
            assert!(!help.contains(option), "{option} in {help}");
        }
        let (status, version, _) = kzc(&[command, "--version"], "");
        assert!(status == 0 && version.contains(env!("CARGO_PKG_VERSION")));
    }
}

#[test]
fn a_flag_may_be_repeated_but_not_with_another_value() {
    let (_cluster, produce, consume) = cluster();
    assert_eq!(run(&format!("{produce} --sync --sync"), "a\nb\n").0, 0);
    let twice = "--from-beginning --skip-message-on-error --skip-message-on-error";
    let (status, stdout, stderr) = run(&format!("{consume} {twice}"), "");
    assert_eq!((status, &*stdout), (0, "a\nb\n"), "{stderr}");
    for values in ["--max-messages 1 --max-messages 2", "--group a --group b"] {
        assert_eq!(run(&format!("{consume} {values}"), "").0, 2, "{values}");
    }
}

#[test]
fn brokers_before_2_4_are_read_without_a_group() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        let cluster = EmbeddedCluster::builder().version(version).topic("t", 2, 1);
        let cluster = cluster.start().unwrap();
        cluster.produce("t", 1, ["a", "b"]).unwrap();
        let consume = format!("consume --bootstrap-server {}", cluster.bootstrap()[0]);
        for (more, expected) in [
            ("--topic t --from-beginning --max-messages 2", "a\nb\n"),
            ("--include t.* --from-beginning --max-messages 2", "a\nb\n"),
            ("--topic t --exit-at-end", "a\nb\n"),
            ("--topic t --timeout-ms 100", ""),
        ] {
            let (status, stdout, stderr) = run(&format!("{consume} {more}"), "");
            assert_eq!((status, &*stdout), (0, expected), "{more}: {stderr}");
            assert!(!stderr.contains("warning"), "{more}: {stderr}");
        }
        let (status, _, stderr) = run(&format!("{consume} --topic t --group g"), "");
        assert!(status != 0 && stderr.contains("2.4"), "{stderr}");
    }
}
