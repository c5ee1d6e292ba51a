//! Pauses, seeks, starts by time, and missing offsets.

use std::assert_matches;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::protocol::OffsetTime;
use kafka_zk_consumer::{Error, StreamError};

use crate::kit::*;

#[test]
fn pause_survives_a_killed_leader() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 2, 2)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 2, 0..10);
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(2, 10);
    let leader = cluster.describe().partition("orders", 0).unwrap().leader;
    connector.pause(&[orders(0)]).unwrap();
    cluster.kill(leader.unwrap()).unwrap();
    produce_numbers(&cluster, "orders", 2, 10..20);
    reading.until("more messages of the other partition", |reading| {
        reading.seen()[&1].len() >= 20
    });
    assert_eq!(reading.seen()[&0].len(), 10);
    assert_eq!(paused(&connector), [orders(0)]);
    connector.resume(&[orders(0)]).unwrap();
    reading.until_numbers(2, 20);
    reading.assert_once_in_order(2, 20);
}

#[test]
fn rejects_pause_and_seek_of_a_partition_not_owned() {
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let _streams = streams(&connector, "orders", 1);
    for refused in [
        connector.pause(&[orders(1)]),
        connector.seek(&orders(1), 0),
        connector.skip_bad_message(&orders(1)),
    ] {
        let error = refused.unwrap_err();
        assert!(
            error.to_string().contains("orders/1 is not owned"),
            "{error}"
        );
    }
    assert_eq!(paused(&connector), []);
    let negative = connector.seek(&orders(0), -7).unwrap_err();
    assert!(
        negative.to_string().contains("-7 of orders/0"),
        "{negative}"
    );
    connector.shutdown();
    assert!(connector.seek(&orders(0), 0).is_err());
}

#[test]
fn unusable_stored_offset_stops_only_its_partition() {
    // Invalid content was treated as missing, so `largest` skipped to the end and the next commit replaced it.
    let cluster = cluster_with_orders(6, 10);
    let tool = connect(steady_config(&cluster, "g"));
    let all = (0..6).map(|partition| (orders(partition), 4));
    tool.commit_offsets_for(all).unwrap();
    let zookeeper = cluster.zookeeper().local_session();
    let path = |partition| format!("/consumers/g/offsets/orders/{partition}");
    let unusable = ["abc", "", "-5", "99999999999999999999", "0x10"];
    for (partition, content) in unusable.iter().enumerate() {
        let path = path(partition);
        zookeeper.set(&path, content.as_bytes(), None).unwrap();
    }

    let connector =
        connect(steady_config(&cluster, "g").auto_offset_reset(AutoOffsetReset::Largest));
    let reading = Reader::start(streams(&connector, "orders", 2));
    reading.until("five errors and the messages of one partition", |reading| {
        reading.errors().len() == 5 && reading.seen().get(&5).is_some_and(|seen| seen.len() == 6)
    });
    let mut errors = reading.errors();
    errors.sort_by_key(ToString::to_string);
    let no_offset = |partition| StreamError::NoOffset {
        topic_partition: orders(partition),
        offset: None,
        log: Some(0..10),
    };
    assert_eq!(errors, [0, 1, 2, 3, 4].map(no_offset));
    let events = events_so_far(&connector);
    let reported = events.filter_map(|event| match event {
        Event::UnusableZnode { path, .. } => Some(path),
        _ => None,
    });
    let mut reported: Vec<String> = reported.collect();
    reported.sort();
    assert_eq!(reported, [0, 1, 2, 3, 4].map(path));

    connector.seek(&orders(0), 7).unwrap();
    reading.until("the messages after the seek", |reading| {
        reading.seen().get(&0).is_some_and(|seen| seen.len() == 3)
    });
    connector.commit_offsets().unwrap();
    connector.shutdown();
    assert_eq!(reading.seen()[&0], values(0, 7..10));
    assert!(
        stored(&cluster, 0) >= Some(7),
        "the seek did not replace the offset"
    );
    for (partition, content) in unusable.iter().enumerate().skip(1) {
        let (data, _) = zookeeper.get(&path(partition)).unwrap();
        assert_eq!(data, content.as_bytes(), "partition {partition}");
    }
}

#[test]
fn start_by_time_includes_all_messages_of_that_time() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 2, 1)
        .log_segment_bytes(200)
        .start()
        .unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let mut stream = only_stream(&connector, "orders");
    let at_start = now();
    produce_numbers(&cluster, "orders", 2, 0..20);
    assert_eq!(take(&mut stream, 40).len(), 40);
    let between = loop {
        // Timestamps have a resolution of one millisecond.
        std::thread::sleep(Duration::from_millis(2));
        let now = now();
        if now > at_start {
            break now;
        }
    };
    produce_numbers(&cluster, "orders", 2, 20..40);
    assert_eq!(take(&mut stream, 40).len(), 40);
    let find = |time| -> Vec<i64> {
        let times = [(orders(0), time), (orders(1), time)];
        let found = connector.offsets_for_times(times).unwrap();
        assert_eq!([&found[0].0, &found[1].0], [&orders(0), &orders(1)]);
        found.into_iter().map(|(_, offset)| offset).collect()
    };
    assert_eq!(find(OffsetTime::Earliest), [0, 0]);
    assert_eq!(find(OffsetTime::Latest), [40, 40]);
    assert_eq!(find(OffsetTime::Timestamp(0)), [0, 0], "before the log");
    // Requests to brokers use a time one second earlier.
    let between = between + 1000;
    let found = find(OffsetTime::Timestamp(between));
    let is_near = |offset: &i64| (1..=20).contains(offset);
    assert!(found.iter().all(is_near), "{found:?}");
    let offset = found[0];
    connector.seek(&orders(0), offset).unwrap();
    let from = i32::try_from(offset).unwrap();
    let wanted = usize::try_from(40 - from).unwrap();
    assert_eq!(take(&mut stream, wanted), values(0, from..40));

    let negative = [(orders(0), OffsetTime::Timestamp(-1))];
    let error = connector.offsets_for_times(negative).unwrap_err();
    assert!(error.to_string().contains("-1 ms for orders/0"), "{error}");
    let nowhere = [(orders(9), OffsetTime::Latest)];
    let error = connector.offsets_for_times(nowhere).unwrap_err();
    assert_matches!(error, Error::NoLeader { .. });
}

#[test]
fn start_by_time_finds_a_moved_leader() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 1, 2)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    let connector = connect(steady_config(&cluster, "g"));
    let end = [(orders(0), OffsetTime::Latest)];
    for leader in [1, 0, 1] {
        cluster.move_leader("orders", 0, leader).unwrap();
        let found = connector.offsets_for_times(end.clone()).unwrap();
        assert_eq!(found, [(orders(0), 10)]);
    }
    connector.shutdown();
    let closed = connector.offsets_for_times(end);
    assert_matches!(closed, Err(Error::Closed));
}

fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(since.as_millis()).unwrap()
}
