//! A job with one worker.

use std::assert_matches;

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::{
    ConsumerConfigBuilder, ConsumerConnector, Error, StreamError, TopicFilter, TopicPartition,
};

use super::read_all;
use crate::kit::*;
use crate::support::*;

fn config(cluster: &EmbeddedCluster, group: &str) -> ConsumerConfigBuilder {
    steady_config(cluster, group).stop_at_end(true)
}

fn error_texts(reader: &Reader) -> Vec<String> {
    let errors = reader.errors().into_iter();
    errors.map(|error| error.to_string()).collect()
}

/// Fetch positions of a connector.
fn positions(connector: &ConsumerConnector) -> Vec<Option<i64>> {
    let partitions = connector.stats().partitions.into_iter();
    partitions.map(|partition| partition.consumed).collect()
}

#[test]
fn next_job_continues_where_the_last_one_ended() {
    let cluster = quick_cluster().brokers(2).topic("orders", 4, 2);
    let cluster = cluster.start().unwrap();
    for (range, count) in [(0..50, 1), (50..70, 3), (70..90, 6)] {
        produce_numbers(&cluster, "orders", 3, range.clone());
        let connector = connect(config(&cluster, "g"));
        let job = read_all(streams(&connector, "orders", count));
        for partition in 0..3 {
            assert_eq!(
                job.values("orders", partition),
                values(partition, range.clone())
            );
        }
        connector.shutdown();
        let end = Some(i64::from(range.end));
        assert_eq!(positions(&connector), [end, end, end, Some(0)]);
    }
}

#[test]
fn unknown_topic_fails_with_a_suggestion() {
    let cluster = quick_cluster()
        .topic("orders", 1, 1)
        .topic("payments", 1, 1);
    let cluster = cluster.start().unwrap();
    let connector = connect(config(&cluster, "g"));
    let returns = TopicFilter::whitelist("returns-.*").unwrap();
    let partition = TopicPartition::new("paymets", 0);
    for (error, text) in [
        (
            connector.create_message_stream(["orders", "order"]).err(),
            "no topic matches order; did you mean orders?",
        ),
        (
            connector.create_message_streams([("order", 1)]).err(),
            "no topic matches order; did you mean orders?",
        ),
        (
            connector.create_message_stream(returns).err(),
            "no topic matches returns-.*",
        ),
        (
            connector.create_message_streams_for([partition], 1).err(),
            "no topic matches paymets; did you mean payments?",
        ),
    ] {
        let error = error.expect("the topic is unknown");
        assert_matches!(error, Error::UnknownTopic { .. });
        assert_eq!(error.to_string(), text);
    }
    // The member has not joined, so the corrected call works.
    read_all(streams(&connector, "orders", 1));
}

#[test]
fn resets_a_position_after_the_log_as_configured() {
    let cluster = cluster_with_orders(1, 10);
    for (group, choice, read) in [
        ("small", AutoOffsetReset::Smallest, 10),
        ("large", AutoOffsetReset::Largest, 0),
    ] {
        println!("group {group:?}, choice {choice:?}");
        let config = config(&cluster, group).fail_on_data_loss(false);
        let connector = connect(config.auto_offset_reset(choice));
        connector.commit_offsets_for([(orders(0), 15)]).unwrap();
        let job = read_all(streams(&connector, "orders", 1));
        assert_eq!(job.all_values(), values(0, 0..read), "{group}");
        assert_eq!(positions(&connector), [Some(10)]);
    }
}

#[test]
fn keeps_a_position_between_the_end_and_the_high_watermark() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(config(&cluster, "g"));
    let mut stream = connector.create_message_stream("orders").unwrap();
    assert_eq!(next(&mut stream).unwrap().offset(), 0);
    produce_numbers(&cluster, "orders", 1, 10..20);
    connector.seek(&orders(0), 15).unwrap();
    assert_eq!(read_all(vec![stream]).all_values(), [""; 0]);
    assert_eq!(positions(&connector), [Some(15)]);
}

#[test]
fn job_continues_after_its_brokers_restart() {
    let cluster = quick_cluster().brokers(2).topic("orders", 4, 1);
    let cluster = cluster.start().unwrap();
    produce_numbers(&cluster, "orders", 4, 0..100);
    let connector = connect(config(&cluster, "g").fetch_message_max_bytes(500));
    let mut streams = streams(&connector, "orders", 2);
    for stream in &mut streams {
        stream.next().unwrap().unwrap();
    }
    for broker in 0..2 {
        cluster.kill(broker).unwrap();
    }
    let job = Reader::start(streams);
    wait_until(LIMIT, "a failed fetch", || {
        connector.stats().fetch_failures > 0
    });
    assert!(!job.has_ended(), "the job ended without its brokers");
    for broker in 0..2 {
        cluster.restart(broker).unwrap();
    }
    job.until("the end of the job", Reader::has_ended);
    assert_eq!(job.all_values().len(), 4 * 100 - 2);
    assert_eq!(job.errors(), []);
}

#[test]
fn partitions_of_an_ended_stream_move_to_one_that_reads() {
    let cluster = cluster_with_orders(2, 10);
    let connector = connect(config(&cluster, "g").drain_timeout(SHORT_DRAIN));
    let mut streams = streams(&connector, "orders", 2);
    assert_eq!(streams[0].by_ref().count(), 10);
    let first = streams[1].next().unwrap().unwrap();
    assert_eq!(first.partition(), 1);
    // With four partitions, partition 1 belongs to the first stream.
    cluster.add_partitions("orders", 4).unwrap();
    wait_until(LIMIT, "all partitions", || {
        connector.owned_partitions().len() == 4
    });
    let job = read_all(vec![streams.remove(1)]);
    let last = job.values("orders", 1).pop();
    assert_eq!(last, Some(numbered(1, 9)));
    assert!(streams.remove(0).next().is_none());
}

#[test]
fn deleted_topic_is_incomplete() {
    let cluster = cluster_with_orders(2, 10);
    let connector = connect(config(&cluster, "g").drain_timeout(SHORT_DRAIN));
    let mut stream = connector.create_message_stream("orders").unwrap();
    stream.next().unwrap().unwrap();
    cluster.delete_topic("orders").unwrap();
    wait_until(LIMIT, "the release of the partitions", || {
        connector.owned_partitions().is_empty()
    });
    let job = Reader::read_to_the_end(vec![stream]);
    assert_eq!(job.errors().len(), 2, "{:?}", job.errors());
    for (partition, text) in (0..).zip(error_texts(&job)) {
        assert!(text.starts_with(&format!("orders/{partition} was read up to ")));
        assert!(text.ends_with(" of 10: the topic was deleted"), "{text}");
    }
}

#[test]
fn missing_offset_makes_only_its_partition_incomplete() {
    let cluster = cluster_with_orders(3, 10);
    let connector = connect(config(&cluster, "g").auto_offset_reset(AutoOffsetReset::None));
    let stored = [(orders(0), 4), (orders(2), 77)];
    connector.commit_offsets_for(stored).unwrap();
    let job = Reader::read_to_the_end(streams(&connector, "orders", 1));
    assert_eq!(job.values("orders", 0), values(0, 4..10));
    assert_eq!((job.all_values().len(), job.errors().len()), (6, 4));
    let errors = job.errors();
    let (missing, incomplete) = errors.split_at(2);
    let is_missing = |error: &StreamError| matches!(error, StreamError::NoOffset { .. });
    assert!(missing.iter().all(is_missing), "{missing:?}");
    let texts: Vec<String> = incomplete.iter().map(StreamError::to_string).collect();
    let reason = "of 10: the start offset is missing, and auto.offset.reset is none";
    let expected = [
        format!("orders/1 was read up to an unknown offset {reason}"),
        format!("orders/2 was read up to 77 {reason}"),
    ];
    assert_eq!(texts, expected);
}

#[test]
fn shutdown_makes_unread_partitions_incomplete() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(config(&cluster, "g"));
    let mut stream = connector.create_message_stream("orders").unwrap();
    stream.next().unwrap().unwrap();
    connector.shutdown();
    let job = Reader::read_to_the_end(vec![stream]);
    let text = "orders/0 was read up to 1 of 10: the consumer was shut down";
    assert_eq!(error_texts(&job), [text]);
}

#[test]
fn reads_chosen_partitions_to_their_ends() {
    let cluster = quick_cluster().topic("orders", 4, 1).start().unwrap();
    produce_numbers(&cluster, "orders", 3, 0..50);
    let connector = connect(config(&cluster, "g"));
    connector.commit_offsets_for([(orders(1), 20)]).unwrap();
    connector.shutdown();
    // With five streams, two have no partition.
    for (range, count) in [(0..50, 2), (50..70, 5)] {
        produce_numbers(&cluster, "orders", 3, 50..range.end);
        let connector = connect(config(&cluster, "g"));
        let chosen = [3, 1, 0].map(orders);
        let streams = connector.create_message_streams_for(chosen, count);
        let job = read_all(streams.unwrap());
        connector.shutdown();
        assert_eq!(job.values("orders", 0), values(0, range.clone()));
        assert_eq!(
            job.values("orders", 1),
            values(1, range.start.max(20)..range.end)
        );
        assert_eq!(job.values("orders", 2), [""; 0]);
    }
    let session = cluster.zookeeper().local_session();
    assert!(session.exists("/consumers/g/owners").unwrap().is_none());
}

#[test]
fn unusable_topic_node_fails_only_new_jobs() {
    for content in ["x", r#"{"partitions":{}}"#] {
        let cluster = cluster_with_orders(1, 10);
        let running = connect(config(&cluster, "g"));
        let mut stream = running.create_message_stream("orders").unwrap();
        stream.peek().unwrap();
        let path = "/brokers/topics/orders";
        cluster.shell().put(path, content).unwrap();
        wait_for_failed_attempt(&running.events());
        assert_eq!(read_all(vec![stream]).all_values(), values(0, 0..10));

        let new = connect(config(&cluster, "h"));
        let text = new.create_message_stream("orders").unwrap_err().chain();
        assert!(text.contains(path), "{text}");
    }
}

#[test]
fn incomplete_names_an_unusable_stored_offset() {
    let cluster = cluster_with_orders(1, 10);
    let path = "/consumers/g/offsets/orders/0";
    cluster.shell().put(path, "abc").unwrap();
    let connector = connect(config(&cluster, "g"));
    let job = Reader::read_to_the_end(streams(&connector, "orders", 1));
    let text = error_texts(&job).pop().unwrap();
    assert!(text.contains("the stored offset is unusable"), "{text}");
}

#[test]
fn shutdown_before_any_broker_is_up_is_incomplete() {
    let cluster = cluster_with_orders(2, 10);
    cluster.stop(0).unwrap();
    let [stopped, waiting] = ["g", "h"].map(|group| connect(config(&cluster, group)));
    let [unread, read] = [&stopped, &waiting].map(|it| streams(it, "orders", 1));
    stopped.shutdown();
    assert_eq!(Reader::read_to_the_end(unread).errors().len(), 2);
    cluster.restart(0).unwrap();
    assert_eq!(read_all(read).all_values().len(), 20);
}

#[test]
fn chosen_partition_of_a_deleted_topic_is_incomplete() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let cluster = quick_cluster().version(version).topic("orders", 1, 1);
        let cluster = cluster.start().unwrap();
        produce_numbers(&cluster, "orders", 1, 0..100);
        let settings = if version == BrokerVersion::V4_4 {
            broker_config(&cluster.servers(), "g").stop_at_end(true)
        } else {
            config(&cluster, "g")
        };
        let connector = connect(settings.fetch_message_max_bytes(100));
        let mut streams = connector
            .create_message_streams_for([orders(0)], 1)
            .unwrap();
        take(&mut streams[0], 1);
        cluster.delete_topic("orders").unwrap();
        let texts = error_texts(&Reader::read_to_the_end(streams));
        assert_eq!(texts.len(), 1, "{texts:?}");
        assert!(texts[0].ends_with("the topic was deleted"), "{texts:?}");
    }
}
