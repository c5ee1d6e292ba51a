//! A message that a member received.

use std::time::Instant;

use kafka_zk_consumer::Message;

use crate::random_group::topic::Log;

#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) member: String,
    pub(super) log: Log,
    pub(super) offset: i64,
    pub(super) value: String,
    /// When the call of the stream began.
    pub(super) called: Instant,
    /// When the call returned the message.
    pub(super) returned: Instant,
}

impl Delivery {
    pub(super) fn new(
        member: &str,
        message: &Message,
        (called, returned): (Instant, Instant),
    ) -> Self {
        let value = String::from_utf8_lossy(message.value().unwrap()).into_owned();
        Self {
            member: member.to_owned(),
            log: Log::of(message),
            offset: message.offset(),
            value,
            called,
            returned,
        }
    }
}
