//! Start positions, resets and commits.

use std::assert_matches;
use std::time::Duration;

use kafka_zk_consumer::configuration::{AutoOffsetReset, ConsumedOn};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{Error, MessageStream, TopicPartition};

use crate::kit::*;
use crate::support::*;

pub(crate) fn resets_missing_and_out_of_range_offsets(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic("orders", 1, 1);
    produce_to(&cluster, "orders", 0, 0..10);
    let cases = [
        ("a", AutoOffsetReset::Smallest, Some("10000"), 10),
        ("b", AutoOffsetReset::Smallest, None, 10),
        ("d", AutoOffsetReset::Largest, Some("10000"), 0),
        ("e", AutoOffsetReset::Largest, None, 0),
        ("g", AutoOffsetReset::Largest, Some("4"), 6),
        ("h", AutoOffsetReset::Smallest, Some("10"), 0),
    ];
    for (group, rule, stored, expected) in cases {
        println!("group {group:?}, rule {rule:?}, stored {stored:?}");
        if let Some(offset) = stored {
            store(&cluster.shell(), group, offset);
        }
        let connector = connect(
            zookeeper_config(&cluster.connect_string(), group)
                .auto_offset_reset(rule)
                .fetch_wait_max(Duration::ZERO),
        );
        let mut stream = only_stream(&connector, "orders");
        let case = format!("{version:?}: {rule} with {stored:?}");
        if expected == 0 {
            // The position is known once the reset is done.
            wait_until(LIMIT, "the first position", || {
                connector.stats().partitions[0].fetched == Some(10)
            });
            assert_no_messages(&mut stream, &case);
        } else {
            let numbers = take(&mut stream, expected);
            assert_eq!(numbers, (10 - expected..10).collect::<Vec<_>>(), "{case}");
        }
        if stored == Some("10000") {
            let to = find_event(
                &connector.events(),
                "a reported reset",
                |event| match event {
                    Event::OffsetReset {
                        from: 10_000, to, ..
                    } => Some(*to),
                    _ => None,
                },
            );
            assert_eq!(to, if expected == 0 { 10 } else { 0 }, "{case}");
        }
        stream.commit().unwrap();
        shut_down(&connector);
        assert_eq!(stored_offset(&cluster.shell(), group), Some(10), "{case}");
    }
}

/// Expects two timeouts without messages.
fn assert_no_messages(stream: &mut MessageStream, case: &str) {
    for _ in 0..2 {
        let batch = stream.next_batch(Duration::from_millis(200)).unwrap();
        assert!(batch.is_some_and(|batch| batch.is_empty()), "{case}");
    }
}

pub(crate) fn resets_the_offset_when_the_log_start_moves_past_it(version: impl Version) {
    let settings = [
        ("log.retention.check.interval.ms", "300"),
        ("log.segment.bytes", "2000"),
        ("log.retention.bytes", "4000"),
        ("log.segment.delete.delay.ms", "100"),
    ];
    let cluster = version.start_with(1, &settings);
    cluster.create_topic("orders", 1, 1);
    // This member has queued chunks when the start of the log moves.
    let slow =
        connect(zookeeper_config(&cluster.connect_string(), "slow").fetch_message_max_bytes(500));
    let mut slow_stream = only_stream(&slow, "orders");
    produce_to(&cluster, "orders", 0, 0..20);
    assert_eq!(take(&mut slow_stream, 1), [0]);

    store(&cluster.shell(), "largest", "1");
    for from in (20..1220).step_by(20) {
        produce_to(&cluster, "orders", 0, from..from + 20);
    }
    let start = wait_for(LIMIT, "the start of the log to move", || {
        Some(log_start(&cluster)).filter(|start| *start > 300)
    });

    for round in 0.. {
        let first = log_start(&cluster);
        let group = format!("smallest-{round}");
        store(&cluster.shell(), &group, "1");
        let late = connect(zookeeper_config(&cluster.connect_string(), &group));
        let numbers = take(&mut only_stream(&late, "orders"), 100);
        shut_down(&late);
        // Retry if the start moved during the read.
        if log_start(&cluster) == first {
            assert!(numbers[0] >= first, "{first} {numbers:?}");
            assert!(numbers.is_sorted_by(|a, b| a + 1 == *b), "{numbers:?}");
            break;
        }
    }

    // A jump to the end would also skip the messages that still exist.
    let largest = zookeeper_config(&cluster.connect_string(), "largest")
        .auto_offset_reset(AutoOffsetReset::Largest);
    let largest = connect(largest);
    let mut stream = only_stream(&largest, "orders");
    let to = find_event(&largest.events(), "a reported reset", |event| match event {
        Event::OffsetReset { from: 1, to, .. } => Some(*to),
        _ => None,
    });
    let first = take(&mut stream, 1)[0];
    assert!(start <= to && to <= first && first < 1220, "{to} {first}");
    produce_to(&cluster, "orders", 0, 1220..1225);
    shut_down(&largest);

    // Delivers the queued messages, then the log from its new start.
    let mut numbers = vec![0];
    while numbers.last() != Some(&1224) {
        numbers.extend(take(&mut slow_stream, 1));
    }
    assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    // The start can move again while this member reads, which causes another gap or another reset in the same one.
    let pairs = numbers.windows(2).map(|pair| (pair[0] + 1, pair[1]));
    let gaps: Vec<_> = pairs.filter(|(expected, next)| expected != next).collect();
    assert!(
        gaps.first().is_some_and(|(_, next)| *next >= start),
        "{gaps:?}"
    );
    for (expected, next) in gaps {
        let mut position = expected;
        while position < next {
            let (from, to) = find_event(&slow.events(), "a reported reset", |event| match event {
                Event::OffsetReset { from, to, .. } => Some((*from, *to)),
                _ => None,
            });
            assert_eq!(from, position, "{numbers:?}");
            position = to;
        }
        assert_eq!(position, next, "{numbers:?}");
    }
    slow_stream.commit().unwrap();
    shut_down(&slow);
    assert_eq!(stored_offset(&cluster.shell(), "slow"), Some(1225));
}

pub(crate) fn consumed_on_decides_if_the_last_message_repeats(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic("orders", 1, 1);
    produce_to(&cluster, "orders", 0, 0..10);
    for (group, rule, next) in [
        ("next", ConsumedOn::Next, 4),
        ("return", ConsumedOn::Return, 5),
    ] {
        println!("group {group:?}, rule {rule:?}");
        let settings = zookeeper_config(&cluster.connect_string(), group).consumed_on(rule);
        let first = connect(settings.clone());
        let mut stream = only_stream(&first, "orders");
        assert_eq!(take(&mut stream, 5), [0, 1, 2, 3, 4]);
        shut_down(&first);
        assert!(stream.next().is_none(), "a stream ends with its connector");
        assert_eq!(stored_offset(&cluster.shell(), group), Some(next));

        let second = connect(settings);
        let mut stream = only_stream(&second, "orders");
        assert_eq!(take(&mut stream, 1), [next]);
        // An explicit commit includes the last message.
        stream.commit().unwrap();
        shut_down(&second);
        assert_eq!(stored_offset(&cluster.shell(), group), Some(next + 1));
    }
}

pub(crate) fn commits_by_timer_and_by_call(version: impl Version) {
    // Kafka 0.8.2.2: a commit after the shutdown failed without a clear error.
    let cluster = version.start(1);
    let shell = cluster.shell();
    cluster.create_topic("orders", 1, 1);
    produce_to(&cluster, "orders", 0, 0..10);

    let timed = zookeeper_config(&cluster.connect_string(), "timed")
        .auto_commit_interval(Duration::from_millis(100));
    let timed = connect(timed);
    let mut stream = only_stream(&timed, "orders");
    assert_eq!(take(&mut stream, 4).len(), 4);
    wait_until(LIMIT, "the timer to commit", || {
        stored_offset(&shell, "timed") == Some(3)
    });
    assert_eq!(take(&mut stream, 6).len(), 6);
    wait_until(LIMIT, "the timer to commit again", || {
        stored_offset(&shell, "timed") == Some(9)
    });
    shut_down(&timed);

    // Without auto-commit, messages after the last commit are repeated.
    let by_hand = zookeeper_config(&cluster.connect_string(), "by-hand").auto_commit_enable(false);
    let first = connect(by_hand.clone());
    let mut stream = only_stream(&first, "orders");
    assert_eq!(take(&mut stream, 4), [0, 1, 2, 3]);
    assert_eq!(first.commit_offsets().unwrap(), [(orders(0), 3)]);
    assert_eq!(take(&mut stream, 5), [4, 5, 6, 7, 8]);
    shut_down(&first);
    assert_eq!(stored_offset(&shell, "by-hand"), Some(3));
    let second = connect(by_hand.clone());
    let mut stream = only_stream(&second, "orders");
    assert_eq!(take(&mut stream, 7), [3, 4, 5, 6, 7, 8, 9]);

    // Explicit offsets need an owned partition, and a seek to go backwards.
    let given = [(orders(0), 5)];
    assert_eq!(second.commit_offsets_for(given.clone()).unwrap(), given);
    assert_eq!(stored_offset(&shell, "by-hand"), Some(5));
    let refused = [(orders(0), 4), (TopicPartition::new("elsewhere", 7), 77)];
    let refused = second.commit_offsets_for(refused).unwrap_err();
    assert_matches!(&refused, Error::CommitFailed { failed, .. } if failed.len() == 2);
    assert_eq!(stored_offset(&shell, "by-hand"), Some(5));
    second.seek(&orders(0), 2).unwrap();
    let given = [(orders(0), 2)];
    assert_eq!(second.commit_offsets_for(given.clone()).unwrap(), given);
    let refused = second.commit_offsets_for([(orders(0), -1)]).unwrap_err();
    assert!(refused.to_string().contains("-1 of orders/0"), "{refused}");
    shut_down(&second);
    assert_eq!(stored_offset(&shell, "by-hand"), Some(2));
    assert_matches!(second.commit_offsets(), Err(Error::Closed));
    assert_matches!(second.commit_offsets_for(given), Err(Error::Closed));

    let third = connect(by_hand);
    let reader = Reader::start([only_stream(&third, "orders")]);
    wait_until(LIMIT, "all messages from the explicit offset on", || {
        reader.offsets("orders", 0) == (2..10).collect::<Vec<_>>()
    });
    shut_down(&third);
    reader.finish();
}

/// A repeated commit was skipped as unchanged, although another member had stored a newer offset.
pub(crate) fn writes_an_explicit_offset_again(version: impl Version) {
    let cluster = version.start(1);
    let connect_string = cluster.connect_string();
    let shell = cluster.shell();
    let member = connect(zookeeper_config(&connect_string, "given"));
    let path = "/consumers/given/offsets/elsewhere/7";
    let given = [(TopicPartition::new("elsewhere", 7), 5)];
    assert_eq!(member.commit_offsets_for(given.clone()).unwrap(), given);
    shell.set(path, "9").unwrap();
    assert_eq!(member.commit_offsets_for(given.clone()).unwrap(), given);
    assert_eq!(shell.get(path).unwrap(), "5");

    for (topic, partition) in [("a/b", 0), ("..", 0), ("", 0), ("elsewhere", -1)] {
        let wrong = (TopicPartition::new(topic, partition), 6);
        let outcome = member.commit_offsets_for(given.clone().into_iter().chain([wrong]));
        let is_refused = matches!(outcome, Err(Error::InvalidArgument { .. }));
        assert!(is_refused, "{topic}/{partition}: {outcome:?}");
    }
    assert_eq!(
        shell.children("/consumers/given/offsets").unwrap(),
        ["elsewhere"]
    );
    shut_down(&member);
}

/// Reads the next numbers of a stream.
#[track_caller]
fn take(stream: &mut MessageStream, count: i64) -> Vec<i64> {
    (0..count)
        .map(|_| {
            let message = stream.next().unwrap().unwrap();
            let value = String::from_utf8(message.value().unwrap().to_vec()).unwrap();
            let number: i64 = value.parse().unwrap();
            assert_eq!(number, message.offset());
            number
        })
        .collect()
}

fn store(shell: &ZooKeeperShell, group: &str, offset: &str) {
    let path = format!("/consumers/{group}/offsets/orders/0");
    shell.put(&path, offset).unwrap();
}

fn stored_offset(shell: &ZooKeeperShell, group: &str) -> Option<i64> {
    crate::kit::stored_offset(shell, group, "orders", 0)
}

fn log_start(cluster: &impl Cluster) -> i64 {
    use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
    use kafka_zk_consumer::protocol::OffsetTime;
    let address = cluster.broker_list().parse().unwrap();
    let consumer = SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap();
    // Kafka 0.8.2.2 can fail the request while it deletes segments.
    wait_for(LIMIT, "the start of the log", || {
        let start = consumer.earliest_or_latest_offset(&orders(0), OffsetTime::Earliest);
        start.inspect_err(|error| println!("{error}")).ok()
    })
}
