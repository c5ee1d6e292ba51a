//! The setup that these tests share.

use super::*;
use crate::net::LeaderConnection;
use crate::protocol::{ArrivingSet, FetchResponse};

pub(super) const SESSION: i32 = 77;

/// A broker, its client, and the messages between them.
pub(super) struct SessionHarness {
    pub(super) broker: FakeBroker,
    pub(super) consumer: SimpleConsumer,
    pub(super) session: FetchSession,
    pub(super) requests: Arc<Mutex<Vec<FetchRequest>>>,
    /// The next responses. With none left, the broker opens a session.
    pub(super) responses: Arc<Mutex<Vec<FetchResponse>>>,
}

/// Session, positions, and partitions to forget.
pub(super) type Summary = (FetchMetadata, Vec<(i32, i64)>, Vec<i32>);

impl SessionHarness {
    /// Starts a broker that supports Fetch up to `most`.
    pub(super) fn new(most: i16) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let responses = Arc::new(Mutex::new(Vec::<FetchResponse>::new()));
        let (received, script) = (Arc::clone(&requests), Arc::clone(&responses));
        let broker = FakeBrokerBuilder::default()
            .respond(move |_: ApiVersionsRequest| serving_fetch(most))
            .respond(move |request: FetchRequest| {
                received.lock().push(request);
                let mut script = script.lock();
                if script.is_empty() {
                    of_session(Some(SESSION))
                } else {
                    script.remove(0)
                }
            })
            .start();
        let options = SimpleConsumerOptions {
            broker_version: ProtocolVersion::V0_10,
            ..SimpleConsumerOptions::default()
        };
        Self {
            consumer: SimpleConsumer::new(broker.address(), options).unwrap(),
            broker,
            session: FetchSession::new(),
            requests,
            responses,
        }
    }

    pub(super) fn add_responses(&self, responses: impl IntoIterator<Item = FetchResponse>) {
        self.responses.lock().extend(responses);
    }

    pub(super) fn fetch(&mut self, wanted: &[(i32, i64)]) -> Result<Absence, Error> {
        let mut request = FetchRequest::default();
        for (partition, offset) in wanted {
            request = request.fetch(orders(*partition), *offset, 1 << 20);
        }
        self.send(&request)
    }

    /// Ignores the partitions of the response.
    pub(super) fn send(&mut self, request: &FetchRequest) -> Result<Absence, Error> {
        let mut response = self.consumer.begin_fetch(&mut self.session, request)?;
        while response.next_partition()?.is_some() {
            response.read_part(&mut ArrivingSet::default())?;
        }
        Ok(response.absence())
    }

    pub(super) fn absence(&mut self, wanted: &[(i32, i64)]) -> Absence {
        self.fetch(wanted).unwrap()
    }

    /// Returns the requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<Summary> {
        let requests = std::mem::take(&mut *self.requests.lock()).into_iter();
        let requests = requests.map(|request| {
            let positions = request.partitions.iter();
            let forgotten = request.forgotten.iter();
            (
                request.metadata,
                positions
                    .map(|it| (it.topic_partition.partition(), it.fetch_offset))
                    .collect(),
                forgotten.map(TopicPartition::partition).collect(),
            )
        });
        requests.collect()
    }
}

pub(super) fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new("orders", partition)
}

pub(super) fn serving_fetch(most: i16) -> ApiVersionsResponse {
    ApiVersionsResponse {
        throttle_time: None,
        error: None,
        api_versions: vec![ApiVersion {
            api_key: FetchRequest::KEY,
            min_version: 0,
            max_version: most,
        }],
    }
}

pub(super) fn of_session(session_id: Option<i32>) -> FetchResponse {
    FetchResponse {
        session_id,
        ..FetchResponse::default()
    }
}

pub(super) fn refusal(code: ErrorCode) -> FetchResponse {
    FetchResponse {
        error: Some(code),
        ..FetchResponse::default()
    }
}

pub(super) fn full() -> FetchMetadata {
    FetchMetadata::Full { closing: None }
}

pub(super) fn incremental(epoch: i32) -> FetchMetadata {
    FetchMetadata::Incremental {
        session_id: SESSION,
        epoch,
    }
}
