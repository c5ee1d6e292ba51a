//! Lifetime of a member: clones, streams, drops and panics.

use std::assert_matches;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::{ConnectorState, Event, IncompleteReason};
use kafka_zk_consumer::{
    ConsumerConnector, ListenerResult, MessageStream, RebalanceListener, TopicPartition,
};

use crate::kit::*;
use crate::support::*;

/// Listener that owns a clone of its connector.
#[derive(Default)]
struct Keeper(Option<ConsumerConnector>);

impl RebalanceListener for Keeper {
    fn on_assign(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0 = Some(connector.clone());
        Ok(())
    }
}

fn stream_alone(cluster: &EmbeddedCluster) -> MessageStream {
    let connector = connect(steady_config(cluster, "g"));
    connector.set_rebalance_listener(Keeper::default()).unwrap();
    only_stream(&connector, "orders")
}

#[test]
fn member_lives_until_its_stream_is_dropped() {
    let cluster = cluster_with_orders(1, 10);
    let sessions = cluster.zookeeper().sessions().len();
    let mut stream = stream_alone(&cluster);
    for offset in 0..10 {
        assert_eq!(next(&mut stream).unwrap().offset(), offset);
    }
    assert_eq!(cluster.zookeeper().sessions().len(), sessions + 1);
    drop(stream);
    // The drop can be a failure, so its commit covers none of the messages.
    assert_eq!(stored(&cluster, 0), Some(0));
    assert_eq!(cluster.zookeeper().sessions().len(), sessions);
}

#[test]
fn dropping_the_last_handle_closes_the_session() {
    let cluster = quick_cluster().start().unwrap();
    let sessions = cluster.zookeeper().sessions().len();
    let connector = connect(steady_config(&cluster, "g"));
    let clone = connector.clone();
    let none = connector.create_message_streams([("orders", 0); 0]);
    assert!(none.unwrap().is_empty());
    drop(connector);
    assert_matches!(clone.state(), ConnectorState::Consuming { .. });
    drop(clone);
    assert_eq!(cluster.zookeeper().sessions().len(), sessions);
}

#[test]
fn dropping_the_last_stream_shuts_the_member_down() {
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let mut streams = streams(&connector, "orders", 2);
    streams.pop();
    assert_matches!(connector.state(), ConnectorState::Consuming { .. });
    streams.pop();
    assert_eq!(connector.state(), ConnectorState::ShutDown);
}

#[test]
fn panic_of_one_reader_ends_the_other_streams() {
    let cluster = cluster_with_orders(2, 1);
    let connector = connect(steady_config(&cluster, "g"));
    let mut streams = streams(&connector, "orders", 2);
    let mut waiting = streams.pop().unwrap();
    // The shutdown would drop a message that is still queued.
    next(&mut waiting).unwrap();
    consume(&mut waiting);
    let waiting = std::thread::spawn(move || waiting.count());
    let panicking = std::thread::spawn(move || {
        next(&mut streams[0]).unwrap();
        panic!("on purpose");
    });
    assert!(panicking.join().is_err());
    assert_eq!(waiting.join().unwrap(), 0);
    wait_until(LIMIT, "the end of the member", || {
        connector.state() == ConnectorState::ShutDown
    });
}

#[test]
fn panic_of_one_reader_fails_a_job_with_a_time_limit() {
    let cluster = cluster_with_orders(2, 3);
    let connector = connect(steady_config(&cluster, "g").stop_at_end(true));
    connector.stop_after(10 * LIMIT).unwrap();
    let mut streams = streams(&connector, "orders", 2);
    let other = streams.pop().unwrap();
    let mut failing = streams.pop().unwrap();
    let panicking = std::thread::spawn(move || {
        next(&mut failing).unwrap();
        panic!("on purpose");
    });
    wait_until(LIMIT, "the end of the member", || {
        connector.state() == ConnectorState::ShutDown
    });
    assert!(panicking.join().is_err());

    // The last stream also reports the partition of the dropped one.
    let reasons = Vec::from_iter(other.map(|it| it.unwrap_err().incomplete_reason()));
    assert_eq!(reasons, [Some(IncompleteReason::ShutDown); 2]);
}

#[test]
fn clones_share_one_member() {
    fn is_shared<T: Clone + Send + Sync>(_: &T) {}
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    is_shared(&connector);
    let clone = connector.clone();
    let stream = std::thread::spawn(move || only_stream(&clone, "orders"));
    let stream = stream.join().unwrap();
    assert_eq!(connector.owned_partitions().len(), 1);
    connector.clone().shutdown();
    assert_eq!(stream.count(), 0);
    assert_eq!(connector.state(), ConnectorState::ShutDown);
}

#[test]
fn reports_the_partitions_of_a_dropped_stream() {
    // A thread that panicked dropped its stream, and its partitions stayed owned but unread without a report.
    let cluster = cluster_with_orders(2, 10);
    let connector = connect(steady_config(&cluster, "g"));
    let dropped = |stream: MessageStream| {
        drop(stream);
        events_so_far(&connector)
            .find(|event| matches!(event, Event::StreamDropped { .. }))
            .map(|event| event.to_string())
    };
    // Dropping the last stream shuts the member down.
    let mut streams = streams(&connector, "orders", 4);
    let last = streams.pop();
    next(&mut streams[0]).unwrap();
    streams[0].commit().unwrap();
    let texts: Vec<_> = streams.drain(..2).map(dropped).collect();
    let unread = "stream dropped; until the shutdown, nothing reads";
    let text = |partition| Some(format!("{unread} orders/{partition}"));
    assert_eq!(texts, [text(0), text(1)]);
    let idle = format!("{unread} the partitions that it gets later");
    assert_eq!(dropped(streams.remove(0)), Some(idle));
    assert_eq!(last.and_then(dropped), None);

    let job = connect(steady_config(&cluster, "h").stop_at_end(true));
    let stream = job.create_message_stream("orders").unwrap();
    assert_eq!(stream.count(), 20);
    let connector = connect(steady_config(&cluster, "i"));
    let stream = connector.create_message_stream("orders").unwrap();
    connector.shutdown();
    drop(stream);
    for connector in [job, connector] {
        let is_dropped = |event| matches!(event, Event::StreamDropped { .. });
        assert!(
            !connector.events().any(is_dropped),
            "a report after the end"
        );
    }
}
