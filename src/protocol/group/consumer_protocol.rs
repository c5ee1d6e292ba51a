//! Subscriptions and assignments, which the coordinator passes between members as bytes.
//!
//! Both consist of a version, an array and user data. Later versions only add fields at the end.

use bytes::Bytes;

use crate::cluster::TopicPartition;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, Item};
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// The protocol type of groups that consume topics.
pub(crate) const PROTOCOL_TYPE: &str = "consumer";

const VERSION: i16 = 0;
const NO_USER_DATA: i32 = -1;

/// Encodes a subscription. Sort the topics, because different bytes start a rebalance.
pub(crate) fn encode_subscription(topics: &[String]) -> Result<Bytes, EncodeError> {
    encode("topics", topics)
}

pub(crate) fn decode_subscription(bytes: &[u8]) -> Result<Vec<String>, DecodeError> {
    decode("topics", bytes)
}

pub(crate) fn encode_assignment(partitions: &[TopicPartition]) -> Result<Bytes, EncodeError> {
    encode("partitions", partitions)
}

/// Decodes an assignment. The coordinator sends no bytes to a member that the leader has omitted.
pub(crate) fn decode_assignment(bytes: &[u8]) -> Result<Vec<TopicPartition>, DecodeError> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    decode("partitions", bytes)
}

fn encode<T: Item>(name: &'static str, items: &[T]) -> Result<Bytes, EncodeError> {
    let mut frame = Writer::frame(Vec::new());
    frame.i16(VERSION);
    T::write_all(items, name, &mut frame)?;
    frame.i32(NO_USER_DATA);
    // The enclosing field writes the size.
    Ok(Bytes::from(frame.finish()?).slice(size_of::<i32>()..))
}

fn decode<T: Item>(name: &'static str, bytes: &[u8]) -> Result<Vec<T>, DecodeError> {
    let mut body = Reader::new(bytes);
    body.i16("version")?;
    Field::read(name, &mut body)
}
