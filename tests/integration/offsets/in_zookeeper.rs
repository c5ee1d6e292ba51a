//! Offsets stored in ZooKeeper.

use std::assert_matches;
use std::time::Duration;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::embedded::CreateMode;
use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

#[test]
fn stores_first_positions_immediately() {
    // With `largest`, a member killed before its first commit lost the messages written until its restart.
    let cluster = cluster_with_orders(2, 10);
    let settings = steady_config(&cluster, "g")
        .auto_offset_reset(AutoOffsetReset::Largest)
        .auto_commit_enable(true)
        .auto_commit_interval(Duration::from_hours(1));
    let connector = connect(settings);
    let _streams = streams(&connector, "orders", 1);
    wait_until(LIMIT, "both stored positions", || {
        [0, 1].map(|partition| stored(&cluster, partition)) == [Some(10); 2]
    });
}

#[test]
fn stores_offset_0() {
    // Kafka 0.8.2.2: a commit of offset 0 was lost.
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let partition = orders(0);
    let committed = connector
        .commit_offsets_for([(partition.clone(), 0)])
        .unwrap();
    assert_eq!(committed, [(partition, 0)]);
    assert_eq!(stored(&cluster, 0), Some(0));
    // The first position is 0 as well.
    let _streams = streams(&connector, "orders", 1);
    wait_until(LIMIT, "a commit of both first positions", || {
        connector.commit_offsets().unwrap().len() == 2
    });
    assert_eq!(stored(&cluster, 1), Some(0));
}

#[test]
fn previous_owner_cannot_overwrite_a_newer_offset() {
    // Kafka 0.8.2.2: a previous owner overwrote the offset until it noticed the loss.
    let cluster = cluster_with_orders(1, 60);
    // The member checks its owner nodes after this time, and after each disconnect. A stall must cause neither.
    let session = Duration::from_secs(12);
    let settings = steady_config(&cluster, "g").zookeeper_session_timeout(session);
    let connector = connect(settings.auto_commit_enable(false));
    let mut stream = only_stream(&connector, "orders");
    next(&mut stream).unwrap();
    stream.commit().unwrap();
    let next_owner = cluster.zookeeper().local_session();
    let node = "/consumers/g/owners/orders/0";
    next_owner.delete(node, None).unwrap();
    next_owner
        .create(node, b"g_other-0", CreateMode::Ephemeral)
        .unwrap();
    let offset = "/consumers/g/offsets/orders/0";
    next_owner.set(offset, b"50", None).unwrap();

    next(&mut stream).unwrap();
    consume(&mut stream);
    let partition = orders(0);
    connector.commit_offsets_for([(partition, 40)]).unwrap_err();
    let refused = connector.commit_offsets().unwrap_err();
    let Error::CommitFailed { failed, .. } = &refused else {
        panic!("{refused}");
    };
    assert_matches!(failed[0].1, Error::OffsetFenced { .. }, "{refused}");
    assert!(refused.to_string().contains("g_other-0"), "{refused}");
    assert_eq!(stored(&cluster, 0), Some(50));

    // The member releases the partition, and later continues at the offset of the other owner.
    wait_until(LIMIT, "the release of the partition", || {
        connector.owned_partitions().is_empty()
    });
    assert_eq!(stored(&cluster, 0), Some(50));
    next_owner.close();
    assert_eq!(next(&mut stream).unwrap().offset(), 50);
}

#[test]
fn reports_an_overwritten_offset_of_a_tool() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let mut stream = only_stream(&connector, "orders");
    let tool = cluster.zookeeper().local_session();
    let node = "/consumers/g/offsets/orders/0";
    let mut commit_one_more = || {
        next(&mut stream).unwrap();
        stream.commit().unwrap();
    };
    commit_one_more();
    tool.set(node, b"0", None).unwrap();
    commit_one_more();
    assert_eq!(stored(&cluster, 0), Some(2));
    tool.delete(node, None).unwrap();
    commit_one_more();
    assert_eq!(stored(&cluster, 0), Some(3));

    // Replacing an offset explicitly is not reported.
    let partition = orders(0);
    connector
        .commit_offsets_for([(partition.clone(), 7)])
        .unwrap();
    assert_eq!(stored(&cluster, 0), Some(7));
    connector.commit_offsets().unwrap();
    assert_eq!(stored(&cluster, 0), Some(7));
    let events = events_so_far(&connector);
    let reports: Vec<Event> = events
        .filter(|event| matches!(event, Event::OffsetOverwritten { .. }))
        .collect();
    let overwritten = |found, stored| Event::OffsetOverwritten {
        topic_partition: partition.clone(),
        found,
        stored,
    };
    assert_eq!(reports, [overwritten(Some(0), 2), overwritten(None, 3)]);
    assert_eq!(connector.stats().offsets_overwritten, 2);
}

#[test]
fn does_not_write_an_unchanged_offset_again() {
    // KAFKA-987: unchanged offsets were written again.
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let mut stream = only_stream(&connector, "orders");
    for count in 1..=3 {
        next(&mut stream).unwrap();
        consume(&mut stream);
        for _ in 0..3 {
            connector.commit_offsets().unwrap();
        }
        assert_eq!(connector.stats().zookeeper_commits, count);
    }
    connector.shutdown();
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let _streams = streams(&connector, "orders", 1);
    connector.commit_offsets().unwrap();
    assert_eq!(
        connector.stats().zookeeper_commits,
        0,
        "a commit of an unchanged offset"
    );
}

#[test]
fn commits_nothing_if_auto_commit_is_disabled() {
    // KAFKA-919: a rebalance committed although automatic commits were off.
    let cluster = cluster_with_orders(2, 10);
    let by_hand = steady_config(&cluster, "g").auto_commit_enable(false);
    let first = connect(by_hand.clone());
    let by_first = Reader::start(streams(&first, "orders", 1));
    by_first.until_numbers(2, 10);
    let second = connect(by_hand.clone());
    let _by_second = Reader::start(streams(&second, "orders", 1));
    wait_until(LIMIT, "a partition for each member", || {
        [&first, &second].map(|member| member.owned_partitions().len()) == [1, 1]
    });
    first.shutdown();
    second.shutdown();
    assert_eq!(stored(&cluster, 0), None);
    assert_eq!(stored(&cluster, 1), None);
    let third = connect(by_hand);
    let by_third = Reader::start(streams(&third, "orders", 1));
    by_third.until_numbers(2, 10);
}
