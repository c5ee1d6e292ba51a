//! Splits a large message set into parts, while it arrives.
//!
//! A stream that keeps up returns each buffer before much more has arrived. So a large fetch needs only a few buffers,
//! which stay in the CPU's cache. A set that arrives slowly has *early* parts, which are smaller. They keep the timers
//! of the application from expiring, and survive a broken connection or a rebalance.

use std::sync::Arc;

use crate::protocol::ArrivingSet;
use crate::queue::{BufferPool, PooledBuffer};

/// The usual size of a part. Smaller ones wake the stream too often, and larger ones only need more memory.
pub(super) const PART_SIZE: usize = 1 << 20;

/// Unused bytes before each message set.
///
/// Some AMD processors copy slowly if source and target have nearly the same position within their memory pages.
/// Without padding, that happens at the start of a log, because large allocations begin 16 bytes into a page.
pub(super) const PADDING: usize = 64;

/// The bytes that are copied to the next part are at most this fraction of a part.
const COPIED_FRACTION: usize = 8;

/// The message set that is arriving, with all its parts.
#[derive(Default)]
pub(super) struct SetParts {
    size: usize,
    /// The bytes after the parts that were split off.
    rest: usize,
    /// The size, plus the memory for the hints and transactions so far.
    memory: usize,
    /// Whether the first part has reserved room for all parts.
    pub(super) has_room: bool,
    /// Whether a part is in the queue.
    pub(super) is_delivered: bool,
}

impl SetParts {
    pub(super) fn new(size: usize) -> Self {
        Self {
            size,
            rest: size,
            memory: size,
            ..Self::default()
        }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn is_split(&self) -> bool {
        self.rest < self.size
    }

    /// Adds `bytes` for hints and transactions. Returns the memory that the set needs so far.
    pub(super) fn add_memory(&mut self, bytes: usize) -> usize {
        self.memory = self.memory.saturating_add(bytes);
        self.memory
    }

    /// Estimates the memory of the whole set from its first part.
    pub(super) fn expected_memory(&self, first: &PooledBuffer) -> usize {
        let hints = first.bytes_with_hints() - first.len();
        let hints = hints.saturating_mul(self.size / first.len().max(1));
        self.size.saturating_add(hints)
    }

    /// Splits off the checked front of `set`. Returns it, and the offset after it.
    ///
    /// Doubles the size of the part instead if its entries are large or damaged.
    pub(super) fn split_front(
        &mut self,
        set: &mut ArrivingSet,
        pool: &Arc<BufferPool>,
    ) -> Option<(PooledBuffer, i64)> {
        let size = set.received().len();
        let is_early = size < set.part_size?;
        let min_bytes = if is_early {
            1
        } else {
            size - size / COPIED_FRACTION
        };
        let checker = set.checker.as_mut()?;
        let Some(mut front) = checker.split_front(min_bytes, self.rest) else {
            if !is_early {
                set.part_size = Some(size.saturating_mul(2));
            }
            return None;
        };
        checker.reuse(pool.take_hints());
        self.rest = self.rest.saturating_sub(front.bytes);
        let buffer = pool.take(PADDING + size.min(self.rest));
        let (mut bytes, range) = set.split_off(front.bytes, buffer);
        if is_early {
            // Otherwise each one would keep the memory of a whole part.
            bytes.truncate(range.end);
            bytes.shrink_to_fit();
            front.checked.shrink();
        }
        let buffer = PooledBuffer::new(bytes, range, pool);
        Some((buffer.with_checked(front.checked), front.next))
    }
}
