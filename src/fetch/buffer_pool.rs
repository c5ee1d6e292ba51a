//! Reuses the buffers of message sets.

use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::protocol::Checked;

/// The time after which an idle buffer is freed.
const LONGEST_IDLE: Duration = Duration::from_secs(1);

/// Idle buffers for the next message sets.
///
/// A buffer returns to the pool when its last message is dropped, from any thread.
#[derive(Debug)]
pub(crate) struct BufferPool {
    idle: Mutex<Idle>,
    /// Maximum capacity in bytes, of buffers in use and idle ones. No buffer is kept beyond it.
    max_bytes: usize,
}

#[derive(Debug, Default)]
struct Idle {
    /// With the time of their return.
    buffers: Vec<(Vec<u8>, Instant)>,
    bytes: usize,
    /// Capacity of all existing [`PooledBuffer`]s.
    bytes_in_use: usize,
}

impl BufferPool {
    pub(crate) fn new(max_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            idle: Mutex::default(),
            max_bytes,
        })
    }

    /// Returns a buffer with room for `size` bytes, which the caller must have limited.
    ///
    /// The buffer keeps its old content, to be overwritten. This avoids zeroing memory before a read into it.
    pub(crate) fn take(&self, size: usize) -> Vec<u8> {
        let recycled = {
            let mut idle = self.idle.lock();
            // The smallest one, so that decompression does not take the large buffers from the fetchers. Of equal ones
            // the newest, which is most likely in the CPU cache.
            let buffers = idle.buffers.iter().enumerate().rev();
            let fitting = buffers
                .filter(|(_, (buffer, _))| buffer.capacity() >= size)
                .min_by_key(|(_, (buffer, _))| buffer.capacity());
            fitting.map(|(index, _)| index).map(|index| {
                let (buffer, _) = idle.buffers.swap_remove(index);
                idle.bytes = idle.bytes.saturating_sub(buffer.capacity());
                buffer
            })
        };
        recycled.unwrap_or_else(|| Vec::with_capacity(size))
    }

    /// Frees the buffers that are no longer needed. Otherwise a consumer would keep the memory for a backlog forever.
    pub(crate) fn shrink(&self, now: Instant) {
        let Idle { buffers, bytes, .. } = &mut *self.idle.lock();
        for (buffer, _) in buffers.extract_if(.., |(_, since)| now - *since > LONGEST_IDLE) {
            *bytes -= buffer.capacity();
        }
    }

    /// Counts a buffer as in use, and frees idle ones beyond the limit.
    fn note_in_use(&self, buffer: &Vec<u8>) {
        let mut idle = self.idle.lock();
        idle.bytes_in_use += buffer.capacity();
        while idle.bytes + idle.bytes_in_use > self.max_bytes
            && let Some((surplus, _)) = idle.buffers.pop()
        {
            idle.bytes -= surplus.capacity();
        }
    }

    fn give_back(&self, buffer: Vec<u8>) {
        let mut idle = self.idle.lock();
        idle.bytes_in_use -= buffer.capacity();
        let bytes = idle.bytes + buffer.capacity();
        if buffer.capacity() > 0 && bytes + idle.bytes_in_use <= self.max_bytes {
            idle.bytes = bytes;
            idle.buffers.push((buffer, Instant::now()));
        }
    }
}

/// Bytes that return to their pool when dropped.
#[derive(Debug)]
pub(crate) struct PooledBuffer {
    bytes: Vec<u8>,
    /// The number of unused bytes at the front.
    start: usize,
    /// The checks of a fetched message set, until the stream takes them.
    checked: Checked,
    pool: Arc<BufferPool>,
}

impl PooledBuffer {
    pub(crate) fn new(bytes: Vec<u8>, pool: &Arc<BufferPool>) -> Self {
        Self::checked(bytes, 0, Checked::default(), pool)
    }

    /// Creates the buffer of a message set that a fetcher has checked. It begins at `start`.
    pub(crate) fn checked(
        bytes: Vec<u8>,
        start: usize,
        checked: Checked,
        pool: &Arc<BufferPool>,
    ) -> Self {
        pool.note_in_use(&bytes);
        Self {
            bytes,
            start,
            checked,
            pool: Arc::clone(pool),
        }
    }

    pub(crate) fn take_checked(&mut self) -> Checked {
        std::mem::take(&mut self.checked)
    }

    pub(crate) fn bytes_with_marks(&self) -> usize {
        self.len().saturating_add(self.checked.bytes())
    }

    pub(crate) fn pool(&self) -> &Arc<BufferPool> {
        &self.pool
    }
}

impl Deref for PooledBuffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.bytes.get(self.start..).unwrap_or_default()
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        self.pool.give_back(std::mem::take(&mut self.bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_buffer_is_used_again() {
        let pool = BufferPool::new(1000);
        let mut bytes = pool.take(100);
        bytes.extend_from_slice(b"old");
        let address = bytes.as_ptr();
        drop(PooledBuffer::new(bytes, &pool));
        let again = pool.take(50);
        assert_eq!(again.as_ptr(), address);
        assert_eq!(again, b"old");
    }

    #[test]
    fn a_buffer_too_small_stays_in_the_pool() {
        let pool = BufferPool::new(1000);
        drop(PooledBuffer::new(pool.take(100), &pool));
        assert!(pool.take(101).capacity() >= 101);
        assert_eq!(pool.idle.lock().buffers.len(), 1);
    }

    #[test]
    fn frees_only_buffers_that_stay_idle() {
        let (pool, start) = (BufferPool::new(1000), Instant::now());
        drop(PooledBuffer::new(pool.take(100), &pool));
        pool.shrink(start + LONGEST_IDLE);
        assert_eq!(pool.idle.lock().bytes, 100);
        pool.shrink(Instant::now() + 2 * LONGEST_IDLE);
        assert_eq!(pool.idle.lock().bytes, 0);
        assert_eq!(pool.take(1).capacity(), 1);
    }

    #[test]
    fn idle_bytes_are_bounded() {
        let pool = BufferPool::new(250);
        let buffers: Vec<_> = (0..4)
            .map(|_| PooledBuffer::new(pool.take(100), &pool))
            .collect();
        drop(buffers);
        let idle = pool.idle.lock();
        assert_eq!((idle.buffers.len(), idle.bytes), (2, 200));
    }
}
