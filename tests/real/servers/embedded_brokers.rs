//! Kafka's tools on embedded brokers.

use std::collections::BTreeSet;

use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::*;
use crate::support::*;

const PER_CODEC: usize = 50;

pub(crate) fn kafka_tools_produce_and_consume_on_embedded_brokers(version: KafkaVersion) {
    let cluster = start(version);
    let written = produce(&cluster, version);
    for storage in ["zookeeper", "kafka"] {
        let group = format!("of-{storage}");
        let properties = [
            ("group.id", group.as_str()),
            ("auto.commit.interval.ms", "500"),
            ("zookeeper.session.timeout.ms", "4000"),
            ("offsets.storage", storage),
            ("dual.commit.enabled", "false"),
        ];
        let options = ConsoleConsumerOptions {
            properties: &properties,
            from_beginning: true,
            ..ConsoleConsumerOptions::default()
        };
        let zookeeper = cluster.connect_string();
        let mut consumer =
            ConsoleConsumer::start(version, &zookeeper, ["--topic", "orders"], &options);
        let lines = consumer.wait_for_lines(written.len(), LIMIT);
        assert_eq!(lines.iter().cloned().collect::<BTreeSet<_>>(), written);
        assert_eq!(lines.len(), written.len(), "a missing or repeated line");
        consumer.stop();

        let checked = ConsumerOffsetChecker::check(version, &zookeeper, &group, "orders");
        assert_eq!(checked.len(), 4);
        for line in checked {
            let partition = line.partition;
            let description = cluster.describe();
            let end = description.partition("orders", partition).unwrap().log_end;
            assert_eq!(line.offset, Some(end), "{storage}, partition {partition}");
            assert_eq!(line.log_size, Some(end), "{storage}, partition {partition}");
        }
    }
}

fn start(version: KafkaVersion) -> EmbeddedCluster {
    let cluster = quick_cluster()
        .brokers(2)
        .version(embedded_version(version));
    let cluster = cluster.topic("orders", 4, 2).offsets_topic(8, 2);
    cluster.start().unwrap()
}

/// Requests partitions with, without and of unknown offsets, and from version 2 on all and none.
pub(crate) fn embedded_brokers_send_the_same_offset_responses(version: KafkaVersion) {
    let real = RealCluster::start(version, 2);
    real.create_topic("orders", 4, 2);
    let embedded = start(version);
    let real_ones = (real.connect_string(), real.addresses());
    let embedded_ones = (embedded.connect_string(), embedded.addresses());
    for (zookeeper, _) in [&real_ones, &embedded_ones] {
        let connector = connect(config_in_kafka(zookeeper, "g"));
        connector.commit_offsets_for([(orders(0), 7)]).unwrap();
    }
    let highest = match version {
        KafkaVersion::V0_8_2_2 | KafkaVersion::V0_9_0_1 => 1,
        KafkaVersion::V0_10_2_2 => 2,
        _ => 3,
    };
    for fetch_version in 1..=highest {
        let [real, embedded] = [&real_ones, &embedded_ones]
            .map(|(_, addresses)| offset_responses(addresses, fetch_version));
        assert_eq!(real, embedded, "version {fetch_version}");
    }
}

/// Responses of each broker, sorted because the coordinator varies.
fn offset_responses(addresses: &[String], version: i16) -> BTreeSet<Vec<Vec<u8>>> {
    let of_partitions = [0, 1, 99].map(|number| WantedOffsets::Of("orders", number));
    let mut wanted = of_partitions.to_vec();
    if version >= 2 {
        wanted.extend([WantedOffsets::All, WantedOffsets::None]);
    }
    let responses = addresses.iter().map(|address| {
        let mut broker = BrokerConnection::open(address).unwrap();
        let responses = wanted
            .iter()
            .map(|wanted| broker.offset_fetch(version, "g", wanted).unwrap());
        responses.collect()
    });
    responses.collect()
}

/// Writes lines of every codec with Kafka's producer, and returns them.
fn produce(cluster: &EmbeddedCluster, version: KafkaVersion) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for codec in ["none", "gzip", "snappy", "lz4"] {
        let lines: Vec<String> = (0..PER_CODEC).map(|n| format!("{codec} {n}")).collect();
        let lines_of_it: Vec<&str> = lines.iter().map(String::as_str).collect();
        ConsoleProducer::produce(
            version,
            &cluster.broker_list(),
            "orders",
            codec,
            &lines_of_it,
        );
        all.extend(lines);
    }
    all
}
