//! The differences between the emulated Kafka versions.

use std::fmt;

use crate::embedded::access_right::AccessRight;
use crate::embedded::faults::Api;
use crate::protocol::describe_configs::DescribeConfigsRequest;
use crate::protocol::group::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, HeartbeatRequest,
    JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest, OffsetDeleteRequest, SyncGroupRequest,
};
use crate::protocol::init_producer_id::InitProducerIdRequest;
#[cfg(feature = "security")]
use crate::protocol::sasl::{SaslAuthenticateRequest, SaslHandshakeRequest};
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, FetchRequest, FindCoordinatorRequest, FullCommitRequest,
    FullOffsetFetchRequest, ListOffsetsRequest, MessageFormat, MetadataRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, Request,
};

/// A Kafka version that the brokers emulate. Later versions compare greater.
///
/// An unknown request closes the connection, except that 0.9.0 ignores it.
///
/// # Versions of the requests
/// Real brokers from 0.10.2 on also support some higher ones.
///
/// | version | message format | Produce | Fetch | ListOffsets | Metadata | OffsetCommit | OffsetFetch | OffsetForLeaderEpoch |
/// |---|---|---|---|---|---|---|---|---|
/// | 0.8.2 | 0 | 0 | 0 | 0 | 0 | 0 to 1 | 0 to 1 | |
/// | 0.9.0 | 0 | 0 to 1 | 0 to 1 | 0 | 0 | 0 to 2 | 0 to 1 | |
/// | 0.10.0 | 1 | 0 to 2 | 0 to 2 | 0 | 0 to 1 | 0 to 2 | 0 to 1 | |
/// | 0.10.2 | 1 | 0 to 2 | 0 to 3 | 0 to 1 | 0 to 2 | 0 to 2 | 0 to 2 | |
/// | 0.11.0 | 2 | 0 to 3 | 0 to 5 | 0 to 2 | 0 to 2 | 0 to 3 | 0 to 3 | 0 |
/// | 1.1 | 2 | 0 to 5 | 0 to 7 | 0 to 2 | 0 to 2 | 0 to 3 | 0 to 3 | 0 |
/// | 2.3 | 2, with zstd | 0 to 7 | 0 to 11 | 0 to 2 | 0 to 2 | 0 to 6 | 0 to 5 | 0 to 3 |
/// | 4.4 | 2, with zstd | 3 to 7 | 4 to 13 | 1 to 8 | 0 to 10 | 2 to 6 | 1 to 7 | 2 to 3 |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum BrokerVersion {
    /// 0.8.2: closes the connection after an unknown request, and responds to newer versions in its own layout.
    #[default]
    V0_8_2,
    /// 0.9.0: ignores unknown requests. Fetch and Produce have a version 1.
    V0_9_0,
    /// 0.10.0: like 0.10.2, but without limits of whole responses and offsets by message time.
    V0_10_0,
    /// 0.10.2: lists the supported requests (KIP-35), and stores timestamps of messages (KIP-32, KIP-79).
    V0_10_2,
    /// 0.11.0: like 2.3, but without fetch sessions, zstd and the deletion of groups.
    V0_11_0,
    /// 1.1: like 2.3, but without zstd.
    V1_1,
    /// 2.3: stores record batches with headers (KIP-98, KIP-82), and has fetch sessions (KIP-227) and zstd (KIP-110).
    V2_3,
    /// 4.4: coordinates groups, has no ZooKeeper, and rejects the oldest versions of requests (KIP-896).
    ///
    /// - Members survive a restart or move of the coordinator, but not of the whole cluster.
    /// - Idempotent producers get an id, but the logs do not drop a repeated batch.
    /// - The shortest session is 1 second, and a group uses the leader's first strategy that all members support.
    /// - The brokers list, describe and delete groups, but report no hosts of members.
    /// - Followers serve Fetch 11 and later. A topic has an id, unless version 0.3.0 or earlier has stored it.
    V4_4,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Behaviour {
    /// The version whose requests are supported, except for those in `caps`.
    version: BrokerVersion,
    caps: &'static [(Api, Versions)],
    /// Version of the registration in ZooKeeper: 2 adds endpoints, 4 adds their security protocols.
    pub(crate) registration: i32,
    /// Whether a malformed or unknown request gets no response, instead of closing the connection.
    pub(crate) ignores_unreadable: bool,
    /// The newest format in which messages are stored.
    pub(crate) message_format: MessageFormat,
    /// Whether producers may compress with zstd (KIP-110).
    pub(crate) has_zstd: bool,
    /// Whether a produced set is compressed again with its new offsets, as before KIP-31.
    pub(crate) flattens_produced_sets: bool,
    /// Whether `acks` may be any number of replicas.
    pub(crate) counts_acks: bool,
    /// Whether a fetch between the high watermark and the end of the log fails.
    pub(crate) fails_above_high_watermark: bool,
    /// Whether a failure to create one topic fails the whole metadata request.
    pub(crate) fails_whole_metadata: bool,
    /// Whether metadata lists the brokers of a cluster without topics.
    pub(crate) lists_brokers_without_topics: bool,
    /// Version of keys and values in the offsets topic. Version 1 adds an expiry time.
    pub(crate) offset_record: i16,
    /// Whether a commit may name topics that do not exist.
    pub(crate) stores_offsets_of_unknown_topics: bool,
    /// Whether an offset fetch checks that the topic exists before it checks the group.
    pub(crate) checks_topics_first: bool,
    /// Whether an offset fetch without partitions returns all offsets of the group.
    pub(crate) returns_all_without_partitions: bool,
    /// Whether a commit must have the generation of its group, or none if the group is empty.
    pub(crate) checks_generations: bool,
    /// Whether a quota delays the next request instead of the response (KIP-219).
    pub(crate) mutes_over_quota: bool,
    /// Whether a topic without the right DESCRIBE is reported as unknown (KAFKA-3396, KAFKA-5547).
    pub(crate) hides_topics: bool,
    /// The right on the group that an offset fetch needs (KIP-163).
    pub(crate) right_to_fetch_offsets: AccessRight,
}

/// The supported versions of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Versions {
    /// The request is unknown.
    None,
    /// Higher versions are treated like this one.
    AnyAs(i16),
    /// Higher versions are rejected.
    UpTo(i16),
    /// Lower and higher versions are rejected.
    Between(i16, i16),
}

const V0_8_2: Behaviour = Behaviour {
    version: BrokerVersion::V0_8_2,
    caps: &[],
    registration: 1,
    ignores_unreadable: false,
    message_format: MessageFormat::V0,
    has_zstd: false,
    flattens_produced_sets: true,
    counts_acks: true,
    fails_above_high_watermark: true,
    fails_whole_metadata: true,
    lists_brokers_without_topics: false,
    offset_record: 0,
    stores_offsets_of_unknown_topics: true,
    checks_topics_first: true,
    returns_all_without_partitions: false,
    checks_generations: false,
    mutes_over_quota: false,
    hides_topics: false,
    right_to_fetch_offsets: AccessRight::ReadGroup,
};

const V0_9_0: Behaviour = Behaviour {
    version: BrokerVersion::V0_9_0,
    registration: 2,
    ignores_unreadable: true,
    counts_acks: false,
    lists_brokers_without_topics: true,
    offset_record: 1,
    stores_offsets_of_unknown_topics: false,
    checks_topics_first: false,
    returns_all_without_partitions: true,
    checks_generations: true,
    ..V0_8_2
};

const V0_10_2: Behaviour = Behaviour {
    version: BrokerVersion::V0_10_2,
    registration: 4,
    ignores_unreadable: false,
    message_format: MessageFormat::V1,
    flattens_produced_sets: false,
    fails_above_high_watermark: false,
    fails_whole_metadata: false,
    returns_all_without_partitions: false,
    hides_topics: true,
    ..V0_9_0
};

const V2_3: Behaviour = Behaviour {
    version: BrokerVersion::V2_3,
    message_format: MessageFormat::V2,
    has_zstd: true,
    mutes_over_quota: true,
    hides_topics: false,
    right_to_fetch_offsets: AccessRight::DescribeGroup,
    ..V0_10_2
};

const V4_4: Behaviour = Behaviour {
    version: BrokerVersion::V4_4,
    ..V2_3
};

const V0_10_0: Behaviour = Behaviour {
    caps: &[
        (Api::Fetch, Versions::UpTo(2)),
        (Api::ListOffsets, Versions::UpTo(0)),
        (Api::Metadata, Versions::UpTo(1)),
        (Api::OffsetFetch, Versions::UpTo(1)),
    ],
    registration: 3,
    returns_all_without_partitions: true,
    hides_topics: false,
    ..V0_10_2
};

const V0_11_0: Behaviour = Behaviour {
    caps: &[
        (Api::Produce, Versions::UpTo(3)),
        (Api::Fetch, Versions::UpTo(5)),
        (Api::OffsetCommit, Versions::UpTo(3)),
        (Api::OffsetFetch, Versions::UpTo(3)),
        (Api::SaslHandshake, Versions::UpTo(0)),
        (Api::SaslAuthenticate, Versions::None),
        (Api::DescribeGroups, Versions::UpTo(1)),
        (Api::DeleteGroups, Versions::None),
        (Api::DescribeConfigs, Versions::UpTo(0)),
        (Api::OffsetForLeaderEpoch, Versions::UpTo(0)),
    ],
    hides_topics: true,
    right_to_fetch_offsets: AccessRight::ReadGroup,
    ..V1_1
};

const V1_1: Behaviour = Behaviour {
    caps: &[
        (Api::Produce, Versions::UpTo(5)),
        (Api::Fetch, Versions::UpTo(7)),
        (Api::OffsetCommit, Versions::UpTo(3)),
        (Api::OffsetFetch, Versions::UpTo(3)),
        (Api::SaslAuthenticate, Versions::UpTo(0)),
        (Api::DescribeGroups, Versions::UpTo(1)),
        (Api::DeleteGroups, Versions::UpTo(0)),
        (Api::OffsetForLeaderEpoch, Versions::UpTo(0)),
    ],
    has_zstd: false,
    mutes_over_quota: false,
    ..V2_3
};

/// The requests that any version serves, ordered by API key.
pub(crate) const SERVED: &[(i16, Api)] = &[
    (ProduceRequest::KEY, Api::Produce),
    (FetchRequest::KEY, Api::Fetch),
    (ListOffsetsRequest::KEY, Api::ListOffsets),
    (MetadataRequest::KEY, Api::Metadata),
    (FullCommitRequest::KEY, Api::OffsetCommit),
    (FullOffsetFetchRequest::KEY, Api::OffsetFetch),
    (FindCoordinatorRequest::KEY, Api::FindCoordinator),
    (JoinGroupRequest::KEY, Api::JoinGroup),
    (HeartbeatRequest::KEY, Api::Heartbeat),
    (LeaveGroupRequest::KEY, Api::LeaveGroup),
    (SyncGroupRequest::KEY, Api::SyncGroup),
    (DescribeGroupsRequest::KEY, Api::DescribeGroups),
    (ListGroupsRequest::KEY, Api::ListGroups),
    #[cfg(feature = "security")]
    (SaslHandshakeRequest::KEY, Api::SaslHandshake),
    (ApiVersionsRequest::KEY, Api::ApiVersions),
    (InitProducerIdRequest::KEY, Api::InitProducerId),
    (OffsetForLeaderEpochRequest::KEY, Api::OffsetForLeaderEpoch),
    (DescribeConfigsRequest::KEY, Api::DescribeConfigs),
    #[cfg(feature = "security")]
    (SaslAuthenticateRequest::KEY, Api::SaslAuthenticate),
    (DeleteGroupsRequest::KEY, Api::DeleteGroups),
    (OffsetDeleteRequest::KEY, Api::OffsetDelete),
    (
        ConsumerGroupDescribeRequest::KEY,
        Api::ConsumerGroupDescribe,
    ),
];

impl BrokerVersion {
    /// Every version, oldest first. Later releases can add more.
    pub const VARIANTS: &[Self] = &[
        Self::V0_8_2,
        Self::V0_9_0,
        Self::V0_10_0,
        Self::V0_10_2,
        Self::V0_11_0,
        Self::V1_1,
        Self::V2_3,
        Self::V4_4,
    ];

    pub(crate) const fn behaviour(self) -> &'static Behaviour {
        match self {
            Self::V0_8_2 => &V0_8_2,
            Self::V0_9_0 => &V0_9_0,
            Self::V0_10_0 => &V0_10_0,
            Self::V0_10_2 => &V0_10_2,
            Self::V0_11_0 => &V0_11_0,
            Self::V1_1 => &V1_1,
            Self::V2_3 => &V2_3,
            Self::V4_4 => &V4_4,
        }
    }
}

impl fmt::Display for BrokerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V0_8_2 => "0.8.2",
            Self::V0_9_0 => "0.9.0",
            Self::V0_10_0 => "0.10.0",
            Self::V0_10_2 => "0.10.2",
            Self::V0_11_0 => "0.11.0",
            Self::V1_1 => "1.1",
            Self::V2_3 => "2.3",
            Self::V4_4 => "4.4",
        })
    }
}

impl Behaviour {
    /// Returns the version in which a request is decoded, or `None` if it is not supported.
    ///
    /// As in Kafka 0.8.2.2: most requests with a too high version are decoded as the highest known one.
    pub(crate) fn layout(&self, api: Api, version: i16) -> Option<i16> {
        let (highest, is_known) = match self.versions(api) {
            Versions::None => return None,
            Versions::AnyAs(highest) => (highest, version >= 0),
            Versions::UpTo(highest) => (highest, (0..=highest).contains(&version)),
            Versions::Between(lowest, highest) => (highest, (lowest..=highest).contains(&version)),
        };
        is_known.then_some(version.min(highest))
    }

    /// Returns the supported requests, ordered by API key.
    pub(crate) fn supported(&self) -> Vec<ApiVersion> {
        let supported = SERVED.iter().filter_map(|&(api_key, api)| {
            let (min_version, max_version) = match self.versions(api) {
                Versions::None => return None,
                Versions::AnyAs(highest) | Versions::UpTo(highest) => (0, highest),
                Versions::Between(lowest, highest) => (lowest, highest),
            };
            Some(ApiVersion {
                api_key,
                min_version,
                max_version,
            })
        });
        supported.collect()
    }

    fn versions(&self, api: Api) -> Versions {
        use Versions::{AnyAs, Between, None, UpTo};
        let [v0_8_2, v0_9_0, v0_10_2, v2_3, v4_4] = match api {
            Api::Produce => [AnyAs(0), AnyAs(1), UpTo(2), UpTo(7), Between(3, 7)],
            Api::Fetch => [AnyAs(0), AnyAs(1), UpTo(3), UpTo(11), Between(4, 13)],
            Api::ListOffsets => [AnyAs(0), AnyAs(0), UpTo(1), UpTo(2), Between(1, 8)],
            Api::Metadata => [AnyAs(0), AnyAs(0), UpTo(2), UpTo(2), UpTo(10)],
            Api::OffsetCommit => [UpTo(1), UpTo(2), UpTo(2), UpTo(6), Between(2, 6)],
            Api::OffsetFetch => [AnyAs(1), AnyAs(1), UpTo(2), UpTo(5), Between(1, 7)],
            Api::FindCoordinator => [AnyAs(0), UpTo(0), UpTo(0), UpTo(0), UpTo(2)],
            Api::SaslHandshake => [None, None, UpTo(0), UpTo(1), UpTo(1)],
            Api::SaslAuthenticate => [None, None, None, UpTo(1), UpTo(1)],
            Api::ApiVersions => [None, None, UpTo(0), UpTo(0), UpTo(0)],
            Api::OffsetForLeaderEpoch => [None, None, None, UpTo(3), Between(2, 3)],
            Api::DescribeConfigs => [None, None, None, UpTo(1), Between(1, 1)],
            Api::ListGroups => [None, None, None, None, UpTo(4)],
            Api::DescribeGroups => [None, None, None, UpTo(3), UpTo(4)],
            Api::DeleteGroups => [None, None, None, UpTo(1), UpTo(1)],
            Api::OffsetDelete | Api::ConsumerGroupDescribe => [None, None, None, None, UpTo(0)],
            Api::InitProducerId => [None, None, None, None, UpTo(1)],
            Api::JoinGroup => [None, None, None, None, UpTo(5)],
            Api::SyncGroup | Api::Heartbeat | Api::LeaveGroup => [None, None, None, None, UpTo(3)],
        };
        let uncapped = match self.version {
            BrokerVersion::V0_8_2 => v0_8_2,
            BrokerVersion::V0_9_0 => v0_9_0,
            BrokerVersion::V0_10_0 | BrokerVersion::V0_10_2 => v0_10_2,
            BrokerVersion::V0_11_0 | BrokerVersion::V1_1 | BrokerVersion::V2_3 => v2_3,
            BrokerVersion::V4_4 => v4_4,
        };
        let cap = self.caps.iter().find(|(capped, _)| *capped == api);
        cap.map_or(uncapped, |(_, versions)| *versions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{
        FetchRequest, FullCommitRequest, FullOffsetFetchRequest, MetadataRequest,
    };

    #[test]
    fn later_versions_support_all_earlier_requests() {
        let pairs = BrokerVersion::VARIANTS.windows(2);
        for pair in pairs {
            assert!(pair[0] < pair[1]);
            let [before, after] = [pair[0].behaviour(), pair[1].behaviour()];
            assert!(before.registration <= after.registration);
            assert!(before.message_format <= after.message_format);
            for api in before.supported() {
                let same = |other: &&ApiVersion| other.api_key == api.api_key;
                let later = after.supported();
                let later = later.iter().find(same).unwrap();
                assert!(api.max_version <= later.max_version, "{pair:?} {api:?}");
            }
        }
    }

    #[test]
    fn all_supported_versions_can_be_decoded() {
        let known = [
            ProduceRequest::VERSIONS,
            FetchRequest::VERSIONS,
            ListOffsetsRequest::VERSIONS,
            MetadataRequest::VERSIONS,
            FullCommitRequest::VERSIONS,
            FullOffsetFetchRequest::VERSIONS,
            FindCoordinatorRequest::VERSIONS,
            DescribeGroupsRequest::VERSIONS,
            #[cfg(feature = "security")]
            SaslHandshakeRequest::VERSIONS,
            ApiVersionsRequest::VERSIONS,
            OffsetForLeaderEpochRequest::VERSIONS,
            DescribeConfigsRequest::VERSIONS,
            #[cfg(feature = "security")]
            SaslAuthenticateRequest::VERSIONS,
            DeleteGroupsRequest::VERSIONS,
        ];
        let supported = BrokerVersion::V2_3.behaviour().supported();
        assert_eq!(supported.len(), known.len());
        for (api, known) in supported.into_iter().zip(known) {
            assert!(known.contains(&api.max_version), "{api:?}");
        }
    }
}
