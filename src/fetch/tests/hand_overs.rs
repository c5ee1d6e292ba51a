//! Tests races between the leader finder, the fetchers and a stop.

use crossbeam_channel::bounded;

use super::*;
use crate::queue::PooledBuffer;

/// Enough that some partitions fail while the leader finder still assigns others.
const PARTITIONS: i32 = 40;

/// Starts two brokers with two fetchers each, and very short pauses.
///
/// Each fetch fails, with a different code per partition, so each partition goes to the leader finder separately.
fn start_failing() -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    let code = |partition| ErrorCode::Other(4000 + i16::try_from(partition).unwrap());
    let failing = (0..PARTITIONS).map(|partition| (partition, code(partition)));
    cluster.failing.lock().extend(failing);
    let brokers: Vec<FakeBroker> = (0..2).map(|_| scripted(&cluster).start()).collect();
    for (id, broker) in (0..).zip(&brokers) {
        cluster.brokers.lock().push(broker.as_broker(id));
    }
    let leaders = (0..PARTITIONS).map(|partition| (partition, partition % 2));
    cluster.leaders.lock().extend(leaders);
    let starts = vec![Some(0); usize::try_from(PARTITIONS).unwrap()];
    let properties = [
        ("refresh.leader.backoff.ms", "1"),
        ("num.consumer.fetchers", "2"),
        ("fetch.wait.max.ms", "1"),
    ];
    FetchHarness::start_on(cluster, brokers, &starts, &properties)
}

/// Fails if `work` neither ends nor reports progress in time. Its thread is left running, since it may be deadlocked.
fn assert_ends(what: &str, work: impl FnOnce(&dyn Fn()) + Send + 'static) {
    let (progress, reports) = bounded(1);
    let thread = std::thread::spawn(move || work(&|| progress.send(()).unwrap()));
    let end = std::iter::repeat_with(|| reports.recv_timeout(TIMEOUT)).find_map(Result::err);
    assert!(end.is_some_and(|it| it.is_disconnected()), "{what}");
    thread.join().unwrap();
}

#[test]
fn failures_during_placement_neither_deadlock_nor_lose() {
    // KAFKA-618: the leader finder and a fetcher deadlocked when a broker failed.
    // KAFKA-937: failed partitions were lost between fetcher and leader finder.
    assert_ends(
        "the finder and the fetchers wait for each other",
        |report| {
            let harness = start_failing();
            for lookups in 1..=100 {
                while harness.context.stats().leader_lookups.get() < lookups {
                    std::thread::sleep(Duration::from_millis(1));
                }
                report();
            }
            harness.cluster.failing.lock().clear();
            for partition in 0..harness.infos.len() {
                assert_eq!(harness.next_chunk(partition), 0);
            }
        },
    );
}

#[test]
fn a_stop_while_partitions_are_handed_over_ends_at_once() {
    // KAFKA-916: a stop and a failed partition deadlocked.
    assert_ends("the stop and a fetcher wait for each other", |report| {
        let harness = start_failing();
        for _ in 0..100 {
            harness.await_errors(harness.context.stats().partition_errors.get() + 1);
            harness.manager.stop();
            assert!(harness.context.leaderless.snapshot().is_empty());
            harness.manager.update(harness.infos.clone()).unwrap();
            report();
        }
    });
}

#[test]
fn a_fetcher_does_not_wait_for_the_metadata_request() {
    // Kafka 0.8.2.2: slow metadata stopped all fetchers.
    let cluster = Arc::new(ScriptedCluster::default());
    let not_leader = || vec![Err(ErrorCode::NotLeaderOrFollower)];
    cluster.scripts.lock().insert(0, not_leader());
    let (requested, is_requested) = bounded(100);
    let (response, may_respond) = bounded::<()>(100);
    let of_metadata = Arc::clone(&cluster);
    let broker = scripted(&cluster).respond(move |_: MetadataRequest| {
        requested.send(()).unwrap();
        // The channel is closed at the end of the test, which releases all responses.
        let _ = may_respond.recv_timeout(TIMEOUT);
        of_metadata.metadata()
    });
    let broker = broker.start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let starts = [Some(0); 3];
    response.send(()).unwrap();
    let harness = FetchHarness::start_on(Arc::clone(&cluster), vec![broker], &starts, &[]);
    harness.await_errors(1);
    for _ in 0..2 {
        is_requested.recv_timeout(TIMEOUT).unwrap();
    }
    cluster.scripts.lock().insert(1, not_leader());
    read_until_errors(&harness, 1, 2);
    let first = harness.next_chunk(2);
    for round in 1..10 {
        assert_eq!(harness.next_chunk(2), first + 2 * round, "round {round}");
    }
    drop(response);
    for partition in 0..2 {
        harness.next_chunk(partition);
    }
}

#[test]
fn a_new_address_applies_to_all_partitions_of_a_broker() {
    // KAFKA-937: failed partitions were lost between fetcher and leader finder.
    let cluster = Arc::new(ScriptedCluster::default());
    let brokers = vec![scripted(&cluster).start(), scripted(&cluster).start()];
    cluster.brokers.lock().push(brokers[0].as_broker(0));
    let moved = brokers[1].as_broker(0);
    let harness = FetchHarness::start_on(Arc::clone(&cluster), brokers, &[Some(0); 3], &[]);
    for partition in 1..3 {
        assert_eq!(harness.next_chunk(partition), 0);
    }
    *cluster.brokers.lock() = vec![moved.clone()];
    let not_leader = vec![Err(ErrorCode::NotLeaderOrFollower)];
    cluster.scripts.lock().insert(0, not_leader);
    read_until_errors(&harness, 0, 1);
    let is_placed =
        |event: &Event| matches!(event, Event::FetchingFrom { broker, .. } if *broker == moved);
    harness.await_event(is_placed);
    for round in 1..10 {
        for partition in 1..3 {
            assert_eq!(harness.next_chunk(partition), 2 * round);
        }
    }
}

/// Reads `partition` until partitions have failed `errors` times.
fn read_until_errors(harness: &FetchHarness, partition: usize, errors: u64) {
    let deadline = Instant::now() + TIMEOUT;
    while harness.context.stats().partition_errors.get() < errors {
        assert!(Instant::now() < deadline, "no partition fails");
        let soon = Instant::now() + Duration::from_millis(1);
        _ = harness.infos[partition].queue().take(Some(soon));
    }
}

/// Queues a message at offset 5, in a batch of leader epoch 3.
fn fetched_with_epoch(
    partition: TopicPartition,
    queue: Arc<ChunkQueue>,
    start: Option<i64>,
) -> Arc<PartitionTopicInfo> {
    let length_epoch_and_magic = [0, 0, 0, 49, 0, 0, 0, 3, 2];
    let mut batch = [&5_i64.to_be_bytes()[..], &length_epoch_and_magic].concat();
    batch.resize(61, 0);
    let info = PartitionTopicInfo::at(partition, queue, start);
    let chunk = info.chunk(PooledBuffer::whole(batch, &BufferPool::new(0)));
    assert!(info.enqueue(chunk, 6));
    info
}

#[test]
fn fetches_from_a_leader_without_epochs_after_one_with_them() {
    // During a rolling upgrade, some brokers still register as 0.9. Verification must not wait for them forever.
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(2);
    let broker = scripted(&cluster).start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let (brokers, starts) = (vec![broker], [Some(5)]);
    let harness =
        FetchHarness::start_with_infos(cluster, brokers, &starts, &[], None, fetched_with_epoch);
    assert_eq!(harness.next_chunk(0), 5);
    assert_eq!(harness.next_chunk(0), 6);
}
