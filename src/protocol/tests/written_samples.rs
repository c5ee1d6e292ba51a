//! Samples for mutation tests of the decoders that have no recorded frames.

use crate::protocol::group::consumer_protocol::{decode_assignment, decode_subscription};
use crate::protocol::group::{
    DeleteGroupsResponse, DescribeGroupsResponse, ListGroupsResponse, OffsetDeleteResponse,
};
#[cfg(feature = "security")]
use crate::protocol::sasl::{SaslAuthenticateResponse, SaslHandshakeResponse};
use crate::protocol::tests::recorded::from_hex;
use crate::protocol::{DecodeError, OffsetForLeaderEpochResponse, Reader, Request, Response};
use crate::tests::mutated_bytes::Sample;

pub(crate) fn samples() -> Vec<Sample> {
    vec![
        sample(
            "subscription",
            "0000 00000001 000161 ffffffff",
            decode_subscription,
        ),
        sample(
            "assignment",
            "0000 00000001 000161 00000001 00000002 ffffffff",
            decode_assignment,
        ),
        response::<DeleteGroupsResponse>(1, "00000000 00000001 000161 0000"),
        response::<DescribeGroupsResponse>(
            0,
            "00000001 0000 000161 000162 000163 000164 \
             00000001 000165 000166 000167 0000000168 0000000169",
        ),
        response::<ListGroupsResponse>(0, "0000 00000001 000161 000162"),
        response::<OffsetDeleteResponse>(0, "0000 00000000 00000001 000161 00000001 00000002 0000"),
        response::<OffsetForLeaderEpochResponse>(
            0,
            "00000001 000161 00000001 0000 00000002 0000000000000003",
        ),
        response::<OffsetForLeaderEpochResponse>(
            2,
            "00000000 00000001 000161 00000001 0000 00000002 00000004 0000000000000003",
        ),
        #[cfg(feature = "security")]
        response::<SaslHandshakeResponse>(1, "0000 00000001 000161"),
        #[cfg(feature = "security")]
        response::<SaslAuthenticateResponse>(1, "0000 000161 0000000162 0000000000000003"),
    ]
}

fn response<P: Response>(version: i16, hex: &str) -> Sample {
    sample(P::Request::API, hex, move |bytes| {
        P::decode(version, &mut Reader::new(bytes))
    })
}

fn sample<T>(
    decoder: &'static str,
    hex: &str,
    decode: impl Fn(&[u8]) -> Result<T, DecodeError> + 'static,
) -> Sample {
    let bytes = from_hex(hex);
    decode(&bytes).expect(decoder);
    Sample {
        decoder,
        name: hex.to_owned(),
        bytes,
        decode: Box::new(move |bytes| drop(decode(bytes))),
    }
}
