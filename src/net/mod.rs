//! Clients of a single Kafka broker, without a consumer group.
//!
//! [`SimpleConsumer`] requests messages, offsets and metadata, and [`SyncProducer`] appends messages. Their requests
//! and responses are in [`protocol`](crate::protocol). The caller finds the leader of a partition, and keeps the
//! offsets. To follow leaders that move, use
//! [`create_message_streams_for`](crate::ConsumerConnector::create_message_streams_for) instead.
//!
//! This program finds the leader of a partition, and reads its messages:
//!
//! ```
//! use kafka_zk_consumer::TopicPartition;
//! use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
//! use kafka_zk_consumer::protocol::FetchRequest;
//!
//! # #[cfg(not(feature = "embedded"))]
//! # fn main() {}
//! # #[cfg(feature = "embedded")]
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = kafka_zk_consumer::embedded::EmbeddedCluster::builder().brokers(2).topic("orders", 1, 1).start()?;
//! # cluster.produce("orders", 0, ["order 1"])?;
//! # let address = cluster.bootstrap().remove(1);
//! // Any broker can name the leader.
//! let any_broker = SimpleConsumer::new(address, SimpleConsumerOptions::default())?;
//! let metadata = any_broker.topic_metadata(&["orders"])?;
//! let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
//! let id = partitions.find(|it| it.partition == 0).and_then(|it| it.leader);
//! let leader = metadata.brokers.iter().find(|it| Some(it.id) == id).ok_or("no leader")?;
//!
//! let leader = SimpleConsumer::new(leader.address.clone(), SimpleConsumerOptions::default())?;
//! let request = FetchRequest::default().fetch(TopicPartition::new("orders", 0), 0, 1 << 20);
//! let mut values = Vec::new();
//! for partition in leader.fetch(&request)?.partitions {
//!     // The error of a single partition does not fail the call.
//!     if let Some(code) = partition.header.error {
//!         return Err(code.to_string().into());
//!     }
//!     for message in partition.message_set.messages() {
//!         values.extend(message?.value);
//!     }
//! }
//! assert_eq!(values, ["order 1"]);
//! # Ok(())
//! # }
//! ```
//!
//! | to | use |
//! |---|---|
//! | set the timeout, the client id, TLS or a login | [`SimpleConsumerOptions`], [`SyncProducerOptions`] |
//! | skip the detection of the broker's version | [`ProtocolVersion`] |
//! | list the brokers that are registered in ZooKeeper | [`registered_brokers`] |
//! | end a call from another thread | [`SimpleConsumer::close`], [`SyncProducer::close`] |
//!
//! Every call blocks, and has a deadline for the whole response. No thread outlives a call, except one that resolves a
//! host name.

//  SimpleConsumer    SyncProducer    ClusterMetadata    OffsetChannel
//        |                |            |      |            |     |
//        |                |            |      +---> BrokerDirectory (ZooKeeper)
//        v                v            v                   v
//      RequestChannel: one connection, numbered requests, negotiated versions
//                                  |
//                                  v
//      Transport: TCP, TLS, login <--- Canceller, from any thread
//
// - `simple_consumer`: requests messages and offsets, with one retry; `fetch_session` sends only changes (KIP-227)
// - `simple_consumer_options`: the timeout, client id and security of a connection
// - `simple_consumer/offset_lookup`: requests the start, the end or the offset of a time in a log
// - `simple_consumer/time_lookup`: finds the first message of a time, with `message_search` and `searched_log`
// - `simple_consumer/found_offset`: the result of a lookup, and its warnings
// - `sync_producer`: produces messages, without retries
// - `cluster_metadata`, `metadata_round`, `cluster_view`: leaders of partitions, their refresh, and its result
// - `metadata_round/quorum`: chooses between the responses of several brokers
// - `cluster_identity`: the id of the cluster, with which each new connection is checked
// - `cluster_metadata/elected_leaders`: corrects outdated leaders from ZooKeeper
// - `coordinator`: the clients of a group's coordinator, for offsets and for members
// - `broker_directory`, `broker_order`: the registered brokers, and in which order to try them
// - `bootstrap_directory`: the brokers of a cluster without ZooKeeper
// - `connection_pool`: keeps connections open for metadata and lookups
// - `request_channel`: a connection with its requests and responses; `request_channel/throttle` delays them for a quota
// - `protocol_version`, `probe`, `node_api_versions`: what is known of a broker, and the versions that follow
// - `connect`, `transport`: connecting, the TLS handshake, the login, reading and writing within a time limit
// - `address_turns`: tries one address of a host name after the other
// - `canceller`, `silence_timer`: end a blocked call, and measure how long a broker has sent nothing

mod address_turns;
mod bootstrap_directory;
mod broker_directory;
mod broker_order;
mod canceller;
mod cluster_identity;
mod cluster_metadata;
pub(crate) mod cluster_view;
mod connect;
mod connection_pool;
mod coordinator;
mod fetch_session;
mod metadata_round;
mod node_api_versions;
mod probe;
mod protocol_version;
mod request_channel;
mod silence_timer;
mod simple_consumer;
mod simple_consumer_options;
mod sync_producer;
mod transport;

pub use crate::cluster::{Broker, BrokerAddress, java_hash};
pub use crate::coordination::registered_brokers;
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::deprecated::{ClusterView, PartitionView, TopicView};
pub(crate) use bootstrap_directory::BootstrapDirectory;
pub(crate) use broker_directory::{BrokerDirectory, RegisteredBrokers};
pub(crate) use canceller::CallEnd;
pub(crate) use cluster_identity::ForeignBroker;
pub(crate) use cluster_metadata::{ClusterMetadata, ClusterMetadataOptions, means_stale};
pub(crate) use connection_pool::ConnectionPool;
pub(crate) use coordinator::{
    CoordinatorDoubts, CoordinatorOptions, Generation, GroupChannel, OffsetChannel,
};
pub(crate) use fetch_session::FetchSession;
pub(crate) use metadata_round::Confirmation;
pub use protocol_version::ProtocolVersion;
pub use simple_consumer::SimpleConsumer;
pub(crate) use simple_consumer::{
    Absence, FoundOffset, FoundOffsets, OffsetLookup, OffsetMap, TimeLookup,
};
pub use simple_consumer_options::SimpleConsumerOptions;
pub use sync_producer::{SyncProducer, SyncProducerOptions};

#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) use tests::{fake_broker, memory_socket};
