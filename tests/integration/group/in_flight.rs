//! Rebalances and shutdowns while the application is processing messages.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{
    ConnectorState, ConsumedOn, ConsumerConfigBuilder, ConsumerConnector, Error, Event,
    ListenerResult, Message, MessageStream, RebalanceListener, TopicPartition,
};
use parking_lot::Mutex;

use crate::members::*;
use crate::support::*;

const MINUTE: Duration = Duration::from_secs(60);

/// Commits only when partitions are revoked, and waits long for messages in flight.
fn settings(cluster: &EmbeddedCluster, mode: ConsumedOn) -> ConsumerConfigBuilder {
    quick_config(cluster, "g")
        .consumed_on(mode)
        .auto_commit_interval(Duration::from_secs(3600))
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
    for mode in [ConsumedOn::Next, ConsumedOn::Ack] {
        let cluster = cluster_with_orders(2, 1);
        let first = connect(settings(&cluster, mode).consumer_id("a"));
        let mut stream = only_stream(&first, "orders");
        let messages = [next(&mut stream).unwrap(), next(&mut stream).unwrap()];
        let second = connect(settings(&cluster, mode).consumer_id("b"));
        let joining = thread::spawn(move || only_stream(&second, "orders"));
        wait_until(LIMIT, "a rebalance of the first member", || {
            matches!(first.state(), ConnectorState::Rebalancing { .. })
        });
        // These calls must not wait for the end of the rebalance.
        first.commit_offsets().unwrap();
        first.pause(&[orders(1)]).unwrap();
        if mode == ConsumedOn::Ack {
            messages.iter().for_each(Message::ack);
        }
        let reading = thread::spawn(move || offset_of_next(stream, mode));
        let by_second = joining.join().unwrap();
        assert_eq!(stored(&cluster, 1), Some(1), "{mode}");
        produce_numbers(&cluster, "orders", 2, 1..2);
        assert_eq!(offset_of_next(by_second, mode), 1);
        assert_eq!(reading.join().unwrap(), 1);
    }
}

#[test]
fn shutdown_waits_for_a_thread_pool() {
    let cluster = cluster_with_orders(1, 500);
    let connector = connect(settings(&cluster, ConsumedOn::Ack).ack_max_pending(20));
    let stream = only_stream(&connector, "orders");
    let (sender, receiver) = mpsc::channel::<Message>();
    let reader = thread::spawn(move || {
        for message in stream {
            sender.send(message.unwrap()).unwrap();
        }
    });
    let (progress, has_begun) = mpsc::channel();
    let worker = thread::spawn(move || {
        let mut handled = 0;
        for message in receiver {
            handled += 1;
            message.ack();
            let _ = progress.send(());
        }
        handled
    });
    has_begun.recv().unwrap();
    connector.shutdown();
    reader.join().unwrap();
    assert_eq!(stored(&cluster, 0), Some(worker.join().unwrap()));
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
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(settings(&cluster, ConsumedOn::Next).auto_commit_enable(false));
    let batches = Arc::<AtomicUsize>::default();
    let listener = SlowListener(Arc::clone(&batches));
    connector.set_rebalance_listener(listener).unwrap();
    let mut stream = only_stream(&connector, "orders");
    let reader = thread::spawn(move || -> Result<(), Error> {
        while stream.next_batch(Duration::from_millis(1))?.is_some() {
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
}

#[test]
fn dropping_the_last_stream_waits_for_acks() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(settings(&cluster, ConsumedOn::Ack));
    let mut stream = only_stream(&connector, "orders");
    let messages: Vec<Message> = stream.by_ref().take(10).map(Result::unwrap).collect();
    thread::scope(|scope| {
        scope.spawn(|| {
            for message in messages.iter().rev() {
                thread::sleep(Duration::from_millis(5));
                message.ack();
            }
        });
        drop(stream);
    });
    assert_eq!(stored(&cluster, 0), Some(10));
}

/// Keeps messages until their partitions are revoked.
struct Buffer(Arc<Mutex<Vec<Message>>>);

impl RebalanceListener for Buffer {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0.lock().drain(..).for_each(|message| message.ack());
        Ok(())
    }
}

#[test]
fn last_commit_includes_acks_in_on_revoke() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(settings(&cluster, ConsumedOn::Ack).drain_timeout(Duration::ZERO));
    let buffer = Arc::default();
    let listener = Buffer(Arc::clone(&buffer));
    connector.set_rebalance_listener(listener).unwrap();
    let mut stream = only_stream(&connector, "orders");
    *buffer.lock() = stream.by_ref().take(10).map(Result::unwrap).collect();
    connector.shutdown();
    assert_eq!(stored(&cluster, 0), Some(10));
}

#[test]
fn acks_stay_valid_after_a_skipped_message() {
    let cluster = cluster_with_orders(1, 20);
    cluster.corrupt("orders", 0, 10).unwrap();
    let connector = connect(settings(&cluster, ConsumedOn::Ack));
    let mut stream = only_stream(&connector, "orders");
    let mut messages: Vec<Message> = (0..10).map(|_| next(&mut stream).unwrap()).collect();
    assert!(next(&mut stream).is_err());
    connector.skip_bad_message(&orders(0)).unwrap();
    messages.extend((11..20).map(|_| next(&mut stream).unwrap()));
    assert_eq!(connector.commit_offsets().unwrap()[0].1, 0);
    messages.iter().rev().for_each(Message::ack);
    assert_eq!(connector.commit_offsets().unwrap()[0].1, 20);
}

#[test]
fn counts_acks_during_seeks_once() {
    let cluster = cluster_with_orders(1, 200);
    // A message that stays counted after its acknowledgement would stop the stream.
    let connector = connect(settings(&cluster, ConsumedOn::Ack).ack_max_pending(20));
    let stream = only_stream(&connector, "orders");
    let (sender, receiver) = mpsc::channel::<Message>();
    let receiver = Mutex::new(receiver);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                loop {
                    let next = receiver.lock().recv();
                    let Ok(message) = next else { return };
                    message.ack();
                    message.acker().ack();
                }
            });
        }
        scope.spawn(move || stream.for_each(|message| sender.send(message.unwrap()).unwrap()));
        let mut random = Random::new(5);
        for _ in 0..200 {
            let offset = i64::try_from(random.below(200)).unwrap();
            connector.seek(&orders(0), offset).unwrap();
            thread::sleep(random.millis(0, 5));
        }
        wait_until(LIMIT, "all acknowledgements", || {
            let stats = &connector.stats().partitions[0];
            (stats.consumed, stats.unacknowledged) == (Some(200), 0)
        });
        connector.shutdown();
    });
    assert_eq!(stored(&cluster, 0), Some(200));
}

#[test]
fn reports_an_expired_drain_timeout() {
    let cluster = cluster_with_orders(1, 1);
    let connector = connect(quick_config(&cluster, "g"));
    let mut stream = connector.create_message_stream("orders").unwrap();
    stream.next().unwrap().unwrap();
    cluster.add_partitions("orders", 2).unwrap();
    wait_for_event(&connector.events(), "a warning", |event| {
        *event == Event::DrainTimedOut
    });
}
