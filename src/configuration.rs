//! The values of configuration keys, and the keys for TLS and logins.
//!
//! [`ConsumerConfigBuilder`](crate::ConsumerConfigBuilder) has a setter for each other key, with its default and limits.

pub use crate::config::{
    AutoOffsetReset, BrokerAddressMap, ConsumedOn, GroupCoordination, IsolationLevel,
    OffsetsStorage, OnBadMessage, PartitionAssignmentStrategy, RoundRobinVersion, SecurityProtocol,
};
pub use crate::consumer::Topics;
#[cfg(feature = "security")]
pub use crate::security::OauthToken;
pub use crate::security::Security;
