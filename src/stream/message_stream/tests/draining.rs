//! Tests of the wait for messages in flight, in a rebalance or a shutdown.

use crate::stream::in_flight::drain::Drain;

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// Stops the delivery as a rebalance does.
fn stop_delivery(info: &Arc<PartitionTopicInfo>) {
    info.stop_delivery();
    info.queue().clear();
}

fn drain(info: &PartitionTopicInfo) {
    Drain::new().wait([info.queue()].into_iter(), || false, HOUR, || false);
}

/// Returns whether a message of the stream is in flight.
fn is_in_flight(drain: &Drain, info: &PartitionTopicInfo) -> bool {
    let is_in_flight = std::cell::Cell::new(false);
    drain.wait(
        [info.queue()].into_iter(),
        || false,
        HOUR,
        || {
            is_in_flight.set(true);
            true
        },
    );
    is_in_flight.get()
}

fn harness(mode: &str) -> StreamHarness {
    let harness = StreamHarness::with(0, &[("consumed.on", mode)]);
    harness.fetch(plain(0..3), 3);
    harness
}

/// A rebalance can start a partition after `stop` has stopped the others.
#[test]
fn a_partition_delivers_nothing_once_the_shutdown_has_begun() {
    for mode in ["drop", "return", "ack"] {
        let mut harness = harness(mode);
        harness.shutdown_begun.stop();
        assert_eq!(harness.drain(), [0; 0], "{mode}");
        assert_eq!(harness.info.consumed(), Some(0), "{mode}");
    }
}

#[test]
fn waits_until_a_message_is_consumed_and_delivers_no_more() {
    in_many_orders(|| {
        for mode in ["next", "ack"] {
            // The drop of the other fields would begin a shutdown.
            let harness = harness(mode);
            let (info, mut stream) = (harness.info, harness.stream);
            let message = stream.next().unwrap().unwrap();
            let is_processed = Arc::new(Mutex::new(false));
            let of_reader = Arc::clone(&is_processed);
            stop_delivery(&info);
            let reader = spawn(move || {
                *of_reader.lock() = true;
                if mode == "ack" {
                    message.ack();
                }
                assert!(stream.next().is_none());
            });
            drain(&info);
            assert!(*is_processed.lock(), "{mode}");
            assert_eq!(info.consumed(), Some(1));
            info.queue().close();
            reader.join().unwrap();
        }
    });
}

#[test]
fn an_idle_stream_has_nothing_in_flight() {
    let drain = Drain::new();
    for mode in ["next", "ack", "return"] {
        let mut harness = harness(mode);
        let is_busy = |harness: &StreamHarness| is_in_flight(&drain, &harness.info);
        assert!(!is_busy(&harness), "nothing was read");
        assert!(harness.stream.peek().unwrap().is_some());
        assert!(!is_busy(&harness), "a peeked message is not in flight");
        let message = harness.stream.next().unwrap().unwrap();
        assert_eq!(is_busy(&harness), mode != "return");
        if mode == "ack" {
            message.ack();
        }
        harness.stream.commit().unwrap();
        assert!(!is_busy(&harness), "committed");
        let rest = harness.stream.next_batch(up_to(2)).unwrap().unwrap();
        assert_eq!((rest.len(), harness.drain()), (2, vec![]));
        assert_eq!(is_busy(&harness), mode == "ack");
        drop(rest);
        assert!(!is_busy(&harness), "no acknowledgement can follow");
    }
}

#[test]
fn does_not_wait_for_dropped_streams_or_threads_that_shut_down() {
    let waits = |mode, prepare: fn(&Drain, StreamHarness) -> Arc<PartitionTopicInfo>| {
        let mut harness = harness(mode);
        let _held = harness.stream.next().unwrap().unwrap();
        let drain = Drain::new();
        let info = prepare(&drain, harness);
        is_in_flight(&drain, &info)
    };
    let dropped = |_: &Drain, harness: StreamHarness| harness.info;
    let leaving = |drain: &Drain, harness: StreamHarness| {
        drain.ignore_caller();
        let info = Arc::clone(&harness.info);
        std::mem::forget(harness);
        info
    };
    assert!(!waits("next", dropped));
    assert!(!waits("next", leaving));
    assert!(waits("ack", dropped), "its message can be acknowledged");
    assert!(waits("ack", leaving));
}

#[test]
fn a_draining_partition_can_be_sought_and_paused() {
    let mut harness = harness("next");
    harness.stream.next().unwrap().unwrap();
    stop_delivery(&harness.info);
    harness.info.pause();
    assert!(harness.info.seek(7));
    assert_eq!(harness.stream.commit().unwrap()[0].1, 7);
    harness.info.revoke();
    assert!(!harness.info.seek(8));
}

#[test]
fn without_time_it_does_not_wait() {
    let mut harness = harness("next");
    harness.stream.next().unwrap().unwrap();
    Drain::new().wait(
        [harness.info.queue()].into_iter(),
        || false,
        Duration::ZERO,
        || panic!("it waits"),
    );
}

#[test]
fn a_batch_that_is_still_collected_is_discarded() {
    in_many_orders(|| {
        for mode in ["next", "ack"] {
            // The drop of the other fields would begin a shutdown.
            let harness = harness(mode);
            let (info, mut stream) = (harness.info, harness.stream);
            let limits = BatchLimits {
                wait: HOUR,
                fill: true,
                ..BatchLimits::default()
            };
            let reader = spawn(move || stream.next_batch(limits));
            wait_for(None, || info.queue().entries() == 0);
            stop_delivery(&info);
            drain(&info);
            assert_eq!(info.consumed(), Some(0), "{mode}");
            info.queue().close();
            assert!(reader.join().unwrap().unwrap().is_none());
        }
    });
}

#[test]
fn a_batch_does_not_mix_messages_of_two_assignments() {
    // Without time to drain, the same messages can come before the stream has noticed the rebalance.
    in_many_orders(|| {
        let limits = BatchLimits {
            wait: HOUR,
            fill: true,
            messages: Some(4),
            ..BatchLimits::default()
        };
        let mut harness = harness("next");
        let queue = Arc::clone(harness.info.queue());
        let mut stream = harness.another_stream();
        let reader = spawn(move || stream.next_batch(limits).unwrap().unwrap());
        wait_for(None, || queue.entries() == 0);
        stop_delivery(&harness.info);
        let partition = harness.info.topic_partition().clone();
        harness.info = PartitionTopicInfo::at(partition, queue, Some(0));
        harness.fetch(plain(0..4), 4);
        let batch = reader.join().unwrap();
        let offsets: Vec<i64> = batch.iter().map(Message::offset).collect();
        assert_eq!(offsets, [0, 1, 2, 3]);
    });
}

#[test]
fn markers_of_a_revoked_partition_do_not_count_as_consumed() {
    // Messages before the markers were dropped, and the last commit must not pass them.
    let mut harness = StreamHarness::new(8);
    harness.fetch(plain(8..9), 9);
    let set = transactions();
    harness.fetch(&set[set.len() - 78..], 10);
    harness.info.stop_delivery();
    assert_eq!(harness.next(), Some(Err(StreamError::Timeout)));
    assert_eq!(harness.info.consumed(), Some(8));
}

#[test]
fn keeps_a_batch_while_one_of_its_partitions_delivers() {
    in_many_orders(|| {
        let mut harness = harness("next");
        let queue = Arc::clone(harness.info.queue());
        let other = TopicPartition::new("orders", 1);
        harness.info = PartitionTopicInfo::at(other, Arc::clone(&queue), Some(0));
        harness.fetch(plain(0..1), 1);
        let limits = BatchLimits {
            fill: true,
            ..HOUR.into()
        };
        let reader = spawn(move || harness.stream.next_batch(limits));
        wait_for(None, || harness.info.stats().position == Some(1));
        harness.info.stop_delivery();
        queue.close();
        let batch = reader.join().unwrap().unwrap();
        assert_eq!(batch.map(|batch| batch.len()), Some(4));
    });
}

#[test]
fn a_message_is_in_flight_in_the_thread_that_read_it() {
    let by_batch = |stream: &mut MessageStream| drop(stream.next_batch(up_to(1)).unwrap());
    let reads: [fn(&mut MessageStream); 2] = [by_batch, |stream| drop(stream.next().unwrap())];
    for read in reads {
        let mut harness = harness("next");
        read(&mut harness.stream);
        thread::scope(|scope| {
            scope.spawn(|| read(&mut harness.stream));
        });
        let drain = Drain::new();
        drain.ignore_caller();
        assert!(is_in_flight(&drain, &harness.info));
    }
}
