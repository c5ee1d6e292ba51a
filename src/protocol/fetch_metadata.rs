//! The fetch session of a request.

use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::Field;
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// The fetch session of a request. In a session, a broker remembers the partitions of a consumer (KIP-227).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FetchMetadata {
    /// Uses no session. The request contains all partitions.
    Sessionless {
        /// A previous session to close.
        closing: Option<i32>,
    },
    /// Opens a new session. The request contains all partitions.
    Full {
        /// A previous session to close.
        closing: Option<i32>,
    },
    /// Continues a session. The request contains only the partitions that have changed.
    Incremental {
        /// The id that the broker returned.
        session_id: i32,
        /// The number of the request in the session, from 1. After 2,147,483,647 it is 1 again.
        epoch: i32,
    },
}

/// The epoch of a request without a session.
const FINAL_EPOCH: i32 = -1;

/// The epoch of a request that opens a session.
const INITIAL_EPOCH: i32 = 0;

impl Default for FetchMetadata {
    fn default() -> Self {
        Self::Sessionless { closing: None }
    }
}

impl FetchMetadata {
    /// Whether the request contains only changes.
    pub fn is_incremental(self) -> bool {
        matches!(self, Self::Incremental { .. })
    }

    /// The session that the request continues or closes.
    pub fn session_id(self) -> Option<i32> {
        match self {
            Self::Sessionless { closing } | Self::Full { closing } => closing,
            Self::Incremental { session_id, .. } => Some(session_id),
        }
    }
}

impl Field for FetchMetadata {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        let (session_id, epoch) = match *self {
            Self::Sessionless { closing } => (closing.unwrap_or(0), FINAL_EPOCH),
            Self::Full { closing } => (closing.unwrap_or(0), INITIAL_EPOCH),
            Self::Incremental { session_id, epoch } => (session_id, epoch),
        };
        body.i32(session_id);
        body.i32(epoch);
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let session_id = body.i32("session_id")?;
        let closing = (session_id != 0).then_some(session_id);
        Ok(match body.i32("session_epoch")? {
            FINAL_EPOCH => Self::Sessionless { closing },
            INITIAL_EPOCH => Self::Full { closing },
            epoch => Self::Incremental { session_id, epoch },
        })
    }
}
