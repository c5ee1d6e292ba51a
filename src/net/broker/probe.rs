//! Finds out whether a broker of unknown version supports ApiVersions.

use std::io;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_stream::{MAY_REQUIRE_LOGIN, RECEIVING, RequestStream, encode};
use crate::net::broker::transport::is_closed;
use crate::protocol::{MetadataRequest, MetadataResponse, Reader, Request, Response};

/// An illegal name, so no Kafka broker creates the topic.
const TOPIC: &str = "?";

/// The largest response: some 50 bytes for each broker of the cluster.
const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

/// The usual reason for a port that does not respond like a Kafka broker.
const NOT_KAFKA: &str = "the port belongs to another service; use the port of a Kafka broker";

/// ZooKeeper closes the connection at the probe, and so does a listener that requires a login.
const MAY_BE_ZOOKEEPER: &str = "if ZooKeeper or another service has this port, use a broker's";

/// Sends Metadata v1 for an illegal topic.
///
/// This is safe for every broker, unlike ApiVersions. 0.8 and 0.9 brokers respond in the layout of version 0.
pub(super) fn probe(
    stream: &mut RequestStream,
    address: &BrokerAddress,
    client_id: &str,
) -> Result<ProtocolVersion, Error> {
    let request = MetadataRequest {
        topics: Some(vec![TOPIC.to_owned()]),
        ..MetadataRequest::default()
    };
    stream.send(&mut encode(&request, 1, client_id, Vec::new())?)?;
    let response = stream.receive::<MetadataRequest, _>(MAX_RESPONSE_BYTES, |body| {
        let mut response = Vec::new();
        body.fill("metadata", body.remaining(), &mut response)?;
        Ok(response)
    });
    let response = response.map_err(with_hint)?;
    if has_layout(&response, 0) {
        Ok(ProtocolVersion::V0_8)
    } else if has_layout(&response, 1) {
        Ok(ProtocolVersion::V0_10)
    } else {
        Err(Error::Response {
            address: address.clone(),
            api: MetadataRequest::API,
            source: "the response does not end with the requested topic".into(),
        })
    }
}

/// Whether `response` describes the topic in this version.
///
/// The mock cluster of librdkafka creates the topic `?` for the probe, and gives it partitions. That cluster also
/// misreads LeaveGroup 3, so a member warns there that it cannot leave.
fn has_layout(response: &[u8], version: i16) -> bool {
    let mut body = Reader::new(response);
    let topics = MetadataResponse::decode(version, &mut body).map(|it| it.topics);
    body.remaining() == 0 && matches!(topics.as_deref(), Ok([only]) if only.topic == TOPIC)
}

fn with_hint(mut error: Error) -> Error {
    match &mut error {
        Error::Broker { doing, source, .. } if *doing == RECEIVING && is_closed(source) => {
            let reason = format!("connection closed; {MAY_BE_ZOOKEEPER}; {MAY_REQUIRE_LOGIN}");
            *source = io::Error::new(source.kind(), reason);
        }
        Error::Response { source, .. } => *source = format!("{source}: {NOT_KAFKA}").into(),
        _ => {}
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Broker;
    use crate::protocol::{PartitionMetadata, TopicMetadata, response_frame};

    #[test]
    fn a_response_has_one_layout_even_with_partitions() {
        let broker = |id| Broker {
            id,
            address: BrokerAddress::new("kafka", 9092),
        };
        let partition = |partition| PartitionMetadata {
            error: None,
            partition,
            leader: Some(1),
            replicas: vec![1],
            isr: vec![1],
            offline_replicas: Vec::new(),
        };
        for (brokers, partitions) in [(0, 0), (1, 0), (1, 4), (3, 4)] {
            let response = MetadataResponse {
                brokers: (0..brokers).map(broker).collect(),
                controller: Some(1),
                topics: vec![TopicMetadata {
                    error: None,
                    topic: TOPIC.into(),
                    is_internal: false,
                    partitions: (0..partitions).map(partition).collect(),
                }],
                ..MetadataResponse::default()
            };
            for version in [0, 1] {
                let frame = response_frame(&response, version, 0, Vec::new()).unwrap();
                let found = [0, 1].map(|it| has_layout(&frame[8..], it));
                assert_eq!(found, [version == 0, version == 1]);
            }
        }
    }
}
