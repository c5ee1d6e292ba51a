//! Former methods of the connector, and functions at the root.

use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::net::PartitionView;
use kafka_zk_consumer::{Error, Event, OffsetTime, delete_group, registered_brokers};

use super::{cluster, committed, config, connect, offset, orders};
use crate::wait::{LIMIT, wait_for};

#[test]
fn member_id_is_the_name_of_the_registration() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let _stream = connector.create_message_stream("orders").unwrap();
    let ids = cluster
        .zookeeper()
        .local_session()
        .children("/consumers/readers/ids");
    assert_eq!(ids.unwrap(), [connector.member_id()]);
}

#[test]
fn paused_lists_only_paused_partitions() {
    let cluster = cluster(&[("orders", 2)]);
    let connector = connect(config(&cluster));
    let _stream = connector.create_message_stream("orders").unwrap();
    connector.pause(&[orders(1)]).unwrap();
    assert_eq!(connector.paused(), [orders(1)]);
}

#[test]
fn seek_to_time_moves_an_owned_partition() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = connector.create_message_stream("orders").unwrap();
    assert_eq!(
        connector
            .seek_to_time(&orders(0), OffsetTime::Latest)
            .unwrap(),
        3
    );
    cluster.produce("orders", 0, ["d"]).unwrap();
    assert_eq!(offset(stream.next()), 3);
    let refused = connector.seek_to_time(&orders(1), OffsetTime::Latest);
    assert!(matches!(refused, Err(Error::InvalidArgument { .. })));
}

#[test]
fn try_next_returns_the_queued_events() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let _stream = connector.create_message_stream("orders").unwrap();
    let events = Vec::from_iter(std::iter::from_fn(|| connector.events().try_next()));
    assert!(
        events
            .iter()
            .any(|it| matches!(it, Event::RebalanceFinished { .. })),
        "{events:?}"
    );
}

#[test]
fn group_is_deleted_only_without_members() {
    let cluster = cluster(&[("orders", 1)]);
    let of_group = config(&cluster).build().unwrap();
    assert!(delete_group(&of_group).unwrap());
    let mut stream = connect(config(&cluster))
        .create_message_stream("orders")
        .unwrap();
    assert_eq!(offset(stream.next()), 0);
    stream.commit().unwrap();
    assert!(!delete_group(&of_group).unwrap());
    assert_eq!(committed(&cluster, "readers"), [1]);
    drop(stream);
    assert!(delete_group(&of_group).unwrap());
    let group = cluster
        .zookeeper()
        .local_session()
        .exists("/consumers/readers");
    assert!(group.unwrap().is_none());
}

#[test]
fn cluster_view_follows_the_leader() {
    let cluster = EmbeddedCluster::builder().brokers(2).start().unwrap();
    let brokers = registered_brokers(&config(&cluster).build().unwrap()).unwrap();
    let (a, b) = (brokers[0].id, brokers[1].id);
    cluster
        .create_assigned_topic("orders", &[vec![a, b], vec![b]])
        .unwrap();
    let connector = connect(config(&cluster));
    assert_eq!(connector.cluster_view().version(), 0);
    assert_eq!(
        connector.await_cluster_view(0, Duration::from_millis(1)),
        None
    );
    let _stream = connector.create_message_stream("orders").unwrap();
    let view = connector.await_cluster_view(0, Duration::MAX).unwrap();
    let expected = PartitionView {
        leader: Some(a),
        replicas: vec![a, b],
        in_sync: vec![a, b],
    };
    assert_eq!(view.partition(&orders(0)), Some(&expected));
    assert_eq!(view.topic("orders").unwrap().partitions[&1].replicas, [b]);
    assert!(view.brokers().values().eq(&brokers));
    assert_eq!(
        (view.led_by(b), view.topics_in_error().count()),
        (vec![orders(1)], 0)
    );
    cluster.move_leader("orders", 0, b).unwrap();
    let next = || connector.await_cluster_view(view.version(), LIMIT);
    let moved = wait_for(LIMIT, "the new leader", || {
        next().filter(|it| it.led_by(a).is_empty())
    });
    assert_eq!(moved.leader(&orders(0)), Some(&brokers[1]));
    connector.shutdown();
    assert_eq!(connector.await_cluster_view(u64::MAX, Duration::MAX), None);
}
