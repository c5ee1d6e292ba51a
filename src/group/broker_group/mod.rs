//! Runs the rebalances of a group that a broker coordinates (`group.coordination=kafka`).
//!
//! ```text
//!  BrokerRebalancer, thread rebalance ---> BrokerMember: revoke, join, sync ---> Delivery
//!        ^                                      |
//!        | rebalance, or generation lost        v
//!  BrokerSession, thread heartbeat ------> Membership ---> GroupChannel ---> coordinator
//! ```
//!
//! - `broker_rebalancer`: decides when to rebalance, and retries
//! - `broker_member`: the steps of one attempt, and the checks for changed topics
//! - `subscriptions`: the leader's assignment for all members
//! - `membership`: member id, generation and lease, and how responses change them
//! - `lease`: combines heartbeats and confirmations of the coordinator
//! - `broker_session`: sends heartbeats and confirms the coordinator until the shutdown
//! - `migration_guard`: waits until the group has no members in ZooKeeper

mod broker_member;
mod broker_rebalancer;
mod broker_session;
mod lease;
mod membership;
mod migration_guard;
mod subscriptions;

pub(crate) use broker_rebalancer::BrokerRebalancer;
pub(crate) use broker_session::BrokerSession;
