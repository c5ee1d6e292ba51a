//! Tests of the polls of an async task.

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, Wake, Waker};

use super::*;
use crate::stream::PolledStream;
use crate::tests::simulator::alone;

#[test]
fn a_message_that_no_poll_has_returned_is_not_in_flight() {
    let causes: [fn(&Arc<PartitionTopicInfo>); 3] = [
        |it| assert!(it.seek(0)),
        PartitionTopicInfo::pause,
        PartitionTopicInfo::stop_delivery,
    ];
    for mode in ["next", "return", "ack"] {
        for cause in causes {
            let harness = StreamHarness::with(0, &[("consumed.on", mode)]);
            let mut task = Task::of(&harness);
            assert_eq!(task.poll(), Poll::Pending);
            harness.fetch(plain(0..3), 3);
            assert_eq!(task.wakes(), 1);
            assert_eq!(harness.info.consumed(), Some(0));
            assert!(!harness.info.queue().in_flight().is_any(&[]));
            cause(&harness.info);
            assert_eq!(task.poll(), Poll::Pending);
        }
    }
}

#[test]
fn put_back_consumes_only_the_beginning_of_a_batch() {
    let harness = StreamHarness::new(0);
    harness.fetch(plain(0..6), 6);
    let mut task = Task::of(&harness);
    assert_eq!(task.batch(up_to(4)), Poll::Ready(vec![0, 1, 2, 3]));
    task.stream.put_back(&task.received[1..]);
    assert_eq!(harness.info.consumed(), Some(1));
    assert_eq!(harness.position().offset, 1);
}

#[test]
fn put_back_consumes_nothing_of_a_cancelled_batch() {
    let harness = StreamHarness::new(0);
    harness.fetch(plain(0..2), 2);
    let mut task = Task::of(&harness);
    let limits = BatchLimits {
        wait: Duration::MAX,
        fill: true,
        ..up_to(4)
    };
    assert_eq!(task.batch(limits), Poll::Pending);
    task.stream.put_back(&[]);
    assert_eq!(harness.info.consumed(), Some(0));
}

#[test]
fn a_backlog_yields_to_other_tasks() {
    alone(|| {
        let harness = StreamHarness::with(0, &[("consumed.on", "next")]);
        harness.fetch(plain(0..200), 200);
        let mut task = Task::of(&harness);
        (0..128).for_each(|offset| assert_eq!(task.poll(), Poll::Ready(Ok(offset))));
        assert_eq!(harness.info.consumed(), Some(127));
        assert_eq!((task.poll(), task.wakes()), (Poll::Pending, 1));
        assert_eq!(harness.info.consumed(), Some(128));
        assert!(!harness.info.queue().in_flight().is_any(&[]));
        assert_eq!(task.poll(), Poll::Ready(Ok(128)));
    });
}

#[test]
fn slow_batches_end_a_turn_early() {
    alone(|| {
        let harness = StreamHarness::new(0);
        (0..3).for_each(|offset| harness.fetch(compressed([offset]), offset + 1));
        let mut task = Task::of(&harness);
        for offset in 0..2 {
            assert_eq!(task.poll(), Poll::Ready(Ok(offset)));
            sleep(Duration::from_millis(2));
        }
        assert_eq!((task.poll(), task.wakes()), (Poll::Pending, 1));
    });
}

#[test]
fn a_stream_at_its_limit_sleeps_until_an_acknowledgement() {
    let harness = StreamHarness::with(0, &[("consumed.on", "ack"), ("ack.max.pending", "1")]);
    harness.fetch(plain(0..2), 2);
    harness.fetch(plain(2..4), 4);
    let mut task = Task::of(&harness);
    assert_eq!(task.poll(), Poll::Ready(Ok(0)));
    assert_eq!((task.poll(), task.wakes()), (Poll::Pending, 0));
    task.received[0].ack();
    assert_eq!((task.wakes(), task.poll()), (1, Poll::Ready(Ok(1))));
}

#[test]
fn the_timeout_runs_from_the_first_poll_without_a_message() {
    alone(|| {
        let harness = StreamHarness::with(0, &[("consumer.timeout.ms", "1000")]);
        let (mut task, half) = (Task::of(&harness), Duration::from_millis(500));
        for _ in 0..2 {
            let due = now() + 2 * half;
            for _ in 0..2 {
                assert_eq!((task.poll(), task.stream.due()), (Poll::Pending, Some(due)));
                sleep(half);
            }
            assert_eq!(task.poll(), Poll::Ready(Err(StreamError::Timeout)));
        }
    });
}

#[test]
fn a_cancelled_batch_is_not_committed_and_keeps_its_wait() {
    after_cancelled_batch(|harness, task| {
        let due = task.stream.due();
        assert_eq!(task.stream.prepare_commit().0().unwrap()[0].1, 0);
        sleep(Duration::from_millis(600));
        harness.fetch(plain(2..3), 3);
        assert_eq!((task.wakes(), task.batch(full(9))), (1, Poll::Pending));
        assert_eq!(task.stream.due(), due);
        sleep(Duration::from_millis(400));
        assert_eq!(task.batch(full(9)), Poll::Ready(vec![0, 1, 2]));
    });
}

#[test]
fn the_position_passes_a_batch_only_when_it_is_returned() {
    after_cancelled_batch(|harness, task| {
        let position = || {
            harness
                .info
                .with_state(|state| state.stream_view().returned)
        };
        assert_eq!(position(), Some(0));
        harness.fetch(plain(2..9), 9);
        assert_eq!(task.batch(full(3)), Poll::Ready(vec![0, 1, 2]));
        assert_eq!(position(), Some(3));
    });
}

#[test]
fn a_batch_does_not_wait_after_a_seek_of_another_partition() {
    after_cancelled_batch(|harness, task| {
        let queue = Arc::clone(harness.info.queue());
        PartitionTopicInfo::at(TopicPartition::new("orders", 1), queue, Some(9)).seek(0);
        assert_eq!(task.batch(full(9)), Poll::Ready(vec![0, 1]));
        let position = harness
            .info
            .with_state(|state| state.stream_view().returned);
        assert_eq!(position, Some(2));
    });
}

#[test]
fn the_limits_include_the_messages_of_a_cancelled_batch() {
    after_cancelled_batch(|harness, task| {
        harness.fetch(plain(2..9), 9);
        let bytes = 2 * value(0).len() + 1;
        assert_eq!(task.batch(full(0)), Poll::Ready(vec![]));
        assert_eq!(
            task.batch(BatchLimits { bytes, ..full(9) }),
            Poll::Ready(vec![0, 1, 2])
        );
        assert_eq!((task.batch(full(2)), task.wakes()), (Poll::Pending, 2));
        assert_eq!(task.batch(full(2)), Poll::Ready(vec![3, 4]));
    });
}

#[test]
fn a_cancelled_batch_that_cannot_be_returned_comes_again() {
    after_cancelled_batch(|harness, task| {
        let causes: [fn(&StreamHarness, &mut Task); 4] = [
            |_, task| assert_eq!(task.poll(), Poll::Pending),
            |_, task| assert_eq!(task.batch(full(1)), Poll::Pending),
            |it, _| assert!(it.info.seek(0)),
            |it, _| it.info.pause(),
        ];
        for cause in causes {
            cause(harness, task);
            assert_eq!(task.batch(full(2)), Poll::Pending);
            harness.info.resume();
            assert_eq!(
                (harness.position().offset, harness.info.consumed()),
                (0, Some(0))
            );
            harness.fetch(plain(0..2), 2);
            assert_eq!(task.batch(full(9)), Poll::Pending);
        }
        assert_eq!(task.batch(full(2)), Poll::Ready(vec![0, 1]));
    });
}

#[test]
fn a_batch_is_full_at_the_ack_limit_or_the_end_of_a_job() {
    alone(|| {
        let properties = [("consumed.on", "ack"), ("ack.max.pending", "2")];
        let harness = StreamHarness::with_end(0, Some(3), &properties);
        harness.fetch(plain(0..3), 3);
        let mut task = Task::of(&harness);
        assert_eq!(task.batch(full(9)), Poll::Ready(vec![0, 1]));
        (0..2).for_each(|_| assert_eq!(task.batch(full(9)), Poll::Pending));
        task.received.iter().for_each(Message::ack);
        assert_eq!(task.batch(full(9)), Poll::Ready(vec![2]));
        assert_eq!(harness.info.consumed(), Some(2));
    });
}

#[test]
fn a_timer_wakes_a_blocked_task_for_its_error() {
    alone(|| {
        let harness = StreamHarness::with(0, &[("consumed.on", "ack"), ("ack.max.pending", "1")]);
        harness.fetch(plain(0..2), 2);
        let (mut task, began) = (Task::of(&harness), now());
        assert_eq!(task.poll(), Poll::Ready(Ok(0)));
        task.received.clear();
        while now() - began < Duration::from_secs(10) {
            assert_eq!(task.poll(), Poll::Pending);
            sleep(task.stream.due().unwrap() - now());
        }
        assert_matches!(task.poll(), Poll::Ready(Err(StreamError::Blocked { .. })));
    });
}

/// Runs `test` with each `consumed.on`, after a call has collected the messages 0 and 1.
fn after_cancelled_batch(test: fn(&StreamHarness, &mut Task)) {
    alone(move || {
        for mode in ["next", "return", "ack"] {
            let harness = StreamHarness::with(0, &[("consumed.on", mode)]);
            harness.fetch(plain(0..2), 2);
            let mut task = Task::of(&harness);
            assert_eq!((task.batch(full(9)), task.wakes()), (Poll::Pending, 0));
            assert!(!harness.info.queue().in_flight().is_any(&[]));
            test(&harness, &mut task);
            assert_eq!(harness.events.next_timeout(Duration::ZERO), None);
        }
    });
}

/// Waits up to a second for this number of messages.
fn full(messages: usize) -> BatchLimits {
    BatchLimits {
        fill: true,
        messages: Some(messages),
        ..BatchLimits::default()
    }
}

struct Task {
    stream: PolledStream,
    wakes: Arc<WakeCount>,
    received: Vec<Message>,
}

#[derive(Default)]
struct WakeCount(AtomicUsize);

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Task {
    fn of(harness: &StreamHarness) -> Self {
        Self {
            stream: PolledStream::new(harness.another_stream()),
            wakes: Arc::default(),
            received: Vec::new(),
        }
    }

    /// Polls for the offset of the next message.
    fn poll(&mut self) -> Poll<Result<i64, StreamError>> {
        let polled = self.stream.poll(&Waker::from(Arc::clone(&self.wakes)));
        polled.map(|next| {
            let message = next.unwrap()?;
            self.received.push(message.clone());
            Ok(message.offset())
        })
    }

    /// Polls a new call once, for the offsets of a batch.
    fn batch(&mut self, limits: BatchLimits) -> Poll<Vec<i64>> {
        let task = Waker::from(Arc::clone(&self.wakes));
        self.stream.poll_batch(limits, now(), &task).map(|batch| {
            let batch = batch.unwrap().unwrap();
            self.received.extend_from_slice(&batch);
            batch.iter().map(Message::offset).collect()
        })
    }

    fn wakes(&self) -> usize {
        self.wakes.0.load(Ordering::Relaxed)
    }
}
