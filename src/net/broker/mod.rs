//! Sends requests to one broker.
//!
//! ```text
//!  SimpleConsumer, SyncProducer ---> RequestChannel ---> Connection ---> RequestStream ---> Transport
//!                                      |       |             ^
//!                                      v       v             | opens
//!                            ConnectionPool   Dialer --------+
//! ```
//!
//! - `simple_consumer`: requests messages and offsets, with one retry
//! - `open_fetch`, `fetch_session`: a response while it arrives, and requests with only the changes (KIP-227)
//! - `simple_consumer_options`: the timeout, client id and security of a connection
//! - `sync_producer`: produces messages, without retries
//! - `request_channel`: sends requests, and replaces a connection that has failed or is silent
//! - `dialer`, `connection`: the handshake, its result, and the effect of a quota on the next request
//! - `request_stream`: the numbered requests of one socket
//! - `connection_pool`: keeps connections open between calls
//! - `optional_connections`: the connections that yield to necessary ones
//! - `cluster_identity`: the id of the cluster, with which each new connection is checked
//! - `protocol_version`, `probe`, `node_api_versions`: what is known of a broker, and the versions that follow
//! - `connect`, `transport`: connecting, the TLS handshake, the login, reading and writing within a time limit
//! - `distance`: whether a broker is near
//! - `address_attempts`: tries one address of a host name after the other
//! - `canceller`, `silence_timer`: end a blocked call, and measure how long a broker has sent nothing
//!
//! The pool reserves one connection to the coordinator, because the last commit has no time to wait for a new one.
//!
//! A fetcher has a `SimpleConsumer`, but does not call its `fetch`, which returns only a whole response of perhaps many
//! megabytes. It makes these calls instead, so that a stream can read the first set while the others still arrive:
//!
//! - `LeaderConnection::begin_fetch`, in `simple_consumer/leader_connection.rs`, locks the connection, and chooses the
//!   version of the request.
//!   - `fetch_once` builds the request, and later decodes the header of the response.
//!     - `RequestChannel::begin_response` encodes the request, and connects if necessary.
//!       - `RequestStream::send` writes the request to the socket.
//!       - `RequestStream::begin_response` blocks until the response begins.
//! - `OpenFetch::next_partition` reads the number and the error code of a partition.
//! - `OpenFetch::read_part` reads its message set, a large one in several parts.
//!   - `FetchDecoder::read_part`, in `protocol/fetch_stream.rs`, gets the socket from `RequestChannel::read`, copies its
//!     bytes into a buffer, and verifies their checksums.

mod address_attempts;
pub(crate) mod canceller;
pub(crate) mod cluster_identity;
mod connect;
mod connection;
pub(crate) mod connection_pool;
mod dialer;
mod distance;
pub(crate) mod fetch_session;
mod node_api_versions;
pub(crate) mod open_fetch;
mod optional_connections;
mod probe;
pub(crate) mod protocol_version;
pub(crate) mod request_channel;
mod request_stream;
mod silence_timer;
pub(crate) mod simple_consumer;
pub(crate) mod simple_consumer_options;
pub(crate) mod sync_producer;
pub(crate) mod transport;

#[cfg(test)]
mod tests;
