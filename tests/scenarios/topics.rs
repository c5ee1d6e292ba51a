//! Topics, partitions and brokers that appear and disappear.

use std::time::Instant;

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::{ConnectorState, Event};
use kafka_zk_consumer::{TopicFilter, TopicPartition};

use crate::kit::*;
use crate::support::*;

/// Makes brokers create any topic named in a metadata request.
pub(crate) const AUTO_CREATE: &[(&str, &str)] = &[("auto.create.topics.enable", "true")];

pub(crate) fn consumes_topics_and_partitions_created_later(version: impl Version) {
    // KAFKA-1030: added partitions were not noticed.
    let cluster = version.start_with(1, AUTO_CREATE);
    cluster.create_topic("now", 1, 1);
    produce_to(&cluster, "now", 0, 0..10);
    let (connector, reader) = join_reading(
        zookeeper_config(&cluster.connect_string(), "g"),
        &["now", "later", "never"],
    );
    let events = connector.events();
    for topic in ["later", "never"] {
        find_event(&events, "a reported missing topic", |event| {
            matches!(event, Event::NoPartitions { topic: name, .. } if name == topic).then_some(())
        });
    }
    reader.wait_for_numbers("now", 0, 0..10);

    cluster.create_topic("later", 1, 1);
    produce_to(&cluster, "later", 0, 0..10);
    reader.wait_for_numbers("later", 0, 0..10);

    cluster.add_partitions("later", 3, 1);
    for partition in 1..3 {
        produce_to(&cluster, "later", partition, 0..10);
        reader.wait_for_numbers("later", partition, 0..10);
    }
    produce_to(&cluster, "now", 0, 10..20);
    reader.wait_for_numbers("now", 0, 0..20);

    let shell = cluster.shell();
    assert_eq!(
        shell.children("/brokers/topics").unwrap(),
        ["later", "now"],
        "a metadata request created a topic"
    );
    reader.leave(&connector);
}

pub(crate) fn next_job_reads_an_added_partition_from_its_start(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, 1, 1);
    produce_to(&cluster, TOPIC, 0, 0..3);
    let config = zookeeper_config(&cluster.connect_string(), GROUP)
        .zookeeper_session_timeout(STEADY)
        .auto_offset_reset(AutoOffsetReset::Largest);
    assert_eq!(run_job_on(config.clone(), TOPIC).0, [""; 0]);
    cluster.add_partitions(TOPIC, 2, 1);
    produce_to(&cluster, TOPIC, 1, 10..15);
    assert_eq!(run_job_on(config, TOPIC).0, ["10", "11", "12", "13", "14"]);
}

pub(crate) fn consumes_a_topic_again_after_its_recreation(version: impl Version) {
    // Kafka 0.8.2.2: deleted topics were created again by metadata requests.
    let cluster = version.start_with(1, AUTO_CREATE);
    cluster.create_topic("steady", 1, 1);
    cluster.create_topic("phoenix", 2, 1);
    let (connector, reader) = join_reading(
        zookeeper_config(&cluster.connect_string(), "g"),
        &["phoenix", "steady"],
    );
    let mut total = 0;
    for life in 0..3 {
        // The stored offset must be within the new log.
        let count = 10 + 10 * life;
        for partition in 0..2 {
            produce_to(&cluster, "phoenix", partition, total..total + count);
            reader.wait_for_numbers("phoenix", partition, 0..total + count);
        }
        total += count;

        cluster.delete_topic("phoenix");
        wait_until(
            LIMIT,
            "the partitions of the deleted topic to be released",
            || {
                connector
                    .owned_partitions()
                    .iter()
                    .all(|partition| partition.topic() == "steady")
            },
        );
        produce_to(&cluster, "steady", 0, life * 10..(life + 1) * 10);
        reader.wait_for_numbers("steady", 0, 0..(life + 1) * 10);
        assert_eq!(
            cluster.shell().children("/brokers/topics").unwrap(),
            ["steady"],
            "a metadata request created the deleted topic again"
        );
        assert_eq!(
            cluster
                .shell()
                .children("/consumers/g/owners/phoenix")
                .unwrap(),
            [""; 0]
        );
        let partitions = if life < 2 { 2 } else { 4 };
        cluster.create_topic("phoenix", partitions, 1);
    }
    for partition in 2..4 {
        produce_to(&cluster, "phoenix", partition, 0..5);
        reader.wait_for_numbers("phoenix", partition, 0..5);
    }
    reader.leave(&connector);
}

pub(crate) fn reads_a_recreated_topic_from_its_first_message(version: impl Version) {
    // The group continued at the offset of the earlier topic, so the messages before it never arrived.
    let cluster = version.start(1);
    let read = |rule, numbers: std::ops::Range<i64>| {
        let settings = zookeeper_config(&cluster.connect_string(), "g").auto_offset_reset(rule);
        let connector = connect(settings);
        let mut stream = only_stream(&connector, "phoenix");
        for number in numbers {
            let message = stream.next().unwrap().unwrap();
            assert_eq!(message.value(), Some(number.to_string().as_bytes()));
        }
        stream.commit().unwrap();
        let events = events_so_far(&connector);
        let reports = events.filter(|event| matches!(event, Event::TopicRecreated { .. }));
        let reports = reports.count();
        shut_down(&connector);
        reports
    };
    cluster.create_topic("phoenix", 1, 1);
    produce_to(&cluster, "phoenix", 0, 0..50);
    assert_eq!(read(AutoOffsetReset::Smallest, 0..50), 0);

    cluster.delete_topic("phoenix");
    cluster.create_topic("phoenix", 1, 1);
    produce_to(&cluster, "phoenix", 0, 100..200);
    assert_eq!(read(AutoOffsetReset::Largest, 100..150), 1);
    assert_eq!(read(AutoOffsetReset::Largest, 150..200), 0);
}

pub(crate) fn filter_follows_created_and_deleted_topics(version: impl Version) {
    let cluster = version.start_with(1, AUTO_CREATE);
    cluster.create_topic("steady", 1, 1);
    cluster.create_topic("bills", 1, 1);
    let connector = connect(zookeeper_config(&cluster.connect_string(), "g"));
    let filter = TopicFilter::whitelist("steady, phoenix-[0-9]").unwrap();
    let streams = connector.create_message_streams_by_filter(&filter, 2);
    let reader = Reader::start(streams.unwrap());
    for life in 0..3 {
        let topic = format!("phoenix-{life}");
        let created = Instant::now();
        cluster.create_topic(&topic, 2, 1);
        for partition in 0..2 {
            produce_to(&cluster, &topic, partition, 0..10);
            reader.wait_for_numbers(&topic, partition, 0..10);
        }
        println!(
            "a new topic was read {:?} after its creation",
            created.elapsed()
        );

        cluster.delete_topic(&topic);
        let owned = || connector.owned_partitions();
        wait_until(LIMIT, "the deleted topic to be released", || {
            owned() == [TopicPartition::new("steady", 0)]
        });
        produce_to(&cluster, "steady", 0, life * 10..(life + 1) * 10);
        reader.wait_for_numbers("steady", 0, 0..(life + 1) * 10);
        let shell = cluster.shell();
        let left = shell.children("/brokers/topics").unwrap();
        assert_eq!(
            left,
            ["bills", "steady"],
            "a metadata request created the deleted topic again"
        );
        let owners = format!("/consumers/g/owners/{topic}");
        assert_eq!(shell.children(&owners).unwrap(), [""; 0]);
    }
    reader.leave(&connector);
}

pub(crate) fn starts_each_partition_once_its_leader_is_up(version: impl Version) {
    // Kafka 0.8.2.2: one failed offset request delayed all other partitions.
    let mut cluster = version.start(2);
    cluster.create_topic("orders", 2, 1);
    for partition in 0..2 {
        produce_to(&cluster, "orders", partition, 0..50);
    }
    for broker in 0..2 {
        cluster.stop_broker(broker);
        cluster.wait_until_deregistered(broker);
    }
    let (connector, reader) = join_reading(
        zookeeper_config(&cluster.connect_string(), "g"),
        &["orders"],
    );
    wait_until(LIMIT, "the member to wait for brokers", || {
        connector.state() == ConnectorState::WaitingForBrokers
    });
    find_event(
        &connector.events(),
        "a report that no broker is registered",
        |event| matches!(event, Event::NoBrokers).then_some(()),
    );

    cluster.restart_broker(0);
    reader.wait_for_numbers("orders", 0, 0..50);
    assert_eq!(
        reader.values("orders", 1),
        [""; 0],
        "delivered without a leader"
    );
    produce_and_wait(&cluster, &reader, 0, 50..60);

    cluster.restart_broker(1);
    reader.wait_for_numbers("orders", 1, 0..50);
    cluster.wait_for_leaders("orders");
    produce_and_wait(&cluster, &reader, 1, 50..60);
    reader.leave(&connector);
}

/// Produces through the leader of one partition while the other may have none.
fn produce_and_wait(
    cluster: &impl Cluster,
    reader: &Reader,
    partition: i32,
    numbers: std::ops::Range<i64>,
) {
    let mut leader = BrokerConnection::open(&cluster.address(partition)).unwrap();
    for number in numbers.clone() {
        let value = number.to_string();
        leader
            .produce("orders", partition, &[(None, value.as_bytes())])
            .unwrap();
    }
    reader.wait_for_numbers("orders", partition, 0..numbers.end);
}
