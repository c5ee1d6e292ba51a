//! Rebalances and shutdowns while the application is processing messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::configuration::ConsumedOn;
use crate::embedded::EmbeddedCluster;
use crate::monitoring::ConnectorState;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{
    ConsumerConfigBuilder, ConsumerConnector, Error, ListenerResult, Message, MessageStream,
    RebalanceListener, TopicPartition,
};

const MINUTE: Duration = seconds(60);

/// Commits only when partitions are revoked, and waits long for messages in flight.
fn settings(cluster: &EmbeddedCluster, mode: ConsumedOn) -> ConsumerConfigBuilder {
    steady_config(cluster, "g")
        .consumed_on(mode)
        .auto_commit_interval(seconds(3600))
        .drain_timeout(MINUTE)
}

fn offset_of_next(mut stream: MessageStream, mode: ConsumedOn) -> i64 {
    let message = next(&mut stream).unwrap();
    if mode == ConsumedOn::Ack {
        message.ack();
    }
    message.offset()
}

#[test]
fn next_owner_repeats_nothing_that_was_in_flight() {
    simulate(|| {
        for mode in [ConsumedOn::Next, ConsumedOn::Ack] {
            let cluster = cluster_with_orders(2, 1);
            let first = connect(settings(&cluster, mode).consumer_id("a"));
            let mut stream = only_stream(&first, "orders");
            let messages = [next(&mut stream).unwrap(), next(&mut stream).unwrap()];
            let second = connect(settings(&cluster, mode).consumer_id("b"));
            let joining = spawn(move || only_stream(&second, "orders"));
            wait_until(LIMIT, "a rebalance of the first member", || {
                matches!(first.state(), ConnectorState::Rebalancing { .. })
            });
            // These calls must not wait for the end of the rebalance.
            first.commit_offsets().unwrap();
            first.pause(&[orders(1)]).unwrap();
            if mode == ConsumedOn::Ack {
                messages.iter().for_each(Message::ack);
            }
            let reading = spawn(move || offset_of_next(stream, mode));
            let by_second = joining.join().unwrap();
            assert_eq!(stored(&cluster, 1), Some(1), "{mode}");
            produce_numbers(&cluster, "orders", 2, 1..2);
            assert_eq!(offset_of_next(by_second, mode), 1);
            assert_eq!(reading.join().unwrap(), 1);
        }
    });
}

#[test]
fn shutdown_waits_for_a_thread_pool() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 500);
        let connector = connect(settings(&cluster, ConsumedOn::Ack).ack_max_pending(20));
        let stream = only_stream(&connector, "orders");
        let (sender, receiver) = unbounded::<Message>();
        let reader = spawn(move || {
            for message in stream {
                sender.send(message.unwrap()).unwrap();
            }
        });
        let (progress, has_begun) = unbounded();
        let worker = spawn(move || {
            let mut handled = 0;
            while let Ok(message) = receive_within(&receiver, LIMIT) {
                handled += 1;
                message.ack();
                let _ = progress.send(());
            }
            handled
        });
        receive_within(&has_begun, LIMIT).unwrap();
        connector.shutdown();
        reader.join().unwrap();
        assert_eq!(stored(&cluster, 0), Some(worker.join().unwrap()));
    });
}

#[test]
fn the_warning_for_an_unread_stream_advises_no_commit() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = cluster_with_orders(1, 1);
            let config = settings(&cluster, ConsumedOn::Next).drain_timeout(millis(1));
            let connector = connect(config);
            let mut stream = only_stream(&connector, "orders");
            next(&mut stream).unwrap();
            scope(|scope| _ = scope.spawn(|| connector.shutdown()));
        });
    });
    let warning = log
        .lines()
        .find(|it| it.contains("drain.timeout.ms"))
        .expect(&log);
    // The last message may be unfinished, and a commit would lose it.
    assert!(!warning.contains("commit"), "{warning}");
}

/// Lets the reader finish a few batches while a shutdown is under way.
struct SlowListener(Arc<AtomicUsize>);

impl RebalanceListener for SlowListener {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        let before = self.0.load(Ordering::Relaxed);
        wait_until(LIMIT, "the reader continues", || {
            self.0.load(Ordering::Relaxed) > before + 2
        });
        Ok(())
    }
}

#[test]
fn a_loop_that_commits_each_batch_ends_without_an_error() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let connector = connect(settings(&cluster, ConsumedOn::Next).auto_commit_enable(false));
        let batches = Arc::<AtomicUsize>::default();
        let listener = SlowListener(Arc::clone(&batches));
        connector.set_rebalance_listener(listener).unwrap();
        let mut stream = only_stream(&connector, "orders");
        let reader = spawn(move || -> Result<(), Error> {
            while stream.next_batch(millis(1))?.is_some() {
                stream.commit()?;
                batches.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        });
        wait_until(LIMIT, "everything is committed", || {
            stored(&cluster, 0) == Some(10)
        });
        connector.shutdown();
        reader.join().unwrap().unwrap();
    });
}

#[test]
fn dropping_the_last_stream_waits_for_acks() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let connector = connect(settings(&cluster, ConsumedOn::Ack));
        let mut stream = only_stream(&connector, "orders");
        let messages: Vec<Message> = stream.by_ref().take(10).map(Result::unwrap).collect();
        scope(|scope| {
            scope.spawn(|| {
                for message in messages.iter().rev() {
                    sleep(millis(5));
                    message.ack();
                }
            });
            drop(stream);
        });
        assert_eq!(stored(&cluster, 0), Some(10));
    });
}
