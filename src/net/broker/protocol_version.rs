//! The Kafka version of a broker, as known before connecting.

use crate::config::SecurityProtocol;
use crate::net::broker::cluster_identity::ClusterIdentity;

/// The Kafka version of a broker, which decides the request versions to use.
///
/// A consumer chooses it by the version of each broker's registration in ZooKeeper. Trying a request is not safe,
/// because old brokers respond to unknown versions in the wrong layout.
///
/// # Requests
/// Without ZooKeeper, the last column applies.
///
/// | request | registration 1: Kafka 0.8 | 2: 0.9, or an old `inter.broker.protocol.version` | 3 or higher: the highest common version |
/// |---|---|---|---|
/// | ApiVersions | | | 0, first on each connection |
/// | Fetch | 0 | 1 | up to 11, and 13 in the fetchers of a consumer if the topics have ids |
/// | ListOffsets | 0 | 0 | up to 5, and up to 8 for the largest timestamp and for tiered storage |
/// | Metadata | 0 | 0 | 4 to 10 from 0.11 on, otherwise 0; 2 or higher for the cluster id |
/// | OffsetForLeaderEpoch | | | up to 3 |
/// | DescribeConfigs | | | up to 1 |
/// | FindCoordinator | 0 | 0 | up to 2 |
/// | OffsetCommit, OffsetFetch | 1 and 1 | 2 and 1 | 2 to 6, and 1 to 7 |
/// | JoinGroup; SyncGroup, Heartbeat, LeaveGroup | | | 5; 3 |
/// | ListGroups, DescribeGroups | | | up to 4 |
/// | ConsumerGroupDescribe, DeleteGroups, OffsetDelete | | | 0, up to 1, and 0 |
///
/// `SimpleConsumer` reads and commits offsets in ZooKeeper with version 0, and offsets in Kafka with version 1 to 3.
/// `SyncProducer` uses Produce up to 7, and converts messages to the format of the broker.
///
/// A response other than Fetch can have 64 MiB, which is the metadata of about 600,000 partitions.
///
/// # Newer brokers
/// - From 0.11 on, the broker converts no messages, and the consumer [notices a truncation](crate::monitoring::Event::LogTruncated)
///   (KIP-320).
/// - From 1.1 on, a fetch request contains only changes (KIP-227).
/// - From 2.4 on, requests contain the leader epoch, so a former leader rejects them. If a leader refers to a follower
///   (KIP-392), the consumer uses Fetch 10, and stays with the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ProtocolVersion {
    /// 0.8.0 to 3.9. Fetch and Produce use version 0.
    ///
    /// Newer brokers must convert their messages to the oldest format for it.
    V0_8,
    /// 0.9.0 to 3.9. Fetch and Produce use version 1.
    V0_9,
    /// 0.10.0 or later. The client requests the supported versions on each new connection (KIP-35).
    ///
    /// Do not use this for a 0.9.0 broker: that request makes it drop requests of other clients.
    V0_10,
    /// Unknown. The default.
    ///
    /// The client requests the metadata of an illegal topic once. The response shows whether the broker is 0.10.0 or
    /// later. An older one is treated as [`V0_8`](Self::V0_8).
    #[default]
    Probe,
}

impl ProtocolVersion {
    /// Converts the `version` of a broker's registration in ZooKeeper. `None` if it is unreadable.
    ///
    /// 0.8.x writes 1. 0.9.0 writes 2, and so do later brokers whose `inter.broker.protocol.version` is 0.9.0. 0.10.0
    /// and later write 3 or higher.
    pub(crate) fn of_registration(version: Option<i32>) -> Self {
        match version {
            Some(..=1) => Self::V0_8,
            Some(2) => Self::V0_9,
            Some(_) => Self::V0_10,
            None => Self::Probe,
        }
    }

    /// Replaces [`Probe`](Self::Probe) by [`V0_8`](Self::V0_8), for requests whose oldest version works everywhere.
    ///
    /// Keeps the probe if the connection needs newer requests. The oldest versions allow only a login with Kerberos,
    /// and have no cluster id, so a commit could reach another cluster that has taken over the address.
    pub(crate) fn without_needless_probe(
        self,
        cluster: &ClusterIdentity,
        protocol: SecurityProtocol,
    ) -> Self {
        if self == Self::Probe && cluster.id().is_none() && !protocol.has_login() {
            Self::V0_8
        } else {
            self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_registration_versions() {
        let expected = [
            (Some(1), ProtocolVersion::V0_8),
            (Some(2), ProtocolVersion::V0_9),
            (Some(3), ProtocolVersion::V0_10),
            (Some(5), ProtocolVersion::V0_10),
            (Some(i32::MAX), ProtocolVersion::V0_10),
            (None, ProtocolVersion::Probe),
        ];
        for (registration, version) in expected {
            assert_eq!(ProtocolVersion::of_registration(registration), version);
        }
    }
}
