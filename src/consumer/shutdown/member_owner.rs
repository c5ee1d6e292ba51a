//! Shuts a member down when its last stream, or an unfinished one, is dropped. Without streams, the last handle does.

use std::sync::Arc;

use crate::consumer::connector_core::ConnectorCore;
use crate::stream::StreamOwner;

/// Shuts a member down when dropped. All handles share one, and all streams another.
///
/// The member's threads and its listener must not hold one, or the member would never shut down.
pub(crate) struct MemberOwner {
    pub(crate) core: Arc<ConnectorCore>,
    /// The streams hold the owner of the handles, so that dropping all handles does not shut the member down.
    pub(crate) handles: Option<Arc<MemberOwner>>,
}

impl MemberOwner {
    pub(crate) fn of_handles(core: &Arc<ConnectorCore>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            handles: None,
        })
    }

    pub(crate) fn of_streams(core: &Arc<ConnectorCore>, handles: Option<Arc<Self>>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            handles,
        })
    }
}

impl StreamOwner for MemberOwner {
    fn shut_down(&self) {
        let delivery = &self.core.delivery;
        let is_of_streams = self.handles.is_some();
        let has_other_cause =
            delivery.shutdown_begun.is_stopped() || delivery.context.failure.has_occurred();
        if is_of_streams && !has_other_cause {
            delivery.hints.on_closing_drop();
        }
        self.core.lifecycle.try_shut_down();
    }
}

impl Drop for MemberOwner {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// Shared by the application's handles, so that dropping the last one can wait for a running shutdown.
///
/// Their `MemberOwner` cannot notice that drop, because the streams of other threads may still hold it.
pub(crate) struct HandleWait(pub(crate) Arc<ConnectorCore>);

impl Drop for HandleWait {
    fn drop(&mut self) {
        self.0.lifecycle.on_last_handle_drop();
    }
}
