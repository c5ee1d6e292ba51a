//! The setup that these tests share.

use super::*;

pub(super) const LONG: Duration = Duration::from_secs(20);
pub(super) const SHORT: Duration = Duration::from_millis(200);

pub(super) fn consumer_of(
    broker: &FakeBroker,
    version: ProtocolVersion,
    timeout: Duration,
) -> SimpleConsumer {
    let options = SimpleConsumerOptions {
        broker_version: version,
        socket_timeout: timeout,
        ..SimpleConsumerOptions::default()
    };
    SimpleConsumer::new(broker.address(), options).unwrap()
}

/// Responds to everything except ApiVersions, which each test handles.
pub(super) fn builder() -> FakeBrokerBuilder {
    FakeBrokerBuilder::default()
        .respond(|_: FetchRequest| FetchResponse::default())
        .respond(|_: MetadataRequest| MetadataResponse::default())
        .respond(|request: ListOffsetsRequest| ListOffsetsResponse {
            partitions: request
                .partitions
                .into_iter()
                .map(|requested| PartitionOffsets {
                    topic_partition: requested.topic_partition,
                    error: None,
                    timestamp: Some(9),
                    leader_epoch: None,
                    offsets: vec![42],
                })
                .collect(),
            ..ListOffsetsResponse::default()
        })
}

/// Sends a Fetch, a ListOffsets and a Metadata request.
pub(super) fn send_all(consumer: &SimpleConsumer) -> Result<(), Error> {
    consumer.fetch(&FetchRequest::default())?;
    let partition = TopicPartition::new("orders", 0);
    let offset = consumer.earliest_or_latest_offset(&partition, OffsetTime::Latest)?;
    assert_eq!(offset, 42);
    consumer.topic_metadata(&["orders"]).map(drop)
}

/// The keys and versions of all requests so far.
pub(super) fn requests(broker: &FakeBroker) -> Vec<(i16, i16)> {
    let headers = broker.received().into_iter();
    headers.map(|it| (it.api_key, it.api_version)).collect()
}

pub(super) const API_VERSIONS: (i16, i16) = (18, 0);
pub(super) const PROBE: (i16, i16) = (3, 1);

pub(super) fn serving(ranges: &[(i16, i16, i16)]) -> ApiVersionsResponse {
    let apis = ranges.iter().map(|range| ApiVersion {
        api_key: range.0,
        min_version: range.1,
        max_version: range.2,
    });
    ApiVersionsResponse {
        throttle_time: None,
        error: None,
        api_versions: apis.collect(),
    }
}

/// The versions of a 2.8 broker, with an API that this client does not know.
pub(super) fn of_2_8() -> ApiVersionsResponse {
    serving(&[(3, 0, 11), (61, 0, 0), (1, 0, 12), (2, 0, 6)])
}

/// Responds to a probe in the given version of Metadata: 1 for brokers from 0.10.0 on, 0 for older ones.
pub(super) fn respond_to_probe(layout: i16, received: &Received, stream: &mut TcpStream) -> Then {
    let request: MetadataRequest = received.decode();
    let topics = request.topics.into_iter().flatten();
    let response = MetadataResponse {
        brokers: vec![Broker {
            id: 0,
            address: BrokerAddress::new("kafka", 9092),
        }],
        topics: topics
            .map(|topic| TopicMetadata {
                error: Some(ErrorCode::InvalidTopic),
                topic,
                is_internal: false,
                partitions: Vec::new(),
            })
            .collect(),
        ..MetadataResponse::default()
    };
    let id = received.header.correlation_id;
    let frame = response_frame(&response, layout, id, Vec::new()).unwrap();
    stream.write_all(&frame).unwrap();
    Then::Continue
}

/// Ignores all requests until the client closes the connection.
pub(super) fn ignore_all(stream: &mut TcpStream) -> Then {
    drop(stream.read_to_end(&mut Vec::new()));
    Then::HangUp
}
