//! Fetch in all versions, including those whose topic ids the public types cannot hold.

use std::sync::Arc;

use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::fetch::{FetchRequest, FetchResponse};
use crate::protocol::fetch_stream::FetchDecoder;
use crate::protocol::field::Field;
use crate::protocol::reader::Reader;
use crate::protocol::request::begin_reading;
use crate::protocol::topic_table::TopicTable;
use crate::protocol::writer::Writer;

/// The first version that has the ids of topics in place of their names, from Kafka 3.1 on.
pub(crate) const FETCH_BY_ID: i16 = 13;

/// The highest version that this client supports.
pub(crate) const HIGHEST_FETCH: i16 = 13;

/// A request or a response, with the ids of its topics.
#[derive(Debug, Default)]
pub(crate) struct FetchWithIds<T> {
    pub(crate) basic: T,
    pub(crate) topics: Arc<TopicTable>,
}

pub(crate) type FetchRequestWithIds = FetchWithIds<FetchRequest>;
pub(crate) type FetchResponseWithIds = FetchWithIds<FetchResponse>;

impl<T> FetchWithIds<T> {
    /// Reads the header of the response. Before version 3, each message set may have `max_set_bytes` bytes.
    pub(crate) fn begin_response(
        &self,
        version: i16,
        max_set_bytes: usize,
        body: &mut Reader<'_>,
    ) -> Result<FetchDecoder, DecodeError> {
        body.topics = self.table_in(version);
        begin_reading::<FetchRequestWithIds>(version, body)?;
        FetchDecoder::new(max_set_bytes, body)
    }

    fn table_in(&self, version: i16) -> Option<Arc<TopicTable>> {
        (version >= FETCH_BY_ID).then(|| Arc::clone(&self.topics))
    }
}

impl<T: Field + Default> Field for FetchWithIds<T> {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.topics = self.table_in(body.version);
        self.basic.write(name, body)
    }

    /// The table is empty, so each id becomes an alias.
    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut full = Self::default();
        body.topics = full.table_in(body.version);
        full.basic = T::read(name, body)?;
        Ok(full)
    }
}
