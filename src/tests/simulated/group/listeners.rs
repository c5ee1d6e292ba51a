//! Rebalance listeners during a slow shutdown.

use crossbeam_channel::Sender;

use crate::configuration::OffsetsStorage;
use crate::runtime::JoinHandle;
use crate::tests::kit::*;
use crate::zk::SHUTDOWN_GRACE;
use crate::{ConsumerConnector, Error, ListenerResult, RebalanceListener, TopicPartition};

#[test]
fn slow_listener_can_commit_during_a_shutdown() {
    // The shutdown cancelled the commits of the listener.
    simulate(|| {
        for storage in [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka] {
            let cluster = cluster_with_orders(2, 10);
            let settings = steady_config(&cluster, "g").offsets_storage(storage);
            let settings = settings.auto_commit_enable(false);
            let first = connect(settings.clone().consumer_id("a"));

            let (sender, outcome) = unbounded();
            first.set_rebalance_listener(SlowCommit(sender)).unwrap();
            let by_first = Reader::start(streams(&first, "orders", 1));
            by_first.until_numbers(2, 10);
            wait_until(LIMIT, "all messages to be consumed", || {
                let partitions = first.stats().partitions;
                partitions.iter().all(|it| it.consumed == Some(10))
            });
            let second = connect(settings.consumer_id("b"));
            let _by_second = Reader::start(streams(&second, "orders", 1));
            let (committed, leaving) = receive_within(&outcome, seconds(30)).unwrap();
            assert_eq!(committed.unwrap(), [(orders(0), 10), (orders(1), 10)]);
            leaving.join().unwrap();
        }
    });
}

#[test]
fn calls_on_lost_if_the_session_expires_during_shutdown() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 1);
        let settings = steady_config(&cluster, "g").zookeeper_session_timeout(SHORT_SESSION);
        let (connector, calls, _) = blocking_in("lost", settings.drain_timeout(LIMIT));
        let mut stream = only_stream(&connector, "orders");
        // The shutdown waits for this message until the lease ends.
        next(&mut stream).unwrap();
        cluster.sessions.with(|it| it.disconnect(0, 0, 600_000));
        spawn(move || connector.shutdown()).join().unwrap();
        assert_eq!(Vec::from_iter(calls.try_iter()), ["assign", "lost"]);
    });
}

#[test]
fn a_failed_on_revoke_is_reported_with_its_cause() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 1);
        let connector = connect(steady_config(&cluster, "g"));
        connector.set_rebalance_listener(FullDisk).unwrap();
        drop(only_stream(&connector, "orders"));
        let expected = crate::monitoring::Event::ListenerFailed {
            call: "on_revoke",
            reason: String::from("cannot flush: the disk is full"),
        };
        assert!(connector.events().any(|it| it == expected));
    });
}

#[derive(Debug, thiserror::Error)]
#[error("cannot flush")]
struct FlushFailed(#[source] std::io::Error);

struct FullDisk;

impl RebalanceListener for FullDisk {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        Err(FlushFailed(std::io::Error::other("the disk is full")).into())
    }
}

type Committed = Result<Vec<(TopicPartition, i64)>, Error>;

/// Starts a shutdown in a revocation, and commits later. Sends the result and the thread of the shutdown.
struct SlowCommit(Sender<(Committed, JoinHandle<()>)>);

impl RebalanceListener for SlowCommit {
    fn on_revoke(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        let leaving = connector.clone();
        let leaving = spawn(move || leaving.shutdown());
        // Longer than a shutdown waits for ZooKeeper.
        sleep(2 * SHUTDOWN_GRACE);
        self.0.send((connector.commit_offsets(), leaving)).unwrap();
        Ok(())
    }
}
