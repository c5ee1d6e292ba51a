//! An offset channel with fake brokers.

use super::*;

pub(super) const LONG: Duration = Duration::from_secs(20);

/// Brokers, and the versions of their registrations.
pub(super) struct ChannelDirectory {
    brokers: Vec<Broker>,
    pub(super) versions: Mutex<BTreeMap<i32, i32>>,
}

impl BrokerDirectory for ChannelDirectory {
    fn brokers(&self, _stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        Ok(RegisteredBrokers {
            brokers: self.brokers.clone(),
            versions: self.versions.lock().clone(),
        })
    }

    fn existing_topics(&self, topics: &[String], _stop: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(topics.to_vec())
    }
}

pub(super) struct ChannelHarness {
    pub(super) directory: Arc<ChannelDirectory>,
    pub(super) channel: OffsetChannel,
    pub(super) stopper: Stopper,
}

impl ChannelHarness {
    pub(super) fn new(brokers: Vec<Broker>) -> Self {
        Self::with(brokers, BTreeMap::new(), LONG)
    }

    pub(super) fn with(
        brokers: Vec<Broker>,
        versions: BTreeMap<i32, i32>,
        socket_timeout: Duration,
    ) -> Self {
        let versions = Mutex::new(versions);
        let directory = Arc::new(ChannelDirectory { brokers, versions });
        let options = CoordinatorOptions {
            group: "g".into(),
            right: "READ",
            connection: SimpleConsumerOptions {
                client_id: "c".into(),
                socket_timeout,
                ..SimpleConsumerOptions::default()
            },
            backoff: Duration::from_millis(10),
            rounds: 3,
            doubts: Arc::default(),
            checkout: crate::net::CheckoutMode::Reserved,
        };
        let shared: Arc<dyn BrokerDirectory> = directory.clone();
        Self {
            channel: OffsetChannel::new(shared, options),
            directory,
            stopper: Stopper::new(),
        }
    }

    pub(super) fn end(&self) -> CallEnd {
        CallEnd {
            stop: self.stopper.signal(),
            is_entitled: Arc::new(|| true),
        }
    }

    /// Closes the connection, and waits until its end has arrived.
    pub(super) fn lose_connection_to(&self, coordinator: &FakeBroker) {
        coordinator.hang_up();
        let deadline = Instant::now() + LONG;
        let mut kept = self.channel.channel.coordinator.lock();
        let channel = &mut kept.as_mut().expect("a coordinator").channel;
        while channel.reuse() {
            assert!(
                Instant::now() < deadline,
                "the connection never becomes stale"
            );
            std::thread::yield_now();
        }
    }

    pub(super) fn commit(&self) -> Result<Vec<Result<(), Error>>, Error> {
        self.channel.commit(
            &[(partition(0), 7)],
            &HashMap::new(),
            &HashMap::new(),
            None,
            &self.end(),
        )
    }

    pub(super) fn fetch(&self) -> Result<Vec<Result<Option<i64>, Error>>, Error> {
        self.channel
            .fetch(&[partition(0), partition(1)], &self.end())
    }
}

pub(super) fn partition(number: i32) -> TopicPartition {
    TopicPartition::new("orders", number)
}

pub(super) fn named(broker: Broker) -> FindCoordinatorResponse {
    FindCoordinatorResponse {
        coordinator: Some(broker),
        ..FindCoordinatorResponse::default()
    }
}

pub(super) fn no_coordinator(code: ErrorCode) -> FindCoordinatorResponse {
    FindCoordinatorResponse {
        error: Some(code),
        ..FindCoordinatorResponse::default()
    }
}

pub(super) fn committed(
    request: &FullCommitRequest,
    error: Option<ErrorCode>,
) -> OffsetCommitResponse {
    let partitions = request.partitions.iter().map(|it| CommittedOffset {
        topic_partition: it.topic_partition.clone(),
        error,
    });
    OffsetCommitResponse {
        partitions: partitions.collect(),
        ..OffsetCommitResponse::default()
    }
}

/// Starts a coordinator that responds to commits. `code` receives the number of earlier ones.
pub(super) fn coordinator(
    code: impl Fn(usize) -> Option<ErrorCode> + Send + Sync + 'static,
) -> FakeBroker {
    FakeBroker::handling::<FullCommitRequest>(move |received, stream| {
        received.send(
            stream,
            &committed(&received.decode(), code(received.before)),
        );
        Then::Continue
    })
}

/// Starts a coordinator that supports OffsetCommit and OffsetFetch up to these versions.
pub(super) fn keeper(commit: i16, fetch: i16) -> FakeBroker {
    let keys = [
        (FullCommitRequest::KEY, commit),
        (FullOffsetFetchRequest::KEY, fetch),
    ];
    let served = keys.map(|(api_key, max_version)| ApiVersion {
        api_key,
        min_version: 0,
        max_version,
    });
    let fetched = |partition: &TopicPartition| FetchedOffset {
        topic_partition: partition.clone(),
        offset: Some(7),
        leader_epoch: None,
        metadata: None,
        error: None,
    };
    let stored = |it: &FullCommitPartition| CommittedOffset {
        topic_partition: it.topic_partition.clone(),
        error: None,
    };
    FakeBrokerBuilder::default()
        .respond(move |_: ApiVersionsRequest| ApiVersionsResponse {
            api_versions: served.to_vec(),
            ..ApiVersionsResponse::default()
        })
        .respond(move |request: FullCommitRequest| OffsetCommitResponse {
            partitions: request.partitions.iter().map(stored).collect(),
            throttle_time: None,
        })
        .respond(move |request: FullOffsetFetchRequest| OffsetFetchResponse {
            partitions: request.partitions.iter().flatten().map(fetched).collect(),
            ..OffsetFetchResponse::default()
        })
        .start()
}

/// Starts a coordinator that returns a group error for fetches. `code` receives the number of earlier ones.
pub(super) fn refusing(
    code: impl Fn(usize) -> Option<ErrorCode> + Send + Sync + 'static,
) -> FakeBroker {
    FakeBrokerBuilder::default()
        .respond(|_: ApiVersionsRequest| ApiVersionsResponse {
            api_versions: vec![ApiVersion {
                api_key: FullOffsetFetchRequest::KEY,
                min_version: 0,
                max_version: 5,
            }],
            ..ApiVersionsResponse::default()
        })
        .on::<FullOffsetFetchRequest>(move |received, stream| {
            let refused = OffsetFetchResponse {
                error: code(received.before),
                ..OffsetFetchResponse::default()
            };
            received.send(stream, &refused);
            Then::Continue
        })
        .start()
}

/// Starts a broker that sends these responses in order, and repeats the last one.
pub(super) fn guide(responses: Vec<FindCoordinatorResponse>) -> FakeBroker {
    FakeBroker::handling::<FindCoordinatorRequest>(move |received, stream| {
        let response = responses.get(received.before).or(responses.last());
        received.send(stream, response.unwrap());
        Then::Continue
    })
}

pub(super) fn keys(broker: &FakeBroker) -> Vec<(i16, i16)> {
    let received = broker.received().into_iter();
    received.map(|it| (it.api_key, it.api_version)).collect()
}
