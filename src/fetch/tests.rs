//! Tests fetchers against scripted brokers.

use std::assert_matches;
use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;
use parking_lot::Mutex;

use crate::cluster::{Broker, TopicPartition};
use crate::context::Context;
use crate::error::{Error, ErrorCode, StreamError};
use crate::events::{Event, Events};
use crate::fetch::fetch_failure::ELECTION_TIME;
use crate::fetch::leaders::LeaderlessPartitions;
use crate::fetch::{FetchContext, FetcherManager, Fetchers};
use crate::net::fake_broker::{FakeBroker, FakeBrokerBuilder, Received, Then, await_hang_up};
use crate::net::{
    BrokerDirectory, ClusterMetadata, ClusterMetadataOptions, RegisteredBrokers, means_stale,
};
use crate::partition::PartitionState;
use crate::protocol::{
    Codec, FetchPartition, FetchRequest, FetchResponse, FetchedPartition, ListOffsetsRequest,
    ListOffsetsResponse, MessageFormat, MessageSet, MessageSetBuilder, MetadataRequest,
    MetadataResponse, OffsetTime, Outline, PartitionHeader, PartitionMetadata, PartitionOffsets,
    TopicMetadata,
};
use crate::queue::{BufferPool, ChunkQueue, PartitionTopicInfo, QueueEntry};
use crate::runtime::TcpStream;
use crate::runtime::{now, sleep};
use crate::support::wait_until;
use crate::tests::simulator::simulate;
use crate::thread::{StopSignal, Stopper};

mod confirmations;
mod ends;
mod hand_overs;
mod harness;
mod hostile;
mod idle;
mod lookups;
mod parts;
mod reminders;
mod seeks;
mod sessions;
mod silence;
mod sizes;
mod steps;
mod turns;

pub(super) use harness::*;
pub(crate) use steps::{PartitionSteps, PlannedFetch, ReplayedResponse, unconnected_context};

#[test]
fn forgets_leaders_of_topics_that_are_no_longer_fetched() {
    // Otherwise the metadata of a member with a topic filter would grow with each new topic.
    let harness = FetchHarness::start(&[Some(0)], []);
    harness.next_chunk(0);
    let metadata = &harness.context.metadata;
    assert!(metadata.view().topic(TOPIC).is_some());
    harness.manager.stop();
    harness.manager.update(Vec::new()).unwrap();
    let stop = Stopper::new();
    metadata
        .refresh(&[String::from("other")], &stop.signal())
        .unwrap();
    assert!(metadata.view().topic(TOPIC).is_none());
}

#[test]
fn chunks_arrive_in_order_and_move_the_position() {
    let harness = FetchHarness::start(&[Some(0)], []);
    assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 2, 4]);
}

#[test]
fn retriable_errors_keep_the_position() {
    for code in [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::LeaderNotAvailable,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::ReplicaNotAvailable,
        ErrorCode::UnknownServerError,
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::Other(4711),
    ] {
        let script = vec![Ok(messages(7..9)), Err(code)];
        let harness = FetchHarness::start(&[Some(7), Some(0)], [(0, script)]);
        assert_eq!(harness.next_chunk(0), 7);
        assert_eq!(harness.next_chunk(0), 9, "{code}");
        let mut events = std::iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
        let is_reported = events.any(|event| matches!(event, Event::FetchFailed { .. }));
        // An election or a new topic can cause the others.
        assert_eq!(is_reported, !means_stale(code), "{code}");
        assert_eq!(harness.next_chunk(1), 0, "the other partition continues");
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn reports_a_broker_that_is_not_the_leader_after_two_seconds() {
    simulate(|| {
        let began = now();
        let cluster = Arc::new(ScriptedCluster::default());
        let broker = scripted(&cluster).start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let code = ErrorCode::NotLeaderOrFollower;
        cluster.failing.lock().insert(0, code);
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[]);
        assert_eq!(harness.await_failure(0), code.to_string());
        let took = now() - began;
        assert!(
            (ELECTION_TIME..ELECTION_TIME * 5 / 4).contains(&took),
            "{took:?}"
        );
    });
}

#[test]
fn a_reset_keeps_queued_messages() {
    let script = vec![Ok(messages(7..9)), Err(ErrorCode::OffsetOutOfRange)];
    let harness = FetchHarness::start(&[Some(7)], [(0, script)]);
    let event = harness.await_event(|event| matches!(event, Event::OffsetReset { .. }));
    assert_matches!(
        event,
        Event::OffsetReset {
            from: 9,
            to: 500,
            ..
        }
    );
    assert_eq!(
        harness.infos[0].consumed(),
        Some(7),
        "the original jumped here"
    );
    assert_eq!(harness.next_chunk(0), 7);
    let QueueEntry::Reposition { offset, .. } = harness.take(0) else {
        panic!("no report of the missing offset");
    };
    assert_eq!(offset, 500);
    assert_eq!(harness.next_chunk(0), 500);
}

#[test]
fn a_failed_reset_does_not_delay_other_partitions() {
    // Kafka 0.8.2.2: one failed reset delayed all other partitions.
    let cluster = Arc::new(ScriptedCluster::default());
    cluster
        .refused_resets
        .lock()
        .insert(0, ErrorCode::NotLeaderOrFollower);
    let broker = scripted(&cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[None, None, None], &[]);
    assert_eq!((harness.next_chunk(1), harness.next_chunk(2)), (500, 500));
    assert!(harness.await_failure(0).contains("NotLeaderOrFollower"));
    harness.cluster.refused_resets.lock().clear();
    assert_eq!(harness.next_chunk(0), 500);
}

#[test]
fn a_missing_leader_does_not_delay_other_partitions() {
    // Kafka 0.8.2.2: one failed offset request delayed all other partitions.
    // KAFKA-580: partitions were dropped, and old ones were fetched.
    let cluster = Arc::new(ScriptedCluster::default());
    cluster.leaders.lock().insert(0, 99);
    let broker = scripted(&cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0); 3], &[]);
    assert_eq!((harness.next_chunk(1), harness.next_chunk(2)), (0, 0));
    harness.cluster.leaders.lock().clear();
    assert_eq!(harness.next_chunk(0), 0);
}

#[test]
fn an_offset_at_either_end_of_the_log_is_not_missing() {
    for (label, offset) in [
        ("stops at its first message", 500),
        ("stops at its end", 1000),
    ] {
        let scripts = [(0, vec![Err(ErrorCode::OffsetOutOfRange)])];
        let harness =
            FetchHarness::start_with(&[Some(offset)], scripts, &[("auto.offset.reset", "none")]);
        assert_matches!(harness.take(0), QueueEntry::Messages(_), "{label}");
    }
}

#[test]
fn a_missing_offset_without_reset_stops_only_its_partition() {
    let out_of_range = || vec![Err(ErrorCode::OffsetOutOfRange)];
    let cluster = Arc::new(ScriptedCluster::default());
    cluster.scripts.lock().extend([
        (0, out_of_range()),
        (2, out_of_range()),
        (3, out_of_range()),
    ]);
    let refused = ErrorCode::UnknownServerError;
    cluster.refused_resets.lock().insert(2, refused);
    let broker = scripted(&cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let starts = [Some(7), None, Some(8), Some(600), Some(700)];
    let none = [("auto.offset.reset", "none")];
    let harness = FetchHarness::start_on(cluster, vec![broker], &starts, &none);
    let reported = [
        (0, Some(7), Some(500..1000)),
        (1, None, Some(500..1000)),
        (2, Some(8), None),
    ];
    for (partition, expected, range) in reported {
        let StreamError::NoOffset { offset, log, .. } = harness.next_error(partition) else {
            panic!("no report of the missing offset");
        };
        assert_eq!((offset, log), (expected, range), "partition {partition}");
    }
    // The broker contradicts itself: this offset is within the log. It is fetched again after a pause.
    assert!(harness.await_failure(3).contains("within the log"));
    assert_eq!(harness.next_chunk(3), 600);
    assert_eq!(harness.next_chunk(4), 700);
    assert_eq!(harness.context.stats().offset_resets.get(), 0);
    assert_eq!(harness.requested(0), [7], "once");
    assert!(harness.infos[0].seek(650));
    assert_eq!(harness.next_chunk(0), 650);
}

#[test]
fn requests_exclude_only_paused_partitions() {
    let cluster = Arc::new(ScriptedCluster::default());
    let broker = scripted(&cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0), Some(0)], &[]);
    assert_eq!(harness.next_chunk(0), 0);
    harness.infos[0].pause();
    // After two more responses, no request from before the pause remains.
    let await_responses = |count: i64| {
        for _ in 0..count {
            harness.next_chunk(1);
        }
    };
    await_responses(4);
    let requested = harness.requested(0);
    await_responses(20);
    assert_eq!(harness.requested(0), requested);
    let fetched = harness.infos[0].fetched();
    // The queue may have become full before the pause.
    harness.infos[0].queue().clear();
    harness.infos[0].resume();
    await_responses(4);
    let next = harness.requested(0)[requested.len()];
    assert_eq!(Some(next), fetched, "it continues at its position");
}

#[test]
fn a_full_queue_holds_back_its_own_partition_only() {
    // Kafka 0.8.2.2: a full queue blocked the fetcher, and so all streams of the broker.
    let harness = FetchHarness::start(&[Some(0), Some(0)], []);
    for round in 0..50 {
        assert_eq!(harness.next_chunk(1), 2 * round);
    }
    let queued = harness.infos[0].queue().chunks();
    assert_eq!(queued, 2, "queued.max.message.chunks");
    assert_eq!(
        harness.requested(0).len(),
        queued,
        "requests only what fits"
    );
    assert_eq!(
        [0; 5].map(|_| harness.next_chunk(0)),
        [0, 2, 4, 6, 8],
        "and continues when read"
    );
}

#[test]
fn reports_a_too_large_message_once_and_waits() {
    // Kafka 0.8.2.2: the same report was queued again and again.
    let mut whole = MessageSetBuilder::new();
    whole.message(0, None, Some(&[7; 1000])).unwrap();
    let whole = whole.build().unwrap();
    let cut = MessageSet::from(whole.as_bytes()[..1000].to_vec());
    let script = vec![Ok(cut.clone()), Ok(cut)];
    let harness = FetchHarness::start(&[Some(0), Some(0)], [(0, script)]);
    let (offset, error) = harness.next_bad_message(0);
    let needed = u64::try_from(whole.len()).ok();
    let expected = StreamError::TooLarge {
        topic_partition: harness.infos[0].topic_partition().clone(),
        offset: 0,
        fetch_size: harness.context.config().fetch_message_max_bytes(),
        needed,
        is_unpacked: false,
    };
    assert_eq!((offset, error), (0, expected));
    for _ in 0..10 {
        harness.next_chunk(1);
    }
    assert_eq!(harness.requested(0), [0], "not requested again");
    harness.cluster.scripts.lock().clear();
    harness.skip(0);
    assert_eq!(harness.next_chunk(0), 1);
}

#[test]
fn fetches_broken_framing_again_before_reporting_it() {
    let script = vec![Ok(broken_framing(5)), Ok(broken_framing(5))];
    let harness = FetchHarness::start(&[Some(5), Some(0)], [(0, script)]);
    assert!(harness.await_failure(0).contains("claims a size of 3"));
    let (offset, error) = harness.next_bad_message(0);
    assert_eq!(offset, 5);
    assert_matches!(error, StreamError::Corrupt { .. });
    assert_eq!(harness.next_chunk(1), 0);
}

#[test]
fn delivers_valid_messages_before_broken_framing() {
    // Messages that are still in the queue must not be dropped.
    let script = vec![
        Ok(messages(5..7)),
        Ok(broken_framing(7)),
        Ok(broken_framing(7)),
    ];
    let harness = FetchHarness::start(&[Some(5)], [(0, script)]);
    harness.await_failure(0);
    let QueueEntry::Messages(chunk) = harness.take(0) else {
        panic!("the sound ones come first");
    };
    assert!(
        chunk.info.may_deliver(chunk.ticket.position_version),
        "to be delivered"
    );
    assert_eq!(harness.next_bad_message(0).0, 7);
}

#[test]
fn fetchers_do_not_decompress_damaged_sets() {
    // KAFKA-846: fetchers decompressed messages to find the next offset.
    for format in [MessageFormat::V0, MessageFormat::V1] {
        let mut set = MessageSetBuilder::compressed(Codec::Gzip).in_format(format);
        for offset in 5..8 {
            set.message(offset, None, Some(b"value")).unwrap();
        }
        let mut damaged = set.build().unwrap().as_bytes().to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        let script = vec![Ok(MessageSet::from(damaged))];
        let harness = FetchHarness::start(&[Some(5)], [(0, script)]);
        assert_eq!((harness.next_chunk(0), harness.next_chunk(0)), (5, 8));
        assert_eq!(harness.requested(0)[..2], [5, 8], "{format:?}");
    }
}

/// Returns a batch of two records at `offset` whose header claims a billion.
fn boundless_batch(offset: i64) -> MessageSet {
    let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
    for offset in [offset, offset + 1] {
        set.message(offset, None, Some(b"value")).unwrap();
    }
    let mut bytes = set.build().unwrap().as_bytes().to_vec();
    bytes[23..27].copy_from_slice(&1_000_000_000_i32.to_be_bytes());
    MessageSet::from(bytes)
}

#[test]
fn a_batch_beyond_the_log_end_does_not_move_the_position() {
    // The position must not follow the header of a batch before its checksum is verified.
    let damaged = || {
        let set = [boundless_batch(5), messages(7..9)];
        MessageSet::from(set.map(|set| set.as_bytes().to_vec()).concat())
    };
    let harness = FetchHarness::start(&[Some(5)], [(0, vec![Ok(damaged()), Ok(damaged())])]);
    let failure = harness.await_failure(0);
    assert!(
        failure.contains("claims to end at offset 1000000005, but the next offset is 5"),
        "{failure}"
    );
    let (offset, error) = harness.next_bad_message(0);
    assert_eq!(offset, 5);
    assert_matches!(error, StreamError::Corrupt { .. });
    assert_eq!(
        harness.requested(0),
        [5, 5],
        "no fetch at the claimed offset"
    );
}

#[test]
fn delivers_messages_before_a_batch_beyond_the_log_end() {
    let sets = [messages(5..7), boundless_batch(7)];
    let both = MessageSet::from(sets.map(|set| set.as_bytes().to_vec()).concat());
    let harness = FetchHarness::start(&[Some(5)], [(0, vec![Ok(both), Ok(boundless_batch(7))])]);
    assert_eq!((harness.next_chunk(0), harness.next_chunk(0)), (5, 7));
    assert_eq!(harness.requested(0)[..3], [5, 7, 7]);
}

#[test]
fn a_response_without_progress_is_a_failure_with_a_pause() {
    // A response that does not advance the position must not cause a busy loop.
    let script = vec![Ok(messages(3..5))];
    let harness = FetchHarness::start(&[Some(7)], [(0, script)]);
    assert!(
        harness
            .await_failure(0)
            .contains("claims to end at offset 3, but the next offset is 7")
    );
    assert_eq!(harness.next_chunk(0), 7);

    let script = vec![Err(ErrorCode::OffsetOutOfRange)];
    let harness = FetchHarness::start(&[Some(500)], [(0, script)]);
    assert!(
        harness
            .await_failure(0)
            .contains("offset 500 is out of range")
    );
    assert_eq!(harness.next_chunk(0), 500);
}

#[test]
fn a_reset_that_leads_out_of_range_is_followed_by_a_pause() {
    // Each reset returns another offset that is out of range. This must not cause a busy loop.
    let cluster = Arc::new(ScriptedCluster::default());
    let refused = vec![Err(ErrorCode::OffsetOutOfRange); 4];
    cluster.scripts.lock().insert(0, refused);
    let start = Arc::new(AtomicI64::new(500));
    let moving = Arc::clone(&start);
    let broker = scripted(&cluster)
        .respond(move |request: ListOffsetsRequest| ListOffsetsResponse {
            partitions: vec![PartitionOffsets {
                topic_partition: request.partitions[0].topic_partition.clone(),
                leader_epoch: None,
                offsets: vec![moving.fetch_add(1, Ordering::SeqCst)],
                timestamp: None,
                error: None,
            }],
            ..ListOffsetsResponse::default()
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(7)], &[]);
    for offset in 500..503 {
        let reason = harness.await_failure(0);
        assert!(
            reason.contains(&format!("offset {offset} is out of range")),
            "{reason}"
        );
    }
    assert_eq!(harness.next_chunk(0), 503);
    assert_eq!(harness.requested(0)[..5], [7, 500, 501, 502, 503]);
}

#[test]
fn a_valid_response_clears_an_earlier_corrupt_one() {
    // Some old versions of Kafka's consumer stopped fetching after the first corrupt response.
    let harness = FetchHarness::start(&[Some(0)], [(0, vec![Ok(broken_framing(0))])]);
    assert_eq!((harness.next_chunk(0), harness.next_chunk(0)), (0, 2));
}

#[test]
fn fetches_an_incomplete_last_entry_again() {
    let mut bytes = messages(0..3).as_bytes().to_vec();
    let whole = bytes.len();
    bytes.extend_from_slice(broken_framing(3).as_bytes());
    let harness = FetchHarness::start(&[Some(0)], [(0, vec![Ok(MessageSet::from(bytes))])]);
    let QueueEntry::Messages(chunk) = harness.take(0) else {
        panic!("the whole entries are delivered");
    };
    assert_eq!(chunk.message_set.len(), whole);
    assert_eq!(harness.next_chunk(0), 3);
}

#[test]
fn the_leader_finder_gets_partitions_missing_in_a_response() {
    let cluster = Arc::new(ScriptedCluster::default());
    let (of_metadata, of_fetch) = (Arc::clone(&cluster), Arc::clone(&cluster));
    let broker = FakeBrokerBuilder::default()
        .respond(move |_: MetadataRequest| of_metadata.metadata())
        .respond(move |request: FetchRequest| {
            let mut response = of_fetch.fetch(&request);
            let is_first = of_fetch.requested.lock().len() <= 2;
            response
                .partitions
                .retain(|it| !is_first || it.topic_partition.partition() != 0);
            response
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0), Some(0)], &[]);
    assert_eq!(harness.next_chunk(1), 0);
    assert!(harness.await_failure(0).contains("missing in the response"));
    assert_eq!(harness.next_chunk(0), 0);
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_moved_leader_is_followed_and_the_position_kept() {
    // The leader must move within the backoff, because the old one rejects only one fetch.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let brokers = [scripted(&cluster).start(), scripted(&cluster).start()];
        *cluster.brokers.lock() = vec![brokers[0].as_broker(0), brokers[1].as_broker(1)];
        let script = vec![Ok(messages(0..2)), Err(ErrorCode::NotLeaderOrFollower)];
        cluster.scripts.lock().insert(0, script);
        cluster.leaders.lock().insert(0, 0);
        let harness = FetchHarness::start_on(Arc::clone(&cluster), brokers.into(), &[Some(0)], &[]);
        assert_eq!(harness.next_chunk(0), 0);
        cluster.leaders.lock().insert(0, 1);
        harness.await_event(
            |event| matches!(event, Event::FetchingFrom { broker, .. } if broker.id == 1),
        );
        assert_eq!(harness.next_chunk(0), 2);
    });
}

#[test]
fn a_broken_connection_costs_no_message() {
    let cluster = Arc::new(ScriptedCluster::default());
    let of_metadata = Arc::clone(&cluster);
    let of_fetch = Arc::clone(&cluster);
    let half = move |received: &Received, stream: &mut TcpStream| {
        let frame = received.frame(&of_fetch.fetch(&received.decode()));
        if received.before % 3 == 1 {
            drop(stream.write_all(&frame[..frame.len() / 2]));
            return Then::Reset;
        }
        drop(stream.write_all(&frame));
        Then::Continue
    };
    let broker = FakeBrokerBuilder::default()
        .respond(move |_: MetadataRequest| of_metadata.metadata())
        .on::<FetchRequest>(half)
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[]);
    for round in 0..20 {
        assert_eq!(harness.next_chunk(0), 2 * round);
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn pauses_before_retrying_a_broker_that_closes_connections() {
    // KAFKA-1461: connection errors were retried without a pause.
    simulate(|| {
        const FAILURES: u32 = 6;
        let backoff = Duration::from_millis(100);
        let cluster = Arc::new(ScriptedCluster::default());
        let of_metadata = Arc::clone(&cluster);
        let broker = FakeBrokerBuilder::default()
            .respond(move |_: MetadataRequest| of_metadata.metadata())
            .on::<FetchRequest>(|_, _| Then::Reset)
            .start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let properties = [("refresh.leader.backoff.ms", "100")];
        let began = now();
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &properties);
        harness.await_failure(0);
        let failures = &harness.context.stats().fetch_failures;
        while failures.get() < FAILURES.into() {
            assert!(now() - began < TIMEOUT, "it is not requested again");
            sleep(Duration::from_millis(1));
        }
        let took = now() - began;
        assert!(
            (backoff * (FAILURES - 1)..=backoff * (FAILURES + 1)).contains(&took),
            "{took:?}"
        );
        let next = harness.next_report(Duration::ZERO);
        assert_eq!(next, None, "the same failure is reported once");
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_stop_ends_all_waiting_fetchers_at_once() {
    // KAFKA-4319: fetchers were stopped one after the other, each at the end of its wait.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let brokers: Vec<FakeBroker> = (0..4)
            .map(|_| {
                let of_metadata = Arc::clone(&cluster);
                FakeBrokerBuilder::default()
                    .respond(move |_: MetadataRequest| of_metadata.metadata())
                    .on::<FetchRequest>(|_, stream| await_hang_up(stream))
                    .start()
            })
            .collect();
        *cluster.brokers.lock() = (0..)
            .zip(&brokers)
            .map(|(id, it)| it.as_broker(id))
            .collect();
        cluster.leaders.lock().extend((0..4).map(|n| (n, n)));
        let starts = [Some(0); 4];
        let harness = FetchHarness::start_on(cluster, brokers, &starts, &[]);
        for id in 0..4 {
            harness.await_event(
                |event| matches!(event, Event::FetchingFrom { broker, .. } if broker.id == id),
            );
        }
        let started = now();
        harness.manager.stop();
        let took = now() - started;
        assert_eq!(took, Duration::ZERO);
    });
}

#[test]
fn spreads_partitions_over_fetchers_and_ends_idle_ones() {
    let starts = [Some(0); 4];
    let harness = FetchHarness::start_with(&starts, [], &[("num.consumer.fetchers", "2")]);
    for partition in 0..4 {
        harness.next_chunk(partition);
    }
    assert_eq!(harness.fetcher_count(), 2);
    for info in &harness.infos[1..] {
        info.revoke();
        info.queue().clear();
    }
    // The leader finder stops idle fetchers after each round.
    harness
        .cluster
        .scripts
        .lock()
        .insert(0, vec![Err(ErrorCode::LeaderNotAvailable)]);
    let deadline = Instant::now() + TIMEOUT;
    while harness.fetcher_count() != 1 {
        harness
            .cluster
            .scripts
            .lock()
            .insert(0, vec![Err(ErrorCode::LeaderNotAvailable)]);
        harness.take(0);
        assert!(Instant::now() < deadline, "the idle fetcher runs on");
    }
}

#[test]
fn a_broker_on_another_port_gets_a_new_fetcher() {
    let cluster = Arc::new(ScriptedCluster::default());
    let old = scripted(&cluster).start();
    cluster.brokers.lock().push(old.as_broker(0));
    let new = scripted(&cluster).start();
    let new_broker = new.as_broker(0);
    let harness = FetchHarness::start_on(Arc::clone(&cluster), vec![new], &[Some(0)], &[]);
    assert_eq!(harness.next_chunk(0), 0);
    *cluster.brokers.lock() = vec![new_broker.clone()];
    drop(old);
    // The old broker may have filled the queue with two chunks. The fetcher then sends no request, and would never
    // notice the closed port, so we read before we wait for the event.
    assert_eq!([0; 4].map(|_| harness.next_chunk(0)), [2, 4, 6, 8]);
    harness.await_event(
        |event| matches!(event, Event::FetchingFrom { broker, .. } if *broker == new_broker),
    );
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_stalled_stream_delays_others_at_most_as_long_as_itself() {
    // A long poll for a silent partition must not delay one whose queue has just been emptied.
    simulate(|| {
        let harness = FetchHarness::start_with(
            &[Some(0), Some(0)],
            [],
            &[
                ("fetch.wait.max.ms", "20000"),
                ("queued.max.message.chunks", "1"),
            ],
        );
        harness.cluster.silent.lock().push(1);
        let started = now();
        for round in 0..50 {
            assert_eq!(harness.next_chunk(0), 2 * round);
        }
        assert!(
            now() - started < Duration::from_secs(1),
            "no request may sit out fetch.wait.max.ms"
        );
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn an_idle_fetcher_pauses_where_brokers_do_not() {
    // With these settings brokers respond at once, which must not cause a busy loop.
    simulate(|| {
        for setting in [("fetch.wait.max.ms", "0"), ("fetch.min.bytes", "0")] {
            let cluster = Arc::new(ScriptedCluster::default());
            let broker = scripted(&cluster).start();
            cluster.brokers.lock().push(broker.as_broker(0));
            cluster.silent.lock().push(0);
            // At the high watermark, because an empty response before it causes requests that check for a gap.
            let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(1000)], &[setting]);
            // The first requests for a new partition have no pause.
            sleep(Duration::from_millis(5));
            let first = harness.requested(0).len();
            assert!(first <= 3, "{first}");
            sleep(Duration::from_millis(200));
            assert_eq!(harness.requested(0).len() - first, 20);
        }
    });
}

/// Starts one stream with ten partitions, and room for three fetches of full size.
fn crowded(cluster: &Arc<ScriptedCluster>) -> FetchHarness {
    let broker = scripted(cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let properties = [("queued.max.message.chunks", "100")];
    let starts = [Some(0); 10];
    FetchHarness::start_on_queue(
        Arc::clone(cluster),
        vec![broker],
        &starts,
        &properties,
        Some(3000),
    )
}

#[test]
fn quiet_partitions_leave_room_for_busy_ones() {
    // A quiet partition must not reserve room for a full fetch.
    let cluster = Arc::new(ScriptedCluster::default());
    cluster.silent.lock().extend(0..9);
    let harness = crowded(&cluster);
    for round in 0..50 {
        assert_eq!(harness.next_chunk(9), 2 * round);
    }
    let quiet = harness.requested(0).len();
    assert!(quiet >= 3, "requested {quiet} times");
}

#[test]
fn a_burst_of_quiet_partitions_loses_nothing() {
    let cluster = Arc::new(ScriptedCluster::default());
    cluster.silent.lock().extend(0..10);
    let harness = crowded(&cluster);
    let deadline = Instant::now() + TIMEOUT;
    while (0..10).any(|partition| harness.requested(partition).len() < 3) {
        assert!(
            Instant::now() < deadline,
            "not all partitions are requested"
        );
        std::thread::yield_now();
    }
    let large = |offset| {
        let mut set = MessageSetBuilder::new();
        set.message(offset, None, Some(&[b'x'; 900])).unwrap();
        Ok(set.build().unwrap())
    };
    let scripts: HashMap<i32, Script> = (0..10).map(|n| (n, vec![large(0)])).collect();
    *cluster.scripts.lock() = scripts;
    cluster.silent.lock().clear();
    let mut next = BTreeMap::from([(0, 0)]);
    while next.len() < 10 {
        if let QueueEntry::Messages(chunk) = harness.take(0) {
            let partition = chunk.info.topic_partition().partition();
            let expected = next.entry(partition).or_insert(0);
            assert_eq!(chunk.ticket.offset, *expected, "partition {partition}");
            *expected = Outline::of(&chunk.message_set).last_offset.unwrap() + 1;
        }
    }
}
