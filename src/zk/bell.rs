use async_channel::{Receiver, Sender, bounded};

/// A signal that any thread sends once, for waiting tasks.
pub(super) struct Bell(Sender<!>, Receiver<!>);

impl Default for Bell {
    fn default() -> Self {
        let (sender, receiver) = bounded(1);
        Self(sender, receiver)
    }
}

impl Bell {
    pub(super) fn ring(&self) {
        self.0.close();
    }

    /// Waits for the ring. Returns at once if the bell has already rung.
    pub(super) async fn listen(&self) {
        let _ = self.1.recv().await;
    }
}
