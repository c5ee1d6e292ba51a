//! The view that a broker has of its cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::embedded::broker::control::cluster_state::{ClusterState, SharedState};
use crate::embedded::faults::Api;
use crate::thread::StopSignal;

/// Offers the methods of [`SharedState`]. While the broker is isolated, they use its own copy of the state.
#[derive(Debug)]
pub(crate) struct BrokerView {
    id: i32,
    shared: Arc<SharedState>,
}

impl BrokerView {
    pub(crate) fn new(id: i32, shared: Arc<SharedState>) -> Self {
        Self { id, shared }
    }

    pub(crate) fn is_isolated(&self) -> bool {
        self.shared
            .read(|state| state.isolated.contains_key(&self.id))
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        self.shared.read(|state| read(self.select(state)))
    }

    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut ClusterState) -> T) -> T {
        self.shared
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
        self.shared
            .wait_for(timeout, stop, |state| check(self.select(state)))
    }

    pub(crate) fn log_request(&self, api: Api, client_id: String) {
        self.shared.log_request(api, client_id);
    }

    pub(crate) fn log_unsupported(&self, request: &str) {
        self.shared.log_unsupported(request);
    }

    pub(crate) fn wake(&self) {
        self.shared.wake();
    }

    fn select<'a>(&self, state: &'a ClusterState) -> &'a ClusterState {
        state.isolated.get(&self.id).unwrap_or(state)
    }
}
