use std::sync::Barrier;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use std::{hint, thread};

use crossbeam_channel::bounded;

use crate::error::StreamError;
use crate::fetch::buffer_pool::{BufferPool, PooledBuffer};
use crate::fetch::chunk_queue::Taken;
use crate::fetch::fetch_position::UnverifiedPosition;
use crate::protocol::AbortedTransactions;

use crate::fetch::{StoppedAt, Verdict};

use super::*;

fn too_large(info: &PartitionTopicInfo) -> StreamError {
    StreamError::TooLarge {
        topic_partition: info.topic_partition().clone(),
        offset: 5,
        fetch_size: 10,
        needed: Some(12),
    }
}

fn info(start: Option<i64>) -> Arc<PartitionTopicInfo> {
    let queue = ChunkQueue::new(10, 1000);
    PartitionTopicInfo::new(TopicPartition::new("orders", 3), queue, start)
}

fn chunk(info: &Arc<PartitionTopicInfo>, fetch_offset: i64, epoch: u64) -> Chunk {
    let (waiter, _token) = bounded(1);
    Chunk {
        info: Arc::clone(info),
        epoch,
        fetch_offset,
        begins_entry: false,
        is_continued: false,
        high_watermark: Some(100),
        message_set: PooledBuffer::new(vec![1], &BufferPool::new(0)),
        aborted: AbortedTransactions::default(),
        charge: info.queue.reserve(1, &waiter).unwrap(),
    }
}

#[test]
fn expects_responses_of_the_last_size_within_the_fetch_size() {
    let info = info(Some(5));
    assert_eq!(info.estimate().bytes(1000), 1000, "nothing is known yet");
    info.estimate().update(10);
    assert_eq!(info.estimate().bytes(1_000_000), size_estimate::MIN_BYTES);
    info.estimate().update(9000);
    assert_eq!(info.estimate().bytes(1_000_000), 18_000);
    assert_eq!(info.estimate().bytes(10_000), 10_000);
    // One message can be larger than the fetch size. The second attempt must reserve room for it.
    assert_eq!(info.estimate().bytes(1000), 9000);
}

#[test]
fn a_chunk_moves_the_fetched_offset_once() {
    // KAFKA-4384: the fetch position moved before the messages were queued.
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    assert_eq!((info.fetched(), info.consumed()), (Some(9), Some(5)));
    assert!(
        !info.enqueue(chunk(&info, 5, 0), 9),
        "a second fetcher came too late"
    );
    assert_eq!(info.queue.len(), 1);
    assert_eq!(info.stats().lag(), Some(91));
}

#[test]
fn a_reset_after_queued_chunks_keeps_the_consumed_offset() {
    // Kafka 0.8.2.2: the consumed offset moved at once, so queued messages were lost or repeated.
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    assert!(info.resets().apply(0, 0));
    assert_eq!((info.fetched(), info.consumed()), (Some(0), Some(5)));
    assert!(matches!(
        info.queue.take(None),
        Taken::Entry(QueueEntry::Messages(_))
    ));
    let Taken::Entry(QueueEntry::Reposition { offset, .. }) = info.queue.take(None) else {
        panic!("the reset follows the chunk");
    };
    assert_eq!(offset, 0);
}

/// Fetches 5 to 8 in a batch of leader epoch 3. Returns the position that the next leader must verify.
fn fetch_batch(info: &Arc<PartitionTopicInfo>) -> UnverifiedPosition {
    let length_epoch_and_magic = [0, 0, 0, 49, 0, 0, 0, 3, 2];
    let mut batch = [&5_i64.to_be_bytes()[..], &length_epoch_and_magic].concat();
    batch.resize(61, 0);
    let message_set = PooledBuffer::new(batch, &BufferPool::new(0));
    let chunk = Chunk {
        message_set,
        ..chunk(info, 5, 0)
    };
    assert!(info.enqueue(chunk, 9));
    info.leaders().record_change();
    let FetchPosition::Unverified(position) = info.fetch_position() else {
        panic!("the epoch of the last batch is known");
    };
    assert_eq!(position.last_batch.leader_epoch, 3);
    position
}

#[test]
fn verifies_the_position_once_for_each_leader() {
    let info = info(Some(5));
    info.leaders().record_change();
    let at = |offset| FetchPosition::At { offset, epoch: 0 };
    assert_eq!(info.fetch_position(), at(5), "nothing was fetched");
    let position = fetch_batch(&info);
    info.leaders().set_verified(&position);
    assert_eq!(info.fetch_position(), at(9));
    info.leaders().record_change();
    info.leaders().set_verified(&position);
    assert!(matches!(
        info.fetch_position(),
        FetchPosition::Unverified(_)
    ));
}

#[test]
fn truncation_drops_the_queue_and_bounds_commits() {
    for (consumed, next) in [(6, 6), (8, 7)] {
        let info = info(Some(5));
        let position = fetch_batch(&info);
        info.mark_consumed(consumed, 0);
        assert!(info.leaders().truncate(7, &position));
        info.mark_consumed(9, 0);
        assert_eq!(
            (info.fetched(), info.commits().next_offset()),
            (Some(next), Some(next))
        );
        assert!(
            !info.leaders().truncate(7, &position),
            "it was truncated before"
        );
    }
}

#[test]
fn a_first_position_counts_as_consumed() {
    let info = info(None);
    assert_eq!(
        info.fetch_position(),
        FetchPosition::Unresolved { epoch: 0 }
    );
    assert!(info.resets().apply(42, 0));
    assert_eq!(info.consumed(), Some(42));
    assert_eq!(
        info.fetch_position(),
        FetchPosition::At {
            offset: 42,
            epoch: 0
        }
    );
}

#[test]
fn a_second_corrupt_fetch_confirms_the_damage() {
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    assert_eq!(info.bad_messages().suspect(7, 6, 0), Verdict::FetchAgain);
    assert_eq!(
        info.fetch_position(),
        FetchPosition::At {
            offset: 6,
            epoch: 1
        }
    );
    assert!(!info.is_current(0), "what was queued is dropped");
    assert_eq!(info.bad_messages().suspect(7, 6, 1), Verdict::Confirmed);
}

#[test]
fn corruption_after_queued_messages_keeps_the_queue() {
    // Valid messages before the damaged one are still in the queue and must not be dropped.
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    assert_eq!(info.bad_messages().suspect(9, 9, 0), Verdict::FetchAgain);
    assert!(info.is_current(0), "5 to 8 are still to be delivered");
    assert_eq!(
        info.fetch_position(),
        FetchPosition::At {
            offset: 9,
            epoch: 0
        }
    );
    assert_eq!(info.bad_messages().suspect(9, 9, 0), Verdict::Confirmed);
}

#[test]
fn a_late_report_of_a_bad_message_stops_nothing() {
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    assert!(
        !info
            .bad_messages()
            .enqueue(StoppedAt::before(5), 0, too_large(&info))
    );
    assert_eq!(info.stats().stopped_at, None);
}

#[test]
fn a_bad_message_stops_fetching_until_it_is_skipped() {
    let info = info(Some(5));
    assert!(
        info.bad_messages()
            .enqueue(StoppedAt::before(5), 0, too_large(&info))
    );
    assert_eq!(info.fetch_position(), FetchPosition::Waiting);
    assert_eq!(
        info.bad_messages().skip(),
        None,
        "messages before it may be queued"
    );
    info.reports().set_sent(&Event::NoBrokers, Instant::now());
    assert_eq!(info.stats().stopped_at, Some(5));
    assert_eq!(
        info.consumed(),
        Some(5),
        "a commit must not pass the bad message"
    );
    assert_eq!(info.bad_messages().skip(), Some(StoppedAt::before(5)));
    assert_eq!(info.bad_messages().skip(), None);
    assert_eq!(
        info.fetch_position(),
        FetchPosition::At {
            offset: 6,
            epoch: 1
        }
    );
    assert_eq!(info.consumed(), Some(6));
}

#[test]
fn nothing_of_a_revoked_partition_is_taken_or_delivered() {
    let info = info(Some(5));
    info.revoke();
    assert!(!info.enqueue(chunk(&info, 5, 0), 9));
    assert!(!info.is_current(0));
    assert!(!info.resets().apply(1, 0));
    assert_eq!(info.fetch_position(), FetchPosition::Revoked);
}

#[test]
fn a_seek_overrides_the_mark_of_a_consumed_message() {
    // A mark that is written after the seek must not undo it.
    let info = info(Some(5));
    let epoch = 0;
    assert!(info.seek(50));
    info.mark_consumed(6, epoch);
    assert_eq!(info.consumed(), Some(50));
    info.consumed.mark(6, epoch);
    assert_eq!(info.consumed(), Some(50));
    info.mark_consumed(51, 1);
    assert_eq!(info.consumed(), Some(51));
}

#[test]
fn a_revoked_partition_refuses_a_seek() {
    let info = info(Some(5));
    info.mark_consumed(7, 0);
    info.revoke();
    assert!(!info.seek(50));
    assert_eq!(info.consumed(), Some(7));
}

#[test]
fn a_paused_partition_is_neither_fetched_nor_delivered() {
    let info = info(Some(5));
    assert!(info.enqueue(chunk(&info, 5, 0), 9));
    info.mark_consumed(7, 0);
    info.pause();
    assert_eq!(info.fetch_position(), FetchPosition::Waiting);
    assert!(!info.is_current(0));
    assert!(
        !info.enqueue(chunk(&info, 9, 0), 12),
        "a response that was under way is requested again"
    );
    info.rewind(Some(7), 0);
    assert_eq!(info.consumed(), Some(7), "what was consumed stays so");
    info.resume();
    let at = FetchPosition::At {
        offset: 7,
        epoch: 1,
    };
    assert_eq!(info.fetch_position(), at);
    info.rewind(Some(5), 0);
    assert_eq!(info.fetch_position(), at, "the stream came too late");
}

#[test]
fn without_an_offset_a_partition_waits_for_a_seek() {
    for (start, expected) in [(None, None), (Some(5), Some(5))] {
        let info = info(start);
        assert!(info.resets().enqueue_no_offset(0, Some(10..20)));
        assert_eq!(info.fetch_position(), FetchPosition::Waiting);
        assert_eq!(info.stats().stopped_at, expected);
        assert_eq!(
            info.bad_messages().skip(),
            None,
            "there is no message to skip"
        );
        let Taken::Entry(QueueEntry::Halt(halt)) = info.queue.take(None) else {
            panic!("no report to the stream");
        };
        let StreamError::NoOffset { offset, log, .. } = *halt.error else {
            panic!("{halt:?}");
        };
        assert_eq!((offset, log), (expected, Some(10..20)));
        assert!(info.seek(15));
        let at = FetchPosition::At {
            offset: 15,
            epoch: 1,
        };
        assert_eq!(info.fetch_position(), at);
    }
}

#[test]
fn a_skipped_message_does_not_take_back_a_commit() {
    // The application has committed more than it has acknowledged.
    let queue = ChunkQueue::with_acks(10, 1000, Some(10));
    let info = PartitionTopicInfo::new(TopicPartition::new("orders", 3), queue, Some(5));
    info.acks().add((5, 0, 0), 0, Instant::now());
    info.mark_consumed(6, 0);
    info.commits().allow(9).unwrap();
    assert!(info.bad_messages().stop_at(StoppedAt::before(10), 10, 0));
    info.reports().set_sent(&Event::NoBrokers, Instant::now());
    assert!(info.bad_messages().skip().is_some());
    assert_eq!(info.commits().next_offset(), Some(9));
}

#[test]
fn a_seek_is_not_undone_by_a_skip_at_the_same_time() {
    // A skip must read the position and move it under one lock.
    for _ in 0..2_000 {
        let info = info(Some(5));
        let at = StoppedAt::before(5);
        assert!(info.bad_messages().stop_at(at, 5, 0));
        info.reports().set_sent(&Event::NoBrokers, Instant::now());
        let together = Barrier::new(2);
        thread::scope(|scope| {
            scope.spawn(|| {
                together.wait();
                info.bad_messages().skip()
            });
            together.wait();
            assert!(info.seek(100));
        });
        assert_eq!(info.fetched(), Some(100));
        assert_eq!(info.consumed(), Some(100));
    }
}

#[test]
fn a_resume_wakes_the_fetcher_at_any_moment() {
    // A resume can come between the check for the pause and the registration of `wake`. It must not be missed.
    const ROUNDS: usize = 5_000;
    let report_delay = Duration::from_secs(20);
    let info = info(Some(5));
    let (wake, woken) = bounded(1);
    let (seen, sights) = bounded(1);
    let round = AtomicUsize::new(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            for mine in 1..=ROUNDS {
                while round.load(Ordering::Acquire) < mine {
                    thread::yield_now();
                }
                while info.position_or_wake(&wake) == FetchPosition::Waiting {
                    woken.recv_timeout(report_delay).unwrap();
                }
                seen.send(()).unwrap();
            }
        });
        for mine in 1..=ROUNDS {
            info.pause();
            round.store(mine, Ordering::Release);
            // Varies the moment of the resume.
            (0..mine % 100).for_each(|_| hint::spin_loop());
            info.resume();
            if sights.recv_timeout(report_delay).is_err() {
                // Ends the other thread, which reports the failure.
                round.store(ROUNDS, Ordering::Release);
                return;
            }
        }
    });
}
