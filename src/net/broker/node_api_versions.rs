//! The versions of each request that one broker supports.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::protocol::{
    ApiVersionsResponse, FetchRequest, FindCoordinatorRequest, FullCommitRequest,
    FullOffsetFetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest, Request,
};

/// The versions that a broker supports, by API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeApiVersions {
    supported: BTreeMap<i16, RangeInclusive<i16>>,
}

impl NodeApiVersions {
    /// Returns the versions of a broker that cannot report them.
    pub(super) fn fixed(version: ProtocolVersion) -> Option<Self> {
        match version {
            ProtocolVersion::V0_8 => Some(Self::v0_8()),
            ProtocolVersion::V0_9 => Some(Self::v0_9()),
            ProtocolVersion::V0_10 | ProtocolVersion::Probe => None,
        }
    }

    /// The versions that all brokers from 0.8.0 to 3.9 support. For offsets in Kafka, from 0.8.2 on.
    pub(super) fn v0_8() -> Self {
        Self::of([
            (ProduceRequest::KEY, 0..=0),
            (FetchRequest::KEY, 0..=0),
            (ListOffsetsRequest::KEY, 0..=0),
            (MetadataRequest::KEY, 0..=0),
            (FullCommitRequest::KEY, 0..=1),
            (FullOffsetFetchRequest::KEY, 0..=1),
            (FindCoordinatorRequest::KEY, 0..=0),
        ])
    }

    /// The versions that all brokers from 0.9.0 to 3.9 support.
    pub(super) fn v0_9() -> Self {
        Self::of([
            (ProduceRequest::KEY, 0..=1),
            (FetchRequest::KEY, 0..=1),
            (ListOffsetsRequest::KEY, 0..=0),
            (MetadataRequest::KEY, 0..=0),
            (FullCommitRequest::KEY, 0..=2),
            (FullOffsetFetchRequest::KEY, 0..=1),
            (FindCoordinatorRequest::KEY, 0..=0),
        ])
    }

    /// The versions in an ApiVersions response.
    pub(super) fn from_response(response: &ApiVersionsResponse) -> Self {
        let apis = response.api_versions.iter();
        Self::of(apis.map(|api| (api.api_key, api.min_version..=api.max_version)))
    }

    /// Returns the highest version of `Q` in `ours` that the broker at `address` supports.
    pub(super) fn common<Q: Request>(
        &self,
        ours: RangeInclusive<i16>,
        address: &BrokerAddress,
    ) -> Result<i16, Error> {
        let theirs = self.supported.get(&Q::KEY);
        let highest = theirs.map_or(-1, |theirs| *theirs.end().min(ours.end()));
        let is_common =
            |theirs: &RangeInclusive<i16>| theirs.contains(&highest) && ours.contains(&highest);
        if theirs.is_some_and(is_common) {
            return Ok(highest);
        }
        Err(Error::UnsupportedVersion {
            address: address.clone(),
            api: Q::API,
            ours,
            theirs: theirs.cloned(),
        })
    }

    /// Whether the broker is new enough for tiered storage, which added Fetch 14 and ListOffsets 8 (KIP-405).
    pub(super) fn allows_tiered_storage(&self) -> bool {
        let reaches = |key, first| {
            self.supported
                .get(&key)
                .is_some_and(|it| *it.end() >= first)
        };
        let local = ListOffsetsRequest::LOCAL_VERSIONS;
        reaches(FetchRequest::KEY, 14) || reaches(ListOffsetsRequest::KEY, *local.start())
    }

    /// Whether the broker responds at once to a client over its quota, and then ignores it. Came with Fetch 8 (KIP-219).
    pub(super) fn mutes_over_quota(&self) -> bool {
        let fetch = self.supported.get(&FetchRequest::KEY);
        fetch.is_some_and(|versions| *versions.end() >= 8)
    }

    /// Whether the broker reports a topic that an ACL hides as unknown, as 0.10.1 to 0.11 do (KAFKA-5547).
    pub(super) fn hides_topics(&self) -> bool {
        let fetch = self.supported.get(&FetchRequest::KEY);
        fetch.is_some_and(|versions| (3..=5).contains(versions.end()))
    }

    fn of(supported: impl IntoIterator<Item = (i16, RangeInclusive<i16>)>) -> Self {
        Self {
            supported: supported.into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::ApiVersion;

    fn address() -> BrokerAddress {
        BrokerAddress::new("broker", 9092)
    }

    fn fetch(min_version: i16, max_version: i16) -> NodeApiVersions {
        NodeApiVersions::from_response(&ApiVersionsResponse {
            throttle_time: None,
            error: None,
            api_versions: vec![ApiVersion {
                api_key: FetchRequest::KEY,
                min_version,
                max_version,
            }],
        })
    }

    #[test]
    fn uses_highest_common_version() {
        for ((least, most), common) in [((0, 0), 0), ((0, 3), 3), ((0, 11), 11), ((4, 18), 11)] {
            println!("least {least:?}, most {most:?}");
            let supported = fetch(least, most);
            assert_eq!(
                supported
                    .common::<FetchRequest>(crate::protocol::FETCH_BY_NAME, &address())
                    .unwrap(),
                common
            );
        }
    }

    #[test]
    fn missing_common_version_error_contains_both_ranges() {
        let text = "broker broker:9092 supports Fetch v12-v18, this client supports v0-v11";
        let error = fetch(12, 18)
            .common::<FetchRequest>(crate::protocol::FETCH_BY_NAME, &address())
            .unwrap_err();
        assert_eq!(error.to_string(), text);
        assert!(!error.is_retriable());
        let text = "broker broker:9092 does not support Metadata, this client supports v0-v10";
        let error = fetch(0, 1)
            .common::<MetadataRequest>(MetadataRequest::VERSIONS, &address())
            .unwrap_err();
        assert_eq!(error.to_string(), text);
        for (least, most) in [(5, 2), (-3, -1)] {
            let invalid = fetch(least, most);
            assert!(
                invalid
                    .common::<FetchRequest>(crate::protocol::FETCH_BY_NAME, &address())
                    .is_err()
            );
        }
    }

    #[test]
    fn never_uses_versions_outside_the_given_range() {
        // OffsetFetch v0 reads ZooKeeper, so it must not replace v1, which reads Kafka.
        let supported = NodeApiVersions::of([(FullOffsetFetchRequest::KEY, 0..=3)]);
        let common = |ours| supported.common::<FullOffsetFetchRequest>(ours, &address());
        assert_eq!(common(1..=2).unwrap(), 2);
        assert_eq!(common(0..=1).unwrap(), 1);
        let supported = NodeApiVersions::of([(FullOffsetFetchRequest::KEY, 0..=0)]);
        let error = supported.common::<FullOffsetFetchRequest>(1..=2, &address());
        let text = "broker broker:9092 supports OffsetFetch v0-v0, this client supports v1-v2";
        assert_eq!(error.unwrap_err().to_string(), text);
    }
}
