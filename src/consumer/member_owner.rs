//! Keeps a member in its group while the application holds a handle or a stream.

use std::sync::Arc;

use crate::consumer::connector::{ConnectorCore, ConsumerConnector};
use crate::stream::StreamOwner;

/// Shuts a member down when dropped. All handles share one, and all streams another.
///
/// The member's threads and its listener must not hold one, or the member would never shut down.
pub(crate) struct MemberOwner {
    core: Arc<ConnectorCore>,
    /// The streams hold the owner of the handles, so that dropping all handles does not shut the member down.
    _handles: Option<Arc<MemberOwner>>,
}

impl MemberOwner {
    pub(super) fn of_handles(core: &Arc<ConnectorCore>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            _handles: None,
        })
    }

    pub(super) fn of_streams(connector: &ConsumerConnector) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(&connector.core),
            _handles: connector.owner.clone(),
        })
    }
}

impl StreamOwner for MemberOwner {
    /// Shuts the member down, unless another thread does. That thread may be waiting for this one, in a listener.
    fn shut_down(&self) {
        if let Some(turn) = self.core.shutting_down.try_lock() {
            ConsumerConnector::without_owner(Arc::clone(&self.core)).shut_down(&turn);
        }
    }
}

impl Drop for MemberOwner {
    fn drop(&mut self) {
        self.shut_down();
    }
}
