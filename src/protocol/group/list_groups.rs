//! The ListGroups request.

use std::io::Read;
use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, fields};
use crate::protocol::reader::Reader;
use crate::protocol::request::{Request, Response};
use crate::protocol::writer::Writer;

/// Requests the groups that one broker coordinates.
pub(crate) struct ListGroupsRequest;

fields! {
    /// The groups of one broker.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ListGroupsResponse {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) groups: Vec<ListedGroup>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ListedGroup {
        pub(crate) group: String,
        pub(crate) protocol_type: String,
    }
}

impl Request for ListGroupsRequest {
    const API: &'static str = "ListGroups";
    const KEY: i16 = 16;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    type Response = ListGroupsResponse;
}

impl Response for ListGroupsResponse {
    type Request = ListGroupsRequest;
}

impl Field for ListGroupsRequest {
    fn write(&self, _: &'static str, _: &mut Writer) -> Result<(), EncodeError> {
        Ok(())
    }

    fn read<R: Read>(_: &'static str, _: &mut Reader<R>) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
