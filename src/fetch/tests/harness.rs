//! The setup that these tests share.

use super::*;
use crate::partition::bad_messages;

pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const TOPIC: &str = "orders";

/// The responses to the next fetches of one partition. Later fetches always return messages.
pub(super) type Script = Vec<Result<MessageSet, ErrorCode>>;

/// The state of a cluster of scripted brokers, which all send the same responses.
#[derive(Default)]
pub(super) struct ScriptedCluster {
    pub(super) scripts: Mutex<HashMap<i32, Script>>,
    /// Partitions for which Fetch always returns an error.
    pub(super) failing: Mutex<HashMap<i32, ErrorCode>>,
    /// Partitions at the end of their log.
    pub(super) silent: Mutex<Vec<i32>>,
    pub(super) leaders: Mutex<BTreeMap<i32, i32>>,
    pub(super) brokers: Mutex<Vec<Broker>>,
    /// Requested offsets, with their partition.
    pub(super) requested: Mutex<Vec<(i32, i64)>>,
    /// Version of the brokers' registrations. 1 by default.
    pub(super) registration: Mutex<Option<i32>>,
    /// Partitions for which ListOffsets returns an error instead of offset 500.
    pub(super) refused_resets: Mutex<HashMap<i32, ErrorCode>>,
}

pub(super) struct ScriptedDirectory(pub(super) Arc<ScriptedCluster>);

impl BrokerDirectory for ScriptedDirectory {
    fn brokers(&self, _stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let brokers = self.0.brokers.lock().clone();
        let version = self.0.registration.lock().unwrap_or(1);
        Ok(RegisteredBrokers::in_version(version, brokers))
    }

    fn existing_topics(&self, topics: &[String], _stop: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(topics.to_vec())
    }
}

/// A fetcher manager with its partitions, connected to scripted brokers.
pub(crate) struct FetchHarness {
    pub(super) cluster: Arc<ScriptedCluster>,
    pub(super) manager: FetcherManager,
    pub(crate) context: FetchContext,
    pub(super) events: Events,
    pub(super) infos: Vec<Arc<PartitionTopicInfo>>,
    /// Dropped last.
    pub(super) brokers: Vec<FakeBroker>,
}

impl FetchHarness {
    /// Starts one broker that leads a partition per start offset. Each partition has its own queue.
    pub(crate) fn start(
        starts: &[Option<i64>],
        scripts: impl IntoIterator<Item = (i32, Script)>,
    ) -> Self {
        Self::start_with(starts, scripts, &[])
    }

    pub(super) fn start_with(
        starts: &[Option<i64>],
        scripts: impl IntoIterator<Item = (i32, Script)>,
        properties: &[(&str, &str)],
    ) -> Self {
        let cluster = Arc::new(ScriptedCluster::default());
        cluster.scripts.lock().extend(scripts);
        let broker = scripted(&cluster).start();
        cluster.brokers.lock().push(broker.as_broker(0));
        Self::start_on(cluster, vec![broker], starts, properties)
    }

    pub(super) fn start_on(
        cluster: Arc<ScriptedCluster>,
        brokers: Vec<FakeBroker>,
        starts: &[Option<i64>],
        properties: &[(&str, &str)],
    ) -> Self {
        Self::start_on_queue(cluster, brokers, starts, properties, None)
    }

    /// With `shared_queue`, all partitions share one queue with room for that many bytes.
    pub(super) fn start_on_queue(
        cluster: Arc<ScriptedCluster>,
        brokers: Vec<FakeBroker>,
        starts: &[Option<i64>],
        properties: &[(&str, &str)],
        shared_queue: Option<usize>,
    ) -> Self {
        let make = PartitionTopicInfo::at;
        Self::start_with_infos(cluster, brokers, starts, properties, shared_queue, make)
    }

    pub(super) fn start_with_infos(
        cluster: Arc<ScriptedCluster>,
        brokers: Vec<FakeBroker>,
        starts: &[Option<i64>],
        properties: &[(&str, &str)],
        shared_queue: Option<usize>,
        make: impl Fn(TopicPartition, Arc<ChunkQueue>, Option<i64>) -> Arc<PartitionTopicInfo>,
    ) -> Self {
        let defaults = [
            ("refresh.leader.backoff.ms", "20"),
            ("fetch.message.max.bytes", "1000"),
            ("auto.offset.reset", "smallest"),
        ];
        let (connector, events) = Context::with(&[&defaults, properties].concat());
        let config = Arc::clone(&connector.config);
        let metadata = ClusterMetadata::new(
            Arc::new(ScriptedDirectory(Arc::clone(&cluster))),
            ClusterMetadataOptions::of(&config),
        );
        let context = FetchContext {
            pool: BufferPool::new(1_000_000),
            offers: crate::queue::Offers::new(),
            metadata: Arc::new(metadata),
            leaderless: LeaderlessPartitions::new(),
            quiet_leaders: Arc::default(),
            connector,
        };
        let new_queue = |bytes| ChunkQueue::without_acks(config.queued_max_message_chunks(), bytes);
        let shared = shared_queue.map(new_queue);
        let infos: Vec<_> = (0..)
            .zip(starts)
            .map(|(partition, start)| {
                let queue = shared.clone().unwrap_or_else(|| new_queue(1_000_000));
                let partition = TopicPartition::new(TOPIC, partition);
                make(partition, queue, *start)
            })
            .collect();
        let manager = FetcherManager::new(context.clone());
        manager.update(infos.clone()).unwrap();
        Self {
            cluster,
            manager,
            context,
            events,
            infos,
            brokers,
        }
    }

    pub(super) fn take(&self, partition: usize) -> QueueEntry {
        let deadline = Some(now() + TIMEOUT);
        loop {
            match self.infos[partition].queue().take(deadline) {
                Ok(Some(entry)) => return entry,
                Ok(None) => {}
                other => panic!("nothing came for partition {partition}: {other:?}"),
            }
        }
    }

    /// Returns the requested offset of the next chunk of a partition.
    pub(super) fn next_chunk(&self, partition: usize) -> i64 {
        match self.take(partition) {
            QueueEntry::Messages(chunk) => chunk.ticket.offset,
            other => panic!("no messages: {other:?}"),
        }
    }

    /// Skips a bad message like a stream with `on.bad.message=skip`.
    pub(super) fn skip(&self, partition: usize) {
        let info = &self.infos[partition];
        assert!(
            info.with_state(|state| bad_messages::on_halt(state, state.ticket().position_version))
        );
        assert!(info.skip().is_some());
    }

    pub(super) fn fetcher_count(&self) -> usize {
        // The harness and the manager each have a context too, and the leader finder has two.
        // `SearchedLeaders` holds the metadata without a context.
        Arc::strong_count(&self.context.metadata) - 5
    }

    pub(super) fn await_event(&self, is_it: impl Fn(&Event) -> bool) -> Event {
        let deadline = now() + TIMEOUT;
        while let Some(remaining) = deadline.checked_duration_since(now()) {
            match self.events.next_timeout(remaining) {
                Some(event) if is_it(&event) => return event,
                Some(_) => {}
                None => break,
            }
        }
        panic!("the event did not come");
    }

    /// Returns the next event except `BrokerSilent`, which a stall of the machine can cause.
    pub(super) fn next_report(&self, timeout: Duration) -> Option<Event> {
        let mut events = std::iter::from_fn(|| self.events.next_timeout(timeout));
        events.find(|event| !matches!(event, Event::BrokerSilent { .. }))
    }

    /// Returns the partitions of the next `FetchFailed`.
    pub(crate) fn await_failed(&self) -> Vec<TopicPartition> {
        match self.await_event(|event| matches!(event, Event::FetchFailed { .. })) {
            Event::FetchFailed { partitions, .. } => partitions,
            other => panic!("{other}"),
        }
    }

    pub(super) fn await_failure(&self, partition: i32) -> String {
        let failed = TopicPartition::new(TOPIC, partition);
        let event = self.await_event(
            |event| matches!(event, Event::FetchFailed { partitions, .. } if partitions.contains(&failed)),
        );
        match event {
            Event::FetchFailed { reason, .. } => reason,
            other => panic!("{other}"),
        }
    }

    /// Waits until partitions have failed `errors` times.
    pub(super) fn await_errors(&self, errors: u64) {
        let deadline = now() + TIMEOUT;
        while self.context.stats().partition_errors.get() < errors {
            assert!(now() < deadline, "no partition fails");
            sleep(Duration::from_millis(1));
        }
    }

    pub(super) fn next_error(&self, partition: usize) -> StreamError {
        match self.take(partition) {
            QueueEntry::Halt(halt) => *halt.error,
            other => panic!("not an error: {other:?}"),
        }
    }

    /// Returns the offset of the next bad message, and its error.
    pub(super) fn next_bad_message(&self, partition: usize) -> (i64, StreamError) {
        let error = self.next_error(partition);
        match error {
            StreamError::Corrupt { offset, .. } | StreamError::TooLarge { offset, .. } => {
                (offset, error)
            }
            other => panic!("not a bad message: {other}"),
        }
    }

    pub(super) fn requested(&self, partition: i32) -> Vec<i64> {
        let requested = self.cluster.requested.lock();
        let of_it = requested
            .iter()
            .filter(|(requested, _)| *requested == partition);
        of_it.map(|(_, offset)| *offset).collect()
    }
}

impl Drop for FetchHarness {
    fn drop(&mut self) {
        self.manager.stop();
        assert!(self.context.leaderless.snapshot().is_empty());
    }
}

/// Returns a function that creates partitions of a job that ends at `end`.
pub(super) fn ending_at(
    end: i64,
) -> impl Fn(TopicPartition, Arc<ChunkQueue>, Option<i64>) -> Arc<PartitionTopicInfo> {
    move |partition, queue, start| {
        let state = PartitionState::new(start).with_limit(Some(end));
        PartitionTopicInfo::new(partition, queue, state)
    }
}

pub(super) fn scripted(cluster: &Arc<ScriptedCluster>) -> FakeBrokerBuilder {
    let (of_metadata, of_fetch, of_offsets) = (
        Arc::clone(cluster),
        Arc::clone(cluster),
        Arc::clone(cluster),
    );
    FakeBrokerBuilder::default()
        .respond(move |_: MetadataRequest| of_metadata.metadata())
        .respond(move |request: FetchRequest| of_fetch.fetch(&request))
        .respond(move |request: ListOffsetsRequest| of_offsets.list_offsets(&request))
}

impl ScriptedCluster {
    pub(super) fn metadata(&self) -> MetadataResponse {
        let leaders = self.leaders.lock();
        let partitions = (0..40).map(|partition| PartitionMetadata {
            error: None,
            partition,
            leader: Some(leaders.get(&partition).copied().unwrap_or(0)),
            replicas: Vec::new(),
            isr: Vec::new(),
            offline_replicas: Vec::new(),
        });
        MetadataResponse {
            brokers: self.brokers.lock().clone(),
            topics: vec![TopicMetadata {
                error: None,
                topic: TOPIC.to_owned(),
                is_internal: false,
                partitions: partitions.collect(),
            }],
            ..MetadataResponse::default()
        }
    }

    pub(super) fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        let responses = request.partitions.iter().map(|requested| {
            let partition = requested.topic_partition.partition();
            self.requested
                .lock()
                .push((partition, requested.fetch_offset));
            let response = self.next_response(partition, requested.fetch_offset);
            FetchedPartition {
                topic_partition: requested.topic_partition.clone(),
                header: PartitionHeader {
                    error: response.as_ref().err().copied(),
                    high_watermark: response.is_ok().then_some(1000),
                    ..PartitionHeader::default()
                },
                message_set: response.unwrap_or_default(),
            }
        });
        let partitions: Vec<_> = responses.collect();
        let is_empty = partitions
            .iter()
            .all(|it| it.message_set.is_empty() && it.header.error.is_none());
        if is_empty && request.min_bytes > 0 {
            // An empty long poll. One that takes no time would stop a simulated clock.
            sleep(request.max_wait.max(Duration::from_micros(10)));
        }
        FetchResponse {
            partitions,
            ..FetchResponse::default()
        }
    }

    pub(super) fn next_response(
        &self,
        partition: i32,
        offset: i64,
    ) -> Result<MessageSet, ErrorCode> {
        if let Some(code) = self.failing.lock().get(&partition) {
            return Err(*code);
        }
        if let Some(script) = self.scripts.lock().get_mut(&partition)
            && !script.is_empty()
        {
            return script.remove(0);
        }
        if self.silent.lock().contains(&partition) {
            return Ok(MessageSet::default());
        }
        Ok(messages(offset..offset + 2))
    }

    pub(super) fn list_offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let refused = self.refused_resets.lock();
        let responses = request.partitions.iter().map(|requested| {
            let end = match requested.time {
                OffsetTime::Earliest => 500,
                OffsetTime::Latest => 1000,
                OffsetTime::Timestamp(time) => panic!("unexpected request for {time}"),
            };
            let error = refused.get(&requested.topic_partition.partition()).copied();
            PartitionOffsets {
                topic_partition: requested.topic_partition.clone(),
                leader_epoch: None,
                offsets: if error.is_none() {
                    vec![end]
                } else {
                    Vec::new()
                },
                timestamp: None,
                error,
            }
        });
        ListOffsetsResponse {
            partitions: responses.collect(),
            ..ListOffsetsResponse::default()
        }
    }
}

pub(super) fn messages(offsets: std::ops::Range<i64>) -> MessageSet {
    let mut set = MessageSetBuilder::new();
    for offset in offsets {
        set.message(offset, None, Some(b"value")).unwrap();
    }
    set.build().unwrap()
}

/// Returns an entry whose size field is smaller than any message.
pub(super) fn broken_framing(offset: i64) -> MessageSet {
    let mut bytes = offset.to_be_bytes().to_vec();
    bytes.extend_from_slice(&3_i32.to_be_bytes());
    bytes.extend_from_slice(&[0; 20]);
    MessageSet::from(bytes)
}

pub(super) fn response_to(
    requested: &FetchPartition,
    high_watermark: i64,
    set: MessageSet,
) -> FetchedPartition {
    FetchedPartition {
        topic_partition: requested.topic_partition.clone(),
        header: PartitionHeader {
            high_watermark: Some(high_watermark),
            ..PartitionHeader::default()
        },
        message_set: set,
    }
}
