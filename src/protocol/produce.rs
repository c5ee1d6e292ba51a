//! The Produce request.

use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::{fields, numbers};
use crate::protocol::message_set::MessageSet;

fields! {
    /// Appends messages to partitions. Versions 0 to 7.
    ///
    /// Versions 0 and 1 contain messages of format 0, version 2 of formats 0 and 1, later ones one batch of format 2.
    /// The codec zstd requires version 7 (KIP-110).
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct ProduceRequest {
        /// The transaction of the messages. From version 3 on.
        pub transactional_id: Option<String> where version >= 3,
        /// The replicas that must have the messages before the broker responds.
        pub acks: RequiredAcks,
        /// How long the broker waits for the replicas.
        pub timeout: Duration,
        /// The messages.
        pub partitions: Vec<ProducePartition>,
    }

    /// The messages for one partition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ProducePartition of TopicPartition {
        /// The messages. The broker assigns their offsets.
        pub message_set: MessageSet,
    }

    /// The response to a [`ProduceRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct ProduceResponse {
        /// The partitions, in the broker's order.
        pub partitions: Vec<ProducedPartition>,
        /// How long a quota delayed the response. `None` in version 0.
        pub throttle_time: Option<Duration> where version >= 1,
    }

    /// The result for one partition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ProducedPartition of TopicPartition {
        /// The error of the partition. After a timeout, the messages may have been appended.
        pub error: Option<ErrorCode>,
        /// The offset of the first message. `None` after an error.
        pub base_offset: Option<i64>,
        /// When the broker appended the messages, in milliseconds since 1970.
        ///
        /// `None` if they keep the producer's timestamps, and before version 2.
        pub log_append_time: Option<i64> where version >= 2,
        @unused log_start_offset: Option<i64> where version >= 5,
    }
}

/// The replicas that must have the messages before the broker responds to a [`ProduceRequest`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum RequiredAcks {
    /// None: the broker never responds (0).
    None,
    /// The leader (1).
    #[default]
    Leader,
    /// All replicas in sync (-1).
    All,
    /// This number of replicas. Brokers from 0.9 on reject it.
    Replicas(i16),
}

numbers! {
    RequiredAcks as i16: RequiredAcks::to_wire, RequiredAcks::from_wire;
}

impl ProduceRequest {
    /// Whether the broker sends a response.
    pub(crate) fn has_response(&self) -> bool {
        self.acks != RequiredAcks::None
    }
}

impl RequiredAcks {
    fn from_wire(acks: i16) -> Self {
        match acks {
            0 => Self::None,
            1 => Self::Leader,
            -1 => Self::All,
            replicas => Self::Replicas(replicas),
        }
    }

    fn to_wire(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
            Self::Replicas(replicas) => replicas,
        }
    }
}
