//! The state of a connector.

use std::fmt;

use crate::sync::Mutex;

/// The state of a connector.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectorState {
    /// Connected, but not in the group. There are no streams yet, or their job has nothing to do.
    Created,
    /// Rebalancing, or waiting for the next attempt.
    Rebalancing {
        /// Attempts that failed since the last success.
        failed_attempts: u32,
        /// The cause of the last failure.
        last_failure: Option<String>,
    },
    /// Reading its partitions, which may be none.
    Consuming {
        /// Number of the assignment, from 1.
        generation: u64,
        /// Number of owned partitions.
        partitions: usize,
    },
    /// Waiting for a broker to register in ZooKeeper.
    WaitingForBrokers,
    /// Reading its partitions without a connection to ZooKeeper or the coordinator.
    ///
    /// A member of a group continues until its session may have ended. Partitions that were chosen without joining
    /// the group have no such limit.
    Disconnected,
    /// Waiting to rejoin without partitions, because the session has ended or may have ended.
    SessionLost,
    /// Shut down. This state is final.
    ShutDown,
}

impl fmt::Display for ConnectorState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created => f.write_str("created"),
            Self::Rebalancing {
                failed_attempts: 0, ..
            } => f.write_str("rebalancing"),
            Self::Rebalancing {
                failed_attempts,
                last_failure,
            } => {
                write!(f, "rebalancing, {failed_attempts} attempts failed")?;
                match last_failure {
                    Some(reason) => write!(f, ": {reason}"),
                    None => Ok(()),
                }
            }
            Self::Consuming {
                generation,
                partitions,
            } => write!(
                f,
                "consuming {partitions} partitions, generation {generation}"
            ),
            Self::WaitingForBrokers => f.write_str("waiting for brokers"),
            Self::Disconnected => f.write_str("consuming, disconnected from the group"),
            Self::SessionLost => f.write_str("session lost, waiting to rejoin"),
            Self::ShutDown => f.write_str("shut down"),
        }
    }
}

#[derive(Debug)]
pub(crate) struct StateCell {
    state: Mutex<ConnectorState>,
}

impl StateCell {
    pub(crate) fn new() -> Self {
        Self {
            state: Mutex::new(ConnectorState::Created),
        }
    }

    pub(crate) fn get(&self) -> ConnectorState {
        self.state.lock().clone()
    }

    /// Sets the state. Has no effect after the shutdown.
    pub(crate) fn set(&self, state: ConnectorState) {
        let mut present = self.state.lock();
        if *present != ConnectorState::ShutDown {
            *present = state;
        }
    }
}
