//! Tests fetch sessions and response limits, which later brokers support.

use std::assert_matches;
use std::collections::BTreeSet;

use super::*;
use crate::partition::Progress;
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FetchMetadata, Request,
};

#[test]
fn within_a_session_a_partition_without_data_has_not_failed() {
    let later = Later::silent_in(1);
    let harness = start(11, &[Some(0), Some(1000)], [], &later);
    for offset in [0, 2, 4, 6] {
        assert_eq!(harness.next_chunk(0), offset);
    }
    // Partition 1 was requested once, and its leader was not looked up again.
    let whole: Vec<_> = later
        .requests()
        .into_iter()
        // The search for a gap has no session.
        .filter(|it| it.metadata != FetchMetadata::default() && partitions(it).contains(&1))
        .collect();
    assert_eq!(whole.len(), 1);
    assert_eq!(harness.context.stats().snapshot().partition_errors, 0);
    harness.cluster.silent.lock().clear();
    assert_eq!(harness.next_chunk(1), 1000);
}

#[test]
fn a_full_queue_removes_only_its_partition_from_the_session() {
    let later: Arc<Later> = Arc::default();
    let harness = start(11, &[Some(0), Some(0)], [], &later);
    // The queue of partition 1 is not read and fills up. Partition 0 continues.
    let mut offset = 0;
    let is_forgotten = || later.requests().iter().any(|it| !it.forgotten.is_empty());
    let deadline = Instant::now() + TIMEOUT;
    while !is_forgotten() {
        assert!(Instant::now() < deadline, "partition 1 was never omitted");
        assert_eq!(harness.next_chunk(0), offset);
        offset += 2;
    }
    let omitting = later.await_request(|it| !it.forgotten.is_empty());
    assert!(omitting.metadata.is_incremental());
    later.requests.lock().clear();
    // This makes room for one chunk, so the partition returns to the same session for a single request.
    assert_eq!(harness.next_chunk(1), 0);
    while !later
        .requests()
        .iter()
        .any(|it| partitions(it).contains(&1))
    {
        assert!(Instant::now() < deadline, "partition 1 did not return");
        harness.next_chunk(0);
    }
    let again = later.await_request(|it| partitions(it).contains(&1));
    assert!(again.metadata.is_incremental());
}

#[test]
fn a_full_response_without_a_partition_is_no_failure() {
    // Kafka 0.8.2.2: `fetch.max.bytes` had no effect.
    let later: Arc<Later> = Arc::default();
    later.starved.lock().insert(1);
    let harness = start(3, &[Some(0), Some(0)], [], &later);
    for offset in [0, 2, 4] {
        assert_eq!(harness.next_chunk(0), offset);
    }
    assert_eq!(harness.context.stats().snapshot().partition_errors, 0);
    let first = later.await_request(|_| true);
    assert_eq!(first.max_bytes, 5000, "fetch.max.bytes");
    // Partitions without data come before the ones that delivered, so the next response includes them.
    let turned = later.await_request(|it| partitions(it) == [1, 0]);
    assert_eq!(turned.metadata, FetchMetadata::default());
    later.starved.lock().clear();
    assert_eq!(harness.next_chunk(1), 0);
}

#[test]
fn reports_why_a_version_cannot_carry_a_message() {
    let cases = [
        (ErrorCode::UnsupportedVersion, "downconversion"),
        (ErrorCode::UnsupportedCompressionType, "zstd"),
    ];
    for (code, part) in cases {
        let harness = start(3, &[Some(0)], [(0, vec![Err(code)])], &Arc::default());
        let reason = harness.await_failure(0);
        assert!(reason.starts_with(&code.to_string()), "{reason}");
        assert!(reason.contains(part), "{reason}");
        assert_eq!(harness.next_chunk(0), 0, "it is tried again");
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_partition_that_failed_leaves_the_session_and_returns_to_it() {
    simulate(|| {
        for code in [
            ErrorCode::NotLeaderOrFollower,
            ErrorCode::KafkaStorageError,
            ErrorCode::ListenerNotFound,
            ErrorCode::FencedLeaderEpoch,
            ErrorCode::UnknownLeaderEpoch,
            ErrorCode::OffsetNotAvailable,
        ] {
            let later: Arc<Later> = Arc::default();
            let script = vec![Ok(messages(0..2)), Err(code)];
            // Long enough for a request without the partition. Otherwise a new session would start.
            let properties = [("refresh.leader.backoff.ms", "300")];
            let start = [Some(0), Some(0)];
            let harness = start_with(11, &start, [(1, script)], &later, &properties);
            assert_eq!(harness.next_chunk(1), 0);
            let mut offset = 0;
            let failed = TopicPartition::new(TOPIC, 1);
            let deadline = now() + TIMEOUT;
            while !later
                .requests()
                .iter()
                .any(|it| it.forgotten.contains(&failed))
            {
                assert!(now() < deadline, "{code}: it stays in the session");
                assert_eq!(harness.next_chunk(0), offset);
                offset += 2;
            }
            assert_eq!(harness.next_chunk(1), 2);
            let requests = later.requests();
            let whole = requests.iter().filter(|it| !it.metadata.is_incremental());
            assert_eq!(whole.count(), 1, "{code}: the session continues");
        }
    });
}

#[test]
fn delivers_a_complete_message_above_the_fetch_size() {
    // Before Fetch 3, the broker truncated it and the partition stopped.
    let mut set = MessageSetBuilder::new();
    set.message(0, None, Some(&[b'x'; 3000])).unwrap();
    let script = vec![Ok(set.build().unwrap())];
    let harness = start(11, &[Some(0)], [(0, script)], &Arc::default());
    let QueueEntry::Messages(chunk) = harness.take(0) else {
        panic!("no messages");
    };
    assert!(chunk.message_set.len() > 3000);
    assert_eq!(harness.next_chunk(0), 1);
}

#[test]
fn a_new_registration_version_starts_a_new_session() {
    let later: Arc<Later> = Arc::default();
    let harness = start(11, &[Some(0)], [], &later);
    let mut offset = 0;
    assert_eq!(harness.next_chunk(0), offset);
    // First an older broker, which does not support ApiVersions, then a newer one again.
    for registration in [1, 5] {
        later.requests.lock().clear();
        *harness.cluster.registration.lock() = Some(registration);
        let failure = vec![Err(ErrorCode::NotLeaderOrFollower)];
        harness.cluster.scripts.lock().insert(0, failure);
        let is_of_old = |it: &FetchRequest| it.metadata == FetchMetadata::default();
        let is_it = |it: &FetchRequest| is_of_old(it) == (registration == 1);
        let deadline = Instant::now() + TIMEOUT;
        while !later.requests().last().is_some_and(is_it) {
            assert!(Instant::now() < deadline, "{registration}");
            offset += 2;
            assert_eq!(harness.next_chunk(0), offset, "nothing is lost or repeated");
        }
    }
}

#[test]
fn an_empty_tail_is_the_end_within_a_session() {
    // Responses within a session omit unchanged partitions, so an empty one may never come.
    let later = Later::silent_in(0);
    let script = vec![Ok(messages(4..7))];
    let make = ending_at(10);
    let harness = start_with_infos(11, &[Some(4)], [(0, script)], &later, &[], make);
    harness.await_end();
    assert_eq!(harness.infos[0].consumed(), Some(10));
    later.await_request(|request| request.metadata.is_incremental());
}

#[test]
fn an_empty_tail_is_unread_if_storage_can_be_tiered() {
    // Brokers with Fetch 14 also send nothing while a remote read is slow.
    let (later, script) = (Later::silent_in(0), vec![Ok(messages(4..7))]);
    let harness = start_with_infos(14, &[Some(4)], [(0, script)], &later, &[], ending_at(10));
    let reason = harness.await_stall();
    assert!(reason.contains("supports ListOffsets v0-v2"), "{reason}");
    assert_eq!(harness.infos[0].fetched(), Some(7));
    let obstacle = harness.infos[0].with_state(|it| Progress::of(it).obstacle);
    assert_eq!(obstacle, Some(crate::error::Shortfall::Withheld));
}

#[test]
fn an_open_transaction_before_the_end_is_not_a_gap() {
    // A new leader can consider a finished transaction open. Its high watermark is after the end nevertheless.
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(4);
    let (of_metadata, of_fetch) = (Arc::clone(&cluster), Arc::clone(&cluster));
    let broker = FakeBrokerBuilder::default()
        .respond(|_: ApiVersionsRequest| serving(4))
        .respond(move |_: MetadataRequest| of_metadata.metadata())
        .respond(move |request: FetchRequest| {
            let requested = &request.partitions[0];
            of_fetch.requested.lock().push((0, requested.fetch_offset));
            let header = PartitionHeader {
                high_watermark: Some(12),
                last_stable_offset: Some(4),
                ..PartitionHeader::default()
            };
            FetchResponse {
                partitions: vec![FetchedPartition {
                    topic_partition: requested.topic_partition.clone(),
                    header,
                    message_set: MessageSet::default(),
                }],
                ..FetchResponse::default()
            }
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let make = ending_at(10);
    let properties = [("isolation.level", "read_committed")];
    let start = [Some(4)];
    let requests = Arc::clone(&cluster);
    let harness =
        FetchHarness::start_with_infos(cluster, vec![broker], &start, &properties, None, make);
    // The check for a gap would begin at the second empty response.
    wait_until(TIMEOUT, "five fetches", || {
        requests.requested.lock().len() >= 5
    });
    assert_eq!(harness.infos[0].consumed(), Some(4));
    let obstacle = harness.infos[0].with_state(|it| Progress::of(it).obstacle);
    assert_eq!(
        obstacle,
        Some(crate::error::Shortfall::HangingTransaction(4))
    );
}

#[test]
fn reports_the_begin_and_end_of_missing_versions_once() {
    // A broker that no longer supports the old requests must not cause a report per attempt.
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(4);
    cluster.scripts.lock().insert(0, vec![Ok(messages(0..2))]);
    let is_too_new = Arc::new(Mutex::new(true));
    let of_broker = Arc::clone(&is_too_new);
    let broker = scripted(&cluster)
        .respond(move |_: ApiVersionsRequest| {
            let mut response = serving(11);
            if *of_broker.lock() {
                let fetch = response.api_versions.first_mut().unwrap();
                (fetch.min_version, fetch.max_version) = (12, 18);
            }
            response
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let properties = [("refresh.leader.backoff.ms", "10")];
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &properties);
    harness.await_errors(10);
    // A client requests the versions once per connection, and a broker changes them by a restart.
    *is_too_new.lock() = false;
    harness.brokers[0].hang_up();
    assert_eq!(harness.next_chunk(0), 0);
    let text = "supports Fetch v12-v18, this client supports v0-v11";
    let mut events = Vec::new();
    let is_found = |event: &&Event| matches!(event, Event::FetchingFrom { .. });
    while !events.last().is_some_and(|it| is_found(&it)) || events.len() < 3 {
        // The first `FetchingFrom` is omitted if the failure comes first.
        let timeout = match events.iter().find(is_found) {
            Some(_) => Duration::from_millis(500),
            None => TIMEOUT,
        };
        match harness.next_report(timeout) {
            // The restart can interrupt a request for metadata.
            Some(Event::LeaderLookupFailed { .. }) => {}
            Some(event) => events.push(event),
            None => break,
        }
    }
    let (found, failed): (Vec<_>, Vec<_>) = events.iter().partition(is_found);
    assert_matches!(found.len(), 1 | 2, "{events:?}");
    match &failed[..] {
        [Event::FetchFailed { reason, .. }] => assert!(reason.ends_with(text), "{reason}"),
        other => panic!("{other:?}"),
    }
}

/// The state of a later broker, with a single fetch session.
#[derive(Default)]
pub(super) struct Later {
    /// Positions by partition.
    session: Mutex<BTreeMap<i32, i64>>,
    requests: Mutex<Vec<FetchRequest>>,
    /// Partitions that get no room in responses.
    starved: Mutex<BTreeSet<i32>>,
    /// Partitions without messages.
    silent: Vec<i32>,
}

impl Later {
    fn silent_in(partition: i32) -> Arc<Self> {
        Arc::new(Self {
            silent: vec![partition],
            ..Self::default()
        })
    }
}

/// Starts a broker that supports Fetch up to `most`, registered like 0.10.2 to 2.6.
fn start(
    most: i16,
    starts: &[Option<i64>],
    scripts: impl IntoIterator<Item = (i32, Script)>,
    later: &Arc<Later>,
) -> FetchHarness {
    start_with(most, starts, scripts, later, &[])
}

fn start_with(
    most: i16,
    starts: &[Option<i64>],
    scripts: impl IntoIterator<Item = (i32, Script)>,
    later: &Arc<Later>,
    properties: &[(&str, &str)],
) -> FetchHarness {
    start_with_infos(
        most,
        starts,
        scripts,
        later,
        properties,
        PartitionTopicInfo::at,
    )
}

fn start_with_infos(
    most: i16,
    starts: &[Option<i64>],
    scripts: impl IntoIterator<Item = (i32, Script)>,
    later: &Arc<Later>,
    properties: &[(&str, &str)],
    make: impl Fn(TopicPartition, Arc<ChunkQueue>, Option<i64>) -> Arc<PartitionTopicInfo>,
) -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    cluster.scripts.lock().extend(scripts);
    cluster.silent.lock().extend(&later.silent);
    *cluster.registration.lock() = Some(4);
    let (of_fetch, later) = (Arc::clone(&cluster), Arc::clone(later));
    let broker = scripted(&cluster)
        .respond(move |_: ApiVersionsRequest| serving(most))
        .respond(move |request: FetchRequest| later.fetch(&of_fetch, request))
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let limits = [("fetch.max.bytes", "5000"), ("fetch.wait.max.ms", "5")];
    let properties = [&limits[..], properties].concat();
    FetchHarness::start_with_infos(cluster, vec![broker], starts, &properties, None, make)
}

/// Starts a later broker without messages, which responds to ListOffsets with `respond`.
pub(super) fn start_responding(
    later: &Arc<Later>,
    respond: impl Fn(ListOffsetsRequest) -> ListOffsetsResponse + Send + Sync + 'static,
) -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(4);
    cluster.silent.lock().push(0);
    let (of_fetch, later) = (Arc::clone(&cluster), Arc::clone(later));
    let broker = scripted(&cluster)
        .respond(move |_: ApiVersionsRequest| serving(11))
        .respond(move |request: FetchRequest| later.fetch(&of_fetch, request))
        .respond(respond)
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[])
}

pub(super) fn serving(most: i16) -> ApiVersionsResponse {
    let api = |api_key, max_version| ApiVersion {
        api_key,
        min_version: 0,
        max_version,
    };
    ApiVersionsResponse {
        throttle_time: None,
        error: None,
        api_versions: vec![
            api(FetchRequest::KEY, most),
            api(ListOffsetsRequest::KEY, 2),
            api(MetadataRequest::KEY, 5),
        ],
    }
}

impl Later {
    /// Responds like brokers from 1.1 on: within a session, only with partitions that have changed.
    fn fetch(&self, cluster: &ScriptedCluster, request: FetchRequest) -> FetchResponse {
        let is_incremental = request.metadata.is_incremental();
        let has_session = request.metadata != FetchMetadata::default();
        // A request outside the session does not change it.
        let (mut stored, mut temporary) = (self.session.lock(), Default::default());
        let session = if has_session {
            &mut *stored
        } else {
            &mut temporary
        };
        if !is_incremental {
            session.clear();
        }
        for wanted in &request.partitions {
            session.insert(wanted.topic_partition.partition(), wanted.fetch_offset);
        }
        for forgotten in &request.forgotten {
            assert!(session.remove(&forgotten.partition()).is_some());
        }
        let mut all = FetchRequest {
            max_wait: request.max_wait,
            min_bytes: request.min_bytes,
            ..FetchRequest::default()
        };
        for (partition, offset) in &*session {
            all = all.fetch(TopicPartition::new(TOPIC, *partition), *offset, 1000);
        }
        self.requests.lock().push(request);
        let starved = self.starved.lock();
        let mut response = cluster.fetch(&all);
        for response in &mut response.partitions {
            if starved.contains(&response.topic_partition.partition()) {
                response.message_set = MessageSet::default();
            }
        }
        if is_incremental {
            response
                .partitions
                .retain(|it| it.header.error.is_some() || !it.message_set.is_empty());
        }
        response.session_id = has_session.then_some(7);
        response
    }

    fn requests(&self) -> Vec<FetchRequest> {
        self.requests.lock().clone()
    }

    /// Waits for a request for which `is_it` returns `true`.
    fn await_request(&self, is_it: impl Fn(&FetchRequest) -> bool) -> FetchRequest {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            if let Some(request) = self.requests().into_iter().find(&is_it) {
                return request;
            }
            std::thread::yield_now();
        }
        panic!("no such request: {:?}", self.requests());
    }
}

fn partitions(request: &FetchRequest) -> Vec<i32> {
    let wanted = request.partitions.iter();
    wanted.map(|it| it.topic_partition.partition()).collect()
}
