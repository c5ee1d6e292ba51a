//! Messages of Kafka's producers, and stored offsets as shown by Kafka's tools.

use crate::kit::*;
use crate::support::*;

/// Writes the message format of the version, with each codec that all versions know.
pub(crate) fn delivers_messages_of_the_matching_producer(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("words", 2, 1);
    let mut expected = Vec::new();
    for compression in ["none", "gzip", "snappy", "lz4"] {
        let lines: Vec<String> = (0..50).map(|n| format!("{compression}-{n}")).collect();
        let words: Vec<&str> = lines.iter().map(String::as_str).collect();
        let brokers = cluster.broker_list();
        ConsoleProducer::produce(version, &brokers, "words", compression, &words);
        expected.extend(lines);
    }
    expected.sort();
    let (connector, reader) =
        join_reading(zookeeper_config(&cluster.connect_string(), "g"), &["words"]);
    wait_until(LIMIT, "all words", || {
        reader.all_values().len() >= expected.len()
    });
    let mut words = reader.leave(&connector);
    words.sort();
    assert_eq!(words, expected);
}

pub(crate) fn kafkas_tool_reads_our_offsets(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 2, 1);
    produce_to(&cluster, "orders", 0, 0..10);
    let connector = connect(zookeeper_config(&cluster.connect_string(), "g").consumer_id("ours"));
    let mut stream = only_stream(&connector, "orders");
    for offset in 0..7 {
        let message = stream.next().unwrap().unwrap();
        assert_eq!(message.offset(), offset);
    }
    stream.commit().unwrap();
    // The tool of 0.8.2.2 works with all brokers.
    let check = ConsumerOffsetChecker::check(
        KafkaVersion::V0_8_2_2,
        &cluster.connect_string(),
        "g",
        "orders",
    );
    let owner = Some(String::from("g_ours-0"));
    let seen: Vec<_> = check
        .iter()
        .map(|line| (line.partition, line.offset, line.log_size, &line.owner))
        .collect();
    assert_eq!(
        seen,
        [
            (0, Some(7), Some(10), &owner),
            (1, Some(0), Some(0), &owner)
        ]
    );
    shut_down(&connector);
}
