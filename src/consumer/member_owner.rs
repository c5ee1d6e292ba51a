//! Shuts a member down when its last stream is dropped. Without streams, the last handle does that.

use std::sync::Arc;

use crate::consumer::connector_core::ConnectorCore;
use crate::consumer::exit_wait::OnMessagesInFlight;
use crate::stream::StreamOwner;

/// Shuts a member down when dropped. All handles share one, and all streams another.
///
/// The member's threads and its listener must not hold one, or the member would never shut down.
pub(super) struct MemberOwner {
    pub(super) core: Arc<ConnectorCore>,
    /// The streams hold the owner of the handles, so that dropping all handles does not shut the member down.
    pub(super) handles: Option<Arc<MemberOwner>>,
    /// Applies if the drop finds a shutdown by a signal or the time limit.
    on_messages: OnMessagesInFlight,
}

impl MemberOwner {
    pub(super) fn of_handles(core: &Arc<ConnectorCore>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            handles: None,
            on_messages: OnMessagesInFlight::Wait,
        })
    }

    pub(super) fn of_streams(core: &Arc<ConnectorCore>, handles: Option<Arc<Self>>) -> Arc<Self> {
        Arc::new(Self {
            core: Arc::clone(core),
            handles,
            on_messages: OnMessagesInFlight::Return,
        })
    }
}

impl StreamOwner for MemberOwner {
    fn shut_down(&self) {
        self.core
            .lifecycle
            .try_shut_down(OnMessagesInFlight::Return);
    }

    fn on_stream_drop(&self) {
        self.core.lifecycle.on_stream_drop();
    }

    fn drop_with_stream(self: Arc<Self>) {
        let Some(mut owner) = Arc::into_inner(self) else {
            return;
        };
        // A stream can hold the last handle too, whose drop must then not wait for messages either.
        owner.on_messages = OnMessagesInFlight::Return;
        if let Some(handles) = owner.handles.take() {
            handles.drop_with_stream();
        }
    }
}

impl Drop for MemberOwner {
    fn drop(&mut self) {
        self.core.lifecycle.try_shut_down(self.on_messages);
    }
}
