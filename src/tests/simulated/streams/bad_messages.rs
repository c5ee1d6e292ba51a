//! Damaged and oversized messages, after which a partition stays silent.

use crate::configuration::OnBadMessage;
use crate::embedded::EmbeddedCluster;
use crate::monitoring::Event;
use crate::protocol::{Codec, MessageSetBuilder, RequiredAcks};
use crate::support::Random;
use crate::tests::kit::*;
use crate::{ConsumerConfigBuilder, MessageStream, StreamError};

const FETCH_SIZE: i32 = 1000;

/// Writes `bad` between ten other messages of partition 0, and 100 messages to partition 1.
fn cluster_with(bad: impl FnOnce(&EmbeddedCluster)) -> SimulatedCluster {
    let cluster = quick_cluster().brokers(2).topic("orders", 2, 2);
    let cluster = SimulatedCluster::start(cluster);
    write(&cluster, 0, 0..5);
    bad(&cluster);
    write(&cluster, 0, 0..5);
    write(&cluster, 1, 0..100);
    cluster
}

#[test]
fn oversized_message_reports_the_fetch_size_it_needs() {
    simulate(|| {
        let large = "x".repeat(5000);
        let cluster = cluster_with(|cluster| {
            cluster.produce("orders", 0, [&large]).unwrap();
        });
        // The size includes framing and header.
        let needed = 12 + 14 + 5000;
        let expected = StreamError::TooLarge {
            topic_partition: orders(0),
            offset: 5,
            fetch_size: FETCH_SIZE,
            needed: Some(needed),
            is_unpacked: false,
        };
        assert_stops_and_skips(&cluster, |error| *error == expected, 11, &[5]);

        // The reported size is sufficient, but one byte less is not.
        let needed = i32::try_from(needed).unwrap();
        for (group, size, outcome) in [("enough", needed, 11), ("short", needed - 1, 10)] {
            println!("group {group:?}, size {size:?}");
            let settings = settings(&cluster, group, OnBadMessage::Skip);
            let connector = connect(settings.fetch_message_max_bytes(size));
            let reader = Reader::start([only_stream(&connector, "orders")]);
            wait_until(LIMIT, "the last message", || {
                reader.offsets("orders", 0).last() == Some(&10)
            });
            assert_eq!(reader.offsets("orders", 0).len(), outcome);
            shut_down(&connector);
        }
    });
}

#[test]
fn skips_an_oversized_compressed_set_as_a_whole() {
    // After a skip, the position was still within the same compressed message, which was reported once per message.
    simulate(|| {
        let mut random = Random::new(1);
        let mut set = MessageSetBuilder::compressed(Codec::Gzip);
        for offset in 0..10 {
            let value: String = (0..100).map(|_| random.number().to_string()).collect();
            set.message(offset, None, Some(value.as_bytes())).unwrap();
        }
        let set = set.build().unwrap();
        let cluster = cluster_with(|cluster| {
            let acks = RequiredAcks::All;
            cluster.produce_set(&orders(0), &set, acks).unwrap();
        });
        let is_expected = |error: &StreamError| {
            matches!(
                error,
                StreamError::TooLarge {
                    offset: 5,
                    needed: Some(2000..),
                    ..
                }
            )
        };
        let lost: Vec<i64> = (5..15).collect();
        assert_stops_and_skips(&cluster, is_expected, 20, &lost);
    });
}

#[test]
fn skips_a_damaged_message_that_no_replica_replaces() {
    // Kafka 0.8.2.2: a bad message ended the stream.
    // KAFKA-861: corrupt data ended the fetcher or kept it busy.
    simulate(|| {
        let cluster = cluster_with(|cluster| {
            cluster.produce("orders", 0, ["damaged"]).unwrap();
            cluster.corrupt("orders", 0, 5).unwrap();
        });
        let is_expected = |error: &StreamError| matches!(error, StreamError::Corrupt { offset: 5, reason, .. } if reason.contains("checksum"));
        assert_stops_and_skips(&cluster, is_expected, 11, &[5]);

        // The other replica is undamaged.
        cluster.move_leader("orders", 0, 1).unwrap();
        let connector = connect(settings(&cluster, "other", OnBadMessage::Fail));
        let reader = Reader::start([only_stream(&connector, "orders")]);
        reader.until("message of partition 0", |reader| {
            reader.offsets("orders", 0).len() == 11
        });
        reader.leave(&connector);
    });
}

#[test]
fn a_wrong_offset_without_a_topic_id_suggests_a_new_topic() {
    simulate(|| {
        let cluster = quick_cluster().version(crate::embedded::BrokerVersion::V2_3);
        let cluster = SimulatedCluster::start(cluster.topic(TOPIC, 1, 1));
        cluster.produce(TOPIC, 0, ["a", "b"]).unwrap();
        let address = cluster.bootstrap()[0].to_string();
        let config = ConsumerConfigBuilder::default().bootstrap_servers(address);
        let config = config.group_id("unused").build().unwrap();
        let connector = crate::ConsumerConnector::connect_without_group(config).unwrap();
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 2);
        // No fetch may meet the replacement. A failed one could mean a new leader, whose batches may begin anywhere.
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, ["c", "d", "e", "f"]).unwrap();
        connector.resume(&[orders(0)]).unwrap();
        let error = stream.next().unwrap().unwrap_err().to_string();
        let (cause, _) = error.split_once("on.bad.message=skip").expect(&error);
        assert!(cause.contains("the topic was created again"), "{error}");
    });
}

fn settings(cluster: &EmbeddedCluster, group: &str, choice: OnBadMessage) -> ConsumerConfigBuilder {
    steady_config(cluster, group)
        .fetch_message_max_bytes(FETCH_SIZE)
        .on_bad_message(choice)
}

/// With `fail`, the partition stops with this error until a skip. With `skip`, it continues.
/// Partition 0 has messages up to `end`, those in `lost` cannot be read. Partition 1 has 100 messages.
#[track_caller]
fn assert_stops_and_skips(
    cluster: &SimulatedCluster,
    is_expected: impl Fn(&StreamError) -> bool,
    end: i64,
    lost: &[i64],
) {
    let readable: Vec<i64> = (0..end).filter(|offset| !lost.contains(offset)).collect();
    let before: Vec<i64> = (0..lost[0]).collect();
    let bad = orders(0);

    let connector = connect(settings(cluster, "fail", OnBadMessage::Fail));
    let mut stream = only_stream(&connector, "orders");
    let (offsets, errors) = until_silence(&mut stream, 100 + before.len() + 1);
    assert_eq!(offsets[0], before);
    assert_eq!(
        offsets[1],
        (0..100).collect::<Vec<_>>(),
        "messages of the other partition"
    );
    assert!(errors.len() == 1 && is_expected(&errors[0]), "{errors:?}");
    let reason = find_event(
        &connector.events(),
        "a report of the bad message",
        |event| match event {
            Event::BadMessage {
                topic_partition,
                reason,
                ..
            } if *topic_partition == bad => Some(reason.clone()),
            _ => None,
        },
    );
    assert!(reason.contains("orders/0 at offset"), "{reason}");
    let standing = connector.stats().partitions[0].stopped_at;
    assert!(
        standing.is_some_and(|offset| lost.contains(&offset)),
        "{standing:?}"
    );
    // The position stays before the bad message, even after a commit and a restart.
    connector.commit_offsets().unwrap();
    let stored = node(cluster, "/consumers/fail/offsets/orders/0").unwrap();
    assert_eq!(stored, lost[0].to_string());
    connector.skip_bad_message(&bad).unwrap();
    assert!(connector.skip_bad_message(&bad).is_err());
    let (offsets, errors) = until_silence(&mut stream, readable.len() - before.len());
    assert_eq!(offsets[0], readable[before.len()..]);
    assert_eq!(errors, []);
    shut_down(&connector);

    let connector = connect(settings(cluster, "skip", OnBadMessage::Skip));
    let mut stream = only_stream(&connector, "orders");
    let (offsets, errors) = until_silence(&mut stream, 100 + readable.len() + 1);
    assert_eq!(offsets[0], readable);
    assert_eq!(offsets[1].len(), 100);
    assert!(errors.len() == 1 && is_expected(&errors[0]), "{errors:?}");
    connector.commit_offsets().unwrap();
    shut_down(&connector);
    let stored = node(cluster, "/consumers/skip/offsets/orders/0").unwrap();
    assert_eq!(stored, end.to_string());
}

/// Reads `count` messages or errors, and then until no more arrive. Returns the offsets by partition, and the errors.
fn until_silence(stream: &mut MessageStream, count: usize) -> ([Vec<i64>; 2], Vec<StreamError>) {
    let (mut offsets, mut errors) = ([Vec::new(), Vec::new()], Vec::new());
    let mut limit = LIMIT;
    loop {
        match stream.next_batch(limit).map(|batch| batch.unwrap()) {
            Ok(batch) if batch.is_empty() => return (offsets, errors),
            Ok(batch) => {
                for message in batch {
                    offsets[usize::try_from(message.partition()).unwrap()].push(message.offset());
                }
            }
            Err(error) => errors.push(error),
        }
        if offsets.iter().map(Vec::len).sum::<usize>() + errors.len() >= count {
            // Wait a little for unexpected messages.
            limit = millis(700);
        }
    }
}

/// Appends plain numbers to one partition, in one request.
fn write(cluster: &EmbeddedCluster, partition: i32, numbers: std::ops::Range<i64>) {
    cluster
        .produce(TOPIC, partition, numbers.map(|it| it.to_string()))
        .unwrap();
}
