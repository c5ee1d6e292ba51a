//! The same command lines for Kafka's console tools and for `kzc`.

use std::fs;

use crate::kit::kzc_command;
use crate::support::*;

/// A line for each form of a message in Kafka 0.8.
const KEYED: &str = "k=v\n=\n\u{e9}=a=b\tc\r\nwithout a key\n";

/// Runs one of Kafka's tools, and returns its standard output.
fn java(class_path: &str, class: &str, line: &str, input: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("input");
    fs::write(&file, input).unwrap();
    let command = JavaCommand::new("console-tool", class_path, class);
    let command = command.arguments(line.split_whitespace()).input(&file);
    command.run(folder.path(), 3 * LIMIT)
}

fn kzc(command: &str, line: &str, input: &str) -> String {
    let mut kzc = kzc_command();
    let kzc = kzc.arg(command).args(line.split_whitespace());
    let output = kzc.write_stdin(input).assert().success();
    String::from_utf8(output.get_output().stdout.clone()).unwrap()
}

fn properties(pairs: &str) -> String {
    let options = pairs
        .split_whitespace()
        .map(|it| format!(" --property {it}"));
    options.collect()
}

/// Lets a group read and commit two messages. Returns the options that read all of the offsets topic.
fn commit_to_kafka(address: &str) -> String {
    kzc("produce", &format!("{address} --topic t"), "a\nb\n");
    let job = format!("{address} --from-beginning --exit-at-end");
    let storage = properties("offsets.storage=kafka");
    kzc(
        "consume",
        &format!("{job} --topic t --group g {storage}"),
        "",
    );
    let topic = "--topic __consumer_offsets";
    let offsets = kzc(
        "consume",
        &format!("{address} {topic} --offset -99 --exit-at-end --print offset"),
        "",
    );
    let count = offsets.lines().count();
    format!("{address} {topic} --from-beginning --max-messages {count}")
}

mod on_0_8_2_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn kzc_prints_the_same_bytes() {
        let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
        cluster.create_topic("t", 1, 1);
        let reader = properties("parse.key=true key.separator== ignore.error=true");
        kzc(
            "produce",
            &format!("--broker-list {} --topic t {reader}", cluster.broker_list()),
            KEYED,
        );
        let tools = KafkaVersion::V0_8_2_2.class_path();
        let zookeeper = cluster.connect_string();
        for pairs in [
            "",
            "print.key=true",
            "print.key=True key.separator=\\t line.separator=;",
        ] {
            let line = format!(
                "--zookeeper {zookeeper} --topic t --from-beginning --max-messages 4 \
                 --formatter kafka.tools.DefaultMessageFormatter {}",
                properties(pairs)
            );
            let expected = java(&tools, "kafka.tools.ConsoleConsumer", &line, "");
            assert!(expected.contains("without a key"), "{expected}");
            assert_eq!(kzc("consume", &line, ""), expected, "{line}");
        }
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn kzc_prints_the_same_commits() {
        let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
        cluster.create_topic("t", 1, 1);
        let config = tempfile::NamedTempFile::new().unwrap();
        fs::write(&config, "exclude.internal.topics=false\n").unwrap();
        let line = format!(
            "{} --consumer.config {} --formatter kafka.server.OffsetManager$OffsetsMessageFormatter",
            commit_to_kafka(&format!("--zookeeper {}", cluster.connect_string())),
            config.path().display()
        );
        let tools = KafkaVersion::V0_8_2_2.class_path();
        let expected = java(&tools, "kafka.tools.ConsoleConsumer", &line, "");
        assert!(
            expected.contains("[g,t,0]::OffsetAndMetadata[2,"),
            "{expected}"
        );
        assert_eq!(kzc("consume", &line, ""), expected);
    }
}

mod on_4_4_0 {
    use super::*;

    const PRODUCER: &str = "org.apache.kafka.tools.ConsoleProducer";
    const CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

    fn tool(class: &str, line: &str, input: &str) -> String {
        let tools = Components::kafka("tools-4.4.0");
        java(
            &format!("{tools}:{}", Components::logger()),
            class,
            line,
            input,
        )
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn kzc_writes_and_prints_the_same_bytes() {
        let node = KRaftNode::start_with_partitions("4.4.0", 7);
        let server = format!("--bootstrap-server {}", node.address());
        let keys = (0..40).map(|n| format!("-\t{}=12345678\n", "k".repeat(n)));
        let input = format!("a:1,b:-,a:,c,\t-=-\n{KEYED}{}", String::from_iter(keys));
        let reader =
            "parse.key=true parse.headers=true key.separator== null.marker=- ignore.error=true";
        let reader = format!("{server} --compression-codec zstd {}", properties(reader));
        tool(PRODUCER, &format!("{reader} --topic java"), &input);
        kzc("produce", &format!("{reader} --topic kzc"), &input);
        // Timestamps differ, and messages without a key can be in any partition.
        let stored = |topic: &str| {
            let read = format!("{server} --topic {topic} --offset -99 --exit-at-end --print");
            let text = kzc(
                "consume",
                &format!("{read} key,partition,headers,value"),
                "",
            );
            let lines = text.lines().map(|line| match line.strip_prefix("null\t") {
                Some(rest) => rest[1..].to_owned(),
                None => line.to_owned(),
            });
            let mut lines = Vec::from_iter(lines);
            lines.sort();
            lines
        };
        assert_eq!(stored("kzc").len(), 45);
        assert_eq!(stored("kzc"), stored("java"));

        kzc(
            "produce",
            &format!("{reader} --topic one --partition 0"),
            &input,
        );
        let number = "value.deserializer=org.apache.kafka.common.serialization.DoubleDeserializer";
        for (offset, pairs) in [
            (0, ""),
            (
                0,
                "print.timestamp=true print.partition=true print.offset=true print.delivery=true print.headers=true print.key=true",
            ),
            (
                0,
                "print.headers=true print.key=true print.value=false key.separator=; line.separator=| headers.separator=+ null.literal=",
            ),
            (5, number),
        ] {
            let line = format!(
                "{server} --topic one --partition 0 --offset {offset} --max-messages 6 {}",
                properties(pairs)
            );
            // With its old name, the option makes Kafka print a warning on standard output.
            let line = line.replace("--property", "--formatter-property");
            let expected = tool(CONSUMER, &line, "");
            assert!(expected.len() > 6, "{expected}");
            assert_eq!(kzc("consume", &line, ""), expected, "{line}");
        }
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn kzc_prints_the_same_commits() {
        let node = KRaftNode::start_with_partitions("4.4.0", 1);
        let read = commit_to_kafka(&format!("--bootstrap-server {}", node.address()));
        let line =
            format!("{read} --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter");
        let printed = kzc("consume", &line, "");
        assert!(
            printed.contains(r#""offset":2,"#) && printed.contains("topicId"),
            "{printed}"
        );
        // In any other group, Kafka's tool could count its own membership before it has read the commits.
        let expected = tool(CONSUMER, &format!("{line} --group g"), "");
        assert_eq!(printed.replace('\n', ""), expected);
    }
}
