//! The FindCoordinator request.

use std::time::Duration;

use crate::cluster::Broker;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, fields};
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// Requests the coordinator of a group from any broker. Versions 0 to 2.
///
/// Kafka 0.8.2 calls it "ConsumerMetadata". The first request in a cluster creates the offsets topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FindCoordinatorRequest {
    /// The name of the group.
    pub group: String,
}

/// The key type of groups. Transactions have another one (KIP-98).
const OF_GROUP: i8 = 0;

fields! {
    /// The response to a [`FindCoordinatorRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct FindCoordinatorResponse {
        /// How long a quota delayed the response. `None` in version 0.
        pub throttle_time: Option<Duration> where version >= 1,
        /// The broker's error.
        pub error: Option<ErrorCode>,
        /// The broker's description of the error. `None` in version 0.
        pub error_message: Option<String> where version >= 1,
        /// The coordinator. `None` if its port is invalid, as after an error.
        pub coordinator: Option<Broker>,
    }
}

impl Field for FindCoordinatorRequest {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.string("group", &self.group)?;
        if body.version >= 1 {
            body.i8(OF_GROUP);
        }
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let group = body.string("group")?;
        if body.version >= 1 {
            let field = "key_type";
            let value = i64::from(body.i8(field)?);
            if value != i64::from(OF_GROUP) {
                return Err(DecodeError::Value { field, value });
            }
        }
        Ok(Self { group })
    }
}
