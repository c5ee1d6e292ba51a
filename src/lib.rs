//! Kafka's legacy high-level consumer: the 0.8-style one, whose groups are coordinated in ZooKeeper.
//!
//! ```no_run
//! use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = ConsumerConfig::from_properties_file("consumer.properties")?;
//! let connector = ConsumerConnector::connect(config)?;
//! for message in connector.create_message_stream("orders")? {
//!     let message = message?;
//!     println!("{}", String::from_utf8_lossy(message.value().unwrap_or_default()));
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A message is consumed when its thread asks the stream for the next one, so a crash repeats messages.
//! [`process_batch`](MessageStream::process_batch) instead consumes a batch only if its handler succeeds.
//! Messages that other threads or async tasks process need `consumed.on=ack` and [`Message::ack`].
//! The [`manual`] has a [guide](manual::guide), and lists [when a message can be lost or repeated](manual::guarantees).
//!
//! ```text
//!            threads of the connector                      threads of the application
//!
//! broker 1 ---> fetcher ---+---> queue ---> MessageStream ---> for message in stream { .. }
//!                          |
//! broker 2 ---> fetcher ---+---> queue ---> MessageStream ---> for message in stream { .. }
//!
//! ZooKeeper <--> rebalance       shares the partitions among the streams of all members
//! ```
//!
//! | to | use |
//! |---|---|
//! | configure the consumer | [`ConsumerConfig`], [`ConsumerConfigBuilder`] |
//! | use a cluster without ZooKeeper | [`bootstrap_servers`](ConsumerConfigBuilder::bootstrap_servers) |
//! | use TLS or a login | [`security_protocol`](ConsumerConfigBuilder::security_protocol) |
//! | read with one thread | [`create_message_stream`](ConsumerConnector::create_message_stream) |
//! | read with several threads | [`create_message_streams`](ConsumerConnector::create_message_streams) |
//! | read in an async program | `AsyncMessageStream` |
//! | store batches, and repeat one that fails | [`process_batch`](MessageStream::process_batch) |
//! | read batches | [`next_batch`](MessageStream::next_batch) |
//! | read to the end of the topic and stop | [`stop_at_end`](ConsumerConfigBuilder::stop_at_end), [`StreamError::Incomplete`] |
//! | read a time window or exact offsets | [`stop_at_time`](ConsumerConfigBuilder::stop_at_time), [`create_message_streams_for_ranges`](ConsumerConnector::create_message_streams_for_ranges) |
//! | read given partitions without a group | [`create_message_streams_for`](ConsumerConnector::create_message_streams_for) |
//! | commit manually | [`MessageStream::commit`] |
//! | change the position | [`seek`](ConsumerConnector::seek), [`offsets_for_times`](ConsumerConnector::offsets_for_times) |
//! | store results before partitions are revoked | [`RebalanceListener`] |
//! | sync a file before each commit | [`set_commit_hook`](ConsumerConnector::set_commit_hook) |
//! | monitor the consumer | [`events`](ConsumerConnector::events), [`stats`](ConsumerConnector::stats), the `log` crate |
//! | export metrics | [`prometheus_text`] |
//! | inspect, reset or delete groups | [`admin`] |
//! | send requests to a single broker | [`net`] |
//!
//! The [examples](manual::examples) are programs for thread pools, tokio, databases and batch jobs.
//!
//! Seven features are on by default, and the library works without them: `async` adds the async stream, `cli` builds the
//! tool `kzc`, `embedded` adds a cluster inside the process, `libdeflate` decompresses gzip faster, `security` adds TLS
//! and logins, `oauth` requests tokens from an HTTPS endpoint, and `zstd` reads messages in that compression.
//! The feature `kerberos` is off by default, because it needs the GSSAPI library of the system.

// Marks the items that need a feature; docs.rs sets the condition.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(not(test), warn(clippy::too_many_lines))]

pub mod admin;
mod cluster;
mod config;
mod consumer;
mod context;
mod coordination;
#[doc(hidden)]
#[allow(deprecated)]
mod deprecated;
#[cfg(feature = "embedded")]
pub mod embedded;
mod error;
mod events;
mod fetch;
mod group;
mod job;
// Only for `kzc`, which is a separate crate.
#[doc(hidden)]
pub mod json_object;
#[cfg(all(doc, not(doctest)))]
pub mod manual;
pub mod net;
mod offsets;
mod partition;
pub mod protocol;
mod queue;
// Only for `kzc`, which is a separate crate.
#[doc(hidden)]
pub mod quoting;
#[cfg_attr(not(feature = "security"), path = "security/disabled.rs")]
mod security;
mod stats;
mod stream;
mod sync;
mod thread;
mod topics;
mod zk;

/// Compiles the examples of the documents.
#[cfg(doctest)]
mod documents {
    #[cfg(feature = "embedded")]
    #[doc = include_str!("../docs/guide.md")]
    struct Guide;
    #[doc = include_str!("../docs/migration.md")]
    struct MigrationGuide;
    #[doc = include_str!("../docs/jobs.md")]
    struct JobsGuide;
    #[cfg(feature = "async")]
    #[doc = include_str!("../docs/async.md")]
    struct AsyncGuide;
    #[doc = include_str!("../docs/labs.md")]
    struct Labs;
    #[doc = include_str!("../README.md")]
    struct Readme;
}

#[cfg(test)]
#[path = "../tests/support/mod.rs"]
mod support;
#[cfg(test)]
mod tests;

// The files of `tests/support` use these two names.
#[cfg(test)]
extern crate self as kafka_zk_consumer;
#[cfg(test)]
use tests::simulation::runtime;

// Former paths.
#[doc(hidden)]
pub use admin::{
    ClusterLeaders, GroupAdmin, GroupDescription, GroupMember, GroupMonitor, GroupPartition,
    GroupType, OffsetChange, PartitionHealth, PartitionLog, PartitionStatus, ResetPlan,
    ResetTarget, TopicSelection,
};
pub use cluster::TopicPartition;
// Only for `kzc`, which is a separate crate.
#[doc(hidden)]
pub use config::decode_text;
pub use config::{
    AutoOffsetReset, BrokerAddressMap, ConsumedOn, ConsumerConfig, ConsumerConfigBuilder,
    GroupCoordination, IsolationLevel, OffsetsStorage, OnBadMessage, PartitionAssignmentStrategy,
    RoundRobinVersion, SecurityProtocol,
};
#[cfg(feature = "async")]
pub use consumer::AsyncMessageStream;
pub use consumer::{ConsumerConnector, RebalanceListener, Topics};
pub use coordination::TopicFilter;
#[doc(hidden)]
#[allow(deprecated)]
pub use deprecated::{
    Batches, BoundedOutcome, BoundedPartition, BoundedStream, BytesDecoder, DecodedStream, Decoder,
    DecoderError, IntegerDecoder, LongDecoder, MessageAndMetadata, MessageRef, OffsetCall,
    OffsetStore, OffsetStoreError, Poller, ShortDecoder, StringDecoder, delete_group,
};
pub use job::TopicDescription;
// Only for `kzc`, which is a separate crate.
#[doc(hidden)]
pub use error::ArgumentFault;
pub use error::{Error, ErrorCode, IncompleteReason, StreamError};
pub use events::{Event, Events};
pub use group::{ConnectorState, ListenerResult};
// Former paths. A deprecated alias would be a second item, and ambiguous in a program that also imports `net::*`.
// So `registered_brokers` has its present signature, and `BrokerVersion` is only in `embedded`.
#[doc(hidden)]
pub use net::{
    Broker, BrokerAddress, SimpleConsumer, SimpleConsumerOptions, SyncProducer,
    SyncProducerOptions, java_hash, registered_brokers,
};
pub use offsets::Offsets;
pub use protocol::{Header, Headers, OffsetTime, Timestamp, TimestampType};
#[cfg(feature = "security")]
pub use security::OauthToken;
pub use security::Security;
pub use stats::{PartitionStats, StatsSnapshot, prometheus_text};
pub use stream::{Acker, BatchLimits, Message, MessageStream};
// Only for `kzc`, which is a separate crate.
#[doc(hidden)]
pub use topics::is_other_topic;
