//! Runs the rebalances of a member.
//!
//! ```text
//!  events from ZooKeeper ---> Rebalancer, thread rebalance
//!                                  |
//!                                  v
//!                              Member: register, assign, claim the partitions
//!                                  |
//!                                  v
//!                              Delivery ---> ListenerCalls, Committer, FetcherManager
//! ```
//!
//! - `rebalancer`: decides when to rebalance, and retries
//! - `pending_rebalance`: when the next attempt is due
//! - `member`: the steps of one attempt
//! - `delivery`: starts and stops the delivery of partitions, and commits
//! - `listener_calls`: calls the application's listener
//! - `application_code`: catches panics of the application
//! - `connector_state`: the state that the application sees

mod application_code;
mod connector_state;
mod delivery;
mod listener_calls;
mod member;
mod pending_rebalance;
mod rebalancer;

pub use connector_state::ConnectorState;
pub(crate) use connector_state::StateCell;
pub(crate) use delivery::{Delivery, ThreadPartition};
pub use listener_calls::ListenerResult;
pub(crate) use listener_calls::{Listener, ListenerCalls, ListenerMethod};
pub(crate) use member::Member;
pub(crate) use rebalancer::Rebalancer;
