//! Threads that end while another thread shuts their member down. A simulation has no destructors of threads.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use crate::configuration::ConsumedOn;
use crate::embedded::EmbeddedCluster;
use crate::monitoring::ConnectorState;
use crate::support::{LIMIT, wait_until};
use crate::{ConsumerConfigBuilder, ConsumerConnector, Error, MessageStream};

#[test]
fn a_thread_that_drops_its_stream_outlives_the_shutdown() {
    for (name, has_hook, count) in [("reader", false, 1), ("main", true, 1), ("main", false, 2)] {
        println!("name {name:?}, has_hook {has_hook:?}");
        let cluster = slow_cluster();
        let connector = connect(config(&cluster).consumed_on(ConsumedOn::Ack));
        if has_hook {
            connector.set_commit_hook(|_| Ok(()));
        }
        let mut streams = connector.create_message_streams([("t", count)]).unwrap();
        let mut stream = streams.get_mut("t").unwrap().remove(0);
        let message = stream.next().unwrap().unwrap();
        let shutdown = begin_shutdown(&connector);
        let reader = thread::Builder::new().name(name.into()).spawn(move || {
            drop(stream);
            // The commit would miss this message if the drop waited.
            message.ack();
        });
        reader.unwrap().join().unwrap();
        assert_eq!(connector.state(), ConnectorState::ShutDown, "{name}");
        assert_eq!(connector.stats().partitions[0].committed, Some(1));
        shutdown.join().unwrap();
    }
}

#[test]
fn a_hook_can_join_the_thread_that_drops_the_stream() {
    let cluster = slow_cluster();
    // A wait at the end of the reader would last for this hour.
    let config = config(&cluster).drain_timeout(Duration::from_secs(3600));
    let connector = connect(config);
    let mut stream = connector.create_message_stream("t").unwrap();
    stream.nth(1).unwrap().unwrap();
    let shutdown_begun = connector.core.delivery.shutdown_begun.clone();
    let reader = Mutex::new(Some(thread::spawn(move || {
        shutdown_begun.wait(LIMIT);
        drop(stream);
    })));
    connector.set_commit_hook(move |_| {
        if let Some(reader) = reader.lock().take() {
            reader.join().unwrap();
        }
        Ok(())
    });
    let shutdown = begin_shutdown(&connector);
    wait_until(LIMIT, "the shutdown", || shutdown.is_finished());
    assert_eq!(connector.stats().partitions[0].committed, Some(1));
}

#[test]
fn a_thread_whose_join_is_ended_outlives_the_shutdown() {
    let cluster = slow_cluster();
    let owner = connect(config(&cluster).consumer_id("b"));
    let mut stream = owner.create_message_stream("t").unwrap();
    // The owner keeps its partition while this message is in flight.
    stream.next().unwrap().unwrap();
    let connector = connect(config(&cluster).consumer_id("a"));
    let handle = connector.clone();
    let joining = thread::spawn(move || handle.create_message_stream("t"));
    wait_until(LIMIT, "the join", || {
        connector.state() != ConnectorState::Created
    });
    let shutdown = begin_shutdown(&connector);
    assert!(matches!(joining.join().unwrap(), Err(Error::Closed)));
    assert_eq!(connector.state(), ConnectorState::ShutDown);
    shutdown.join().unwrap();
}

#[test]
fn the_drop_of_a_hook_can_join_the_reading_thread() {
    struct LateReader(Mutex<Option<MessageStream>>);
    impl Drop for LateReader {
        fn drop(&mut self) {
            let stream = self.0.lock().take();
            thread::spawn(move || drop(stream)).join().unwrap();
        }
    }
    let cluster = slow_cluster();
    let connector = connect(config(&cluster).drain_timeout(Duration::from_secs(3600)));
    let stream = connector.create_message_stream("t").unwrap();
    let reader = LateReader(Mutex::new(Some(stream)));
    connector.set_commit_hook(move |_| {
        let _owned = &reader;
        Ok(())
    });
    let shutdown = begin_shutdown(&connector);
    wait_until(LIMIT, "the shutdown", || shutdown.is_finished());
}

#[test]
fn main_can_acknowledge_what_a_joined_reader_returns() {
    let cluster = slow_cluster();
    let config = config(&cluster).consumed_on(ConsumedOn::Ack);
    let main = thread::Builder::new().name("main".into()).spawn(|| {
        let connector = connect(config);
        let mut stream = connector.create_message_stream("t").unwrap();
        let message = stream.next().unwrap().unwrap();
        let shutdown = begin_shutdown(&connector);
        let reader = thread::spawn(move || {
            drop(stream);
            message
        });
        reader.join().unwrap().ack();
        (connector, shutdown)
    });
    let (connector, shutdown) = main.unwrap().join().unwrap();
    assert_eq!(connector.state(), ConnectorState::ShutDown);
    assert_eq!(connector.stats().partitions[0].committed, Some(1));
    shutdown.join().unwrap();
}

/// Starts a cluster in which a shutdown takes longer than the end of a thread.
fn slow_cluster() -> EmbeddedCluster {
    let cluster = EmbeddedCluster::builder().topic("t", 1, 1).start().unwrap();
    cluster.produce("t", 0, ["a", "b"]).unwrap();
    cluster.zookeeper().delay(Duration::from_millis(10));
    cluster
}

fn config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    cluster.consumer_config("g").drain_timeout(LIMIT)
}

fn connect(config: ConsumerConfigBuilder) -> ConsumerConnector {
    ConsumerConnector::connect(config.build().unwrap()).unwrap()
}

fn begin_shutdown(connector: &ConsumerConnector) -> JoinHandle<()> {
    let handle = connector.clone();
    let shutdown = thread::spawn(move || handle.shutdown());
    connector.core.delivery.shutdown_begun.wait(LIMIT);
    shutdown
}
