//! Estimates the room that the next response of a partition needs.

use std::sync::atomic::{AtomicUsize, Ordering};

/// No response yet.
const UNKNOWN: usize = usize::MAX;

/// Minimum to reserve for a response, also after one without messages.
pub(super) const MIN_BYTES: usize = 4096;

/// The bytes to reserve for the next response.
#[derive(Debug)]
pub(crate) struct SizeEstimate(AtomicUsize);

impl SizeEstimate {
    pub(super) fn new() -> Self {
        Self(AtomicUsize::new(UNKNOWN))
    }

    /// Estimates the size of the next response from the last one.
    ///
    /// At most `fetch_size`, unless the last response was larger: from Fetch 3 on, one large message can exceed it.
    pub(crate) fn bytes(&self, fetch_size: usize) -> usize {
        match self.0.load(Ordering::Relaxed) {
            UNKNOWN => fetch_size,
            expected => expected.min(fetch_size.max(expected / 2)),
        }
    }

    /// Records the size of a response. The next one may be twice as large.
    pub(crate) fn update(&self, bytes: usize) {
        let expected = bytes.saturating_mul(2).max(MIN_BYTES);
        self.0.store(expected, Ordering::Relaxed);
    }
}
