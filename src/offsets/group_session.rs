//! The session under which a member owns partitions and commits.

use std::sync::Arc;
use std::time::Instant;

use crate::coordination::{GroupRegistry, TopicRegistry};
use crate::error::Error;
use crate::net::{CoordinatorDoubts, Generation};
use crate::thread::StopSignal;
use crate::topics::Sightings;
use crate::zk::ZkClient;

/// The session of a member with the service that coordinates its group.
pub(crate) trait GroupSession: Send + Sync {
    /// Returns the id of the session under which partitions are owned now. `None` between two sessions.
    fn id(&self) -> Option<i64>;

    /// Returns whether no other member can own the partitions of session `id`. Does not block.
    fn is_leased(&self, id: i64) -> bool;

    /// Returns the identity for commits under session `id`, if the broker checks one.
    fn generation(&self, _id: i64) -> Option<Generation> {
        None
    }

    /// Returns the doubts that commits share with heartbeats, if the same broker gets both.
    fn coordinator_doubts(&self) -> Arc<CoordinatorDoubts> {
        Arc::default()
    }

    /// Receives the error of a partition in a commit under session `id`, which may end that session.
    ///
    /// Returns whether to repeat the commit, because it has only met a join in which the member keeps its partitions.
    fn on_commit_error(&self, _id: i64, _sent: &Generation, _error: &Error) -> bool {
        false
    }

    /// Confirms with the server that a member that was alone in its last rebalance still is. Fails in any doubt.
    fn confirm_alone(&self, _group: &str, _stop: &StopSignal) -> Result<(), Error> {
        Err(Error::GroupChanged)
    }

    /// Returns all topics, sorted.
    fn topics(&self, stop: &StopSignal) -> Result<Vec<String>, Error>;

    fn partitions(&self, topics: &[String], stop: &StopSignal) -> Result<Sightings, Error>;

    /// Returns whether the last commit can be sent. A commit to a broker opens its own connection.
    fn is_connected(&self) -> bool {
        true
    }

    /// Starts the time limit of a shutdown, which stops [`requests_cancelled`](Self::requests_cancelled) at `when`.
    fn start_limit(&self, when: Instant);

    /// Extends a running time limit, because a commit of several requests makes progress.
    fn on_progress(&self) {}

    /// Removes the time limit. Requests stay cancelled if it has passed.
    fn lift_limit(&self);

    /// Returns the signal that ends the last calls of a shutdown.
    fn requests_cancelled(&self) -> StopSignal;

    /// Ends the session, so that other members get the partitions at once.
    fn close(&self);
}

impl GroupSession for ZkClient {
    fn id(&self) -> Option<i64> {
        self.session_id()
    }

    fn is_leased(&self, id: i64) -> bool {
        self.is_leased(id)
    }

    fn confirm_alone(&self, group: &str, stop: &StopSignal) -> Result<(), Error> {
        let members = GroupRegistry::new(self.observing(stop), group).member_ids()?;
        match members.len() {
            1 => Ok(()),
            _ => Err(Error::GroupChanged),
        }
    }

    fn topics(&self, stop: &StopSignal) -> Result<Vec<String>, Error> {
        TopicRegistry::new(self.observing(stop)).topics()
    }

    fn partitions(&self, topics: &[String], stop: &StopSignal) -> Result<Sightings, Error> {
        TopicRegistry::new(self.observing(stop)).partitions(topics)
    }

    fn is_connected(&self) -> bool {
        self.is_connected()
    }

    fn start_limit(&self, when: Instant) {
        self.start_limit(when);
    }

    fn on_progress(&self) {
        self.on_progress();
    }

    fn lift_limit(&self) {
        self.lift_limit();
    }

    fn requests_cancelled(&self) -> StopSignal {
        self.requests_cancelled()
    }

    fn close(&self) {
        self.close();
    }
}
