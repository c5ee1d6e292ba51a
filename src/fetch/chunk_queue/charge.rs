//! The room that a message set takes in a queue.

use std::sync::Arc;

use crate::fetch::chunk_queue::{ChunkQueue, QueueState};

/// Bytes in use of a queue. Released when dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    queue: Arc<ChunkQueue>,
    bytes: usize,
    /// Whether the bytes are an estimate. `false` after the first [`resize`](Self::resize).
    is_reservation: bool,
}

impl Charge {
    /// Creates the charge for `bytes` that a response may have. `queue` has already added them.
    pub(super) fn reservation(queue: &Arc<ChunkQueue>, bytes: usize) -> Self {
        Self {
            queue: Arc::clone(queue),
            bytes,
            is_reservation: true,
        }
    }

    /// Moves up to `bytes` of this charge to a new one.
    pub(crate) fn split_off(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Self {
            queue: Arc::clone(&self.queue),
            bytes,
            is_reservation: self.is_reservation,
        }
    }

    /// Raises the charge to at least `bytes`. Returns `false`, without effect, if there is no room for them.
    pub(crate) fn extend(&mut self, bytes: usize) -> bool {
        let mut state = self.queue.state.lock();
        if !self.has_room(bytes, &state) {
            return false;
        }
        let more = bytes.saturating_sub(self.bytes);
        state.bytes += more;
        if self.is_reservation {
            state.reserved += more;
        }
        self.bytes += more;
        true
    }

    /// Sets the charge to the `bytes` of a response. Returns `false`, without effect, if there is no room for them.
    pub(crate) fn settle(&mut self, bytes: usize) -> bool {
        let queue = Arc::clone(&self.queue);
        // Locked for both the check and the change, because several fetchers receive responses at the same time.
        let mut state = queue.state.lock();
        if !self.has_room(bytes, &state) {
            return false;
        }
        self.set(bytes, &mut state);
        true
    }

    /// Sets the charge to the bytes in use: fewer than reserved, or more after decompression.
    pub(crate) fn resize(&mut self, bytes: usize) {
        let queue = Arc::clone(&self.queue);
        self.set(bytes, &mut queue.state.lock());
    }

    /// Whether the charge can become `bytes`. An otherwise empty queue always has room.
    fn has_room(&self, bytes: usize, state: &QueueState) -> bool {
        let others = state.bytes.saturating_sub(self.bytes);
        bytes <= self.bytes || others == 0 || others.saturating_add(bytes) <= self.queue.max_bytes
    }

    fn set(&mut self, bytes: usize, state: &mut QueueState) {
        state.bytes = state.bytes.saturating_sub(self.bytes).saturating_add(bytes);
        if self.is_reservation {
            state.reserved = state.reserved.saturating_sub(self.bytes);
            self.is_reservation = false;
            // The stream has taken nothing, so a full queue stays full.
            state.wake_waiting();
        } else if bytes < self.bytes {
            self.queue.made_room(state);
        }
        self.bytes = bytes;
    }

    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}
