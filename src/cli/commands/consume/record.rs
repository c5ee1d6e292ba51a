//! The parts of a message that a line can contain.

use kafka_zk_consumer::Message;
use kafka_zk_consumer::protocol::{Headers, Timestamp, TimestampType};

/// The printable parts of a message.
#[derive(Clone, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: Option<Timestamp>,
    pub(crate) headers: Headers<'a>,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
}

impl<'a> From<&'a Message> for Record<'a> {
    fn from(message: &'a Message) -> Self {
        Self {
            topic: message.topic(),
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp(),
            headers: message.headers(),
            key: message.key(),
            value: message.value(),
        }
    }
}

/// Returns Kafka's name for the type of a timestamp.
pub(super) fn type_name(timestamp: Timestamp) -> &'static str {
    match timestamp.timestamp_type {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}
