//! The view that a broker has of its cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::embedded::broker::control::cluster_state::{ClusterState, SharedState};
use crate::thread::StopSignal;

/// Offers the methods of [`SharedState`]. While the broker is isolated, they use its own copy of the state.
#[derive(Debug)]
pub(crate) struct BrokerView {
    id: i32,
    /// The state of the whole cluster, even during an isolation.
    pub(crate) cluster: Arc<SharedState>,
}

impl BrokerView {
    pub(crate) fn new(id: i32, cluster: Arc<SharedState>) -> Self {
        Self { id, cluster }
    }

    pub(crate) fn is_isolated(&self) -> bool {
        self.cluster
            .read(|state| state.isolated.contains_key(&self.id))
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        self.cluster.read(|state| read(self.select(state)))
    }

    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut ClusterState) -> T) -> T {
        self.cluster
            .change(|state| match state.isolated.get_mut(&self.id) {
                Some(copy) => change(copy),
                None => change(state),
            })
    }

    pub(crate) fn wait_for<T>(
        &self,
        timeout: Duration,
        stop: &StopSignal,
        mut check: impl FnMut(&ClusterState) -> Result<T, T>,
    ) -> T {
        self.cluster
            .wait_for(timeout, stop, |state| check(self.select(state)))
    }

    fn select<'a>(&self, state: &'a ClusterState) -> &'a ClusterState {
        state.isolated.get(&self.id).unwrap_or(state)
    }
}
