//! Kafka brokers on real sockets, which share one state in memory.
//!
//! ```text
//!  client ==> BrokerServer, one thread per connection
//!                  |  frame                      BrokerFaults
//!                  v                                  |
//!            RequestHandler <-------------------------+
//!                  |  produce, fetch, metadata, ...
//!                  v
//!            SharedState: brokers, topics, Partition ---> ReplicaLog of each replica
//!                  ^
//!                  |  elections, topics, sessions of killed brokers
//!            Controller ---> ZooKeeper
//! ```
//!
//! - `broker_server`: the sockets of one broker
//! - `requests`: handles the requests
//! - `control`: elects leaders, and writes the state to ZooKeeper
//! - `log`: stores and replicates messages

pub(crate) mod broker_server;
pub(crate) mod control;
pub(crate) mod log;
pub(crate) mod requests;

#[cfg(test)]
mod tests;
