//! The received bytes of a TLS connection, which rustls decrypts in place.

use std::io;
use std::io::{ErrorKind, Read};
use std::mem;

/// The size at the start, and of an idle connection.
const MIN_BYTES: usize = 4 * 1024;

/// The largest size. It holds a handshake message of 64 KiB, the most that rustls accepts.
pub(super) const MAX_BYTES: usize = 128 * 1024;

/// A buffer that grows while reads fill it, so that one system call receives many records.
#[derive(Default)]
pub(super) struct RecordBuffer {
    bytes: Vec<u8>,
    /// The first byte that rustls still needs.
    start: usize,
    end: usize,
    /// The highest `end` since the last [`shrink_if_idle`](Self::shrink_if_idle).
    peak: usize,
}

impl RecordBuffer {
    pub(super) fn pending(&mut self) -> &mut [u8] {
        self.bytes.get_mut(self.start..self.end).unwrap_or_default()
    }

    /// Removes the first `count` pending bytes.
    pub(super) fn discard(&mut self, count: usize) {
        debug_assert!(count <= self.end - self.start);
        self.start = self.end.min(self.start.saturating_add(count));
    }

    /// Appends the bytes of one read, and returns their number. `socket` must report its end as an error.
    pub(super) fn receive(&mut self, socket: &mut impl Read) -> io::Result<usize> {
        if self.end == self.bytes.len() {
            let larger = (2 * self.end).clamp(MIN_BYTES, MAX_BYTES);
            self.bytes.resize(larger, 0);
        }
        if self.start > 0 {
            self.bytes.copy_within(self.start..self.end, 0);
            self.end -= mem::take(&mut self.start);
        }
        let Some(free @ [_, ..]) = self.bytes.get_mut(self.end..) else {
            let reason = rustls::Error::from(rustls::InvalidMessage::HandshakePayloadTooLarge);
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        };
        let count = socket.read(free)?;
        self.end += count;
        self.peak = self.peak.max(self.end);
        Ok(count)
    }

    /// Whether the last read has left room, so that the socket had no more bytes.
    pub(super) fn has_drained(&self) -> bool {
        self.end < self.bytes.len()
    }

    /// Frees the memory of a large buffer that was hardly used since the previous call.
    pub(super) fn shrink_if_idle(&mut self) {
        let was_idle = mem::take(&mut self.peak) < MIN_BYTES;
        if was_idle && self.start == self.end && self.bytes.len() > MIN_BYTES {
            *self = Self::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grows_with_a_backlog_and_shrinks_when_idle() {
        let mut buffer = RecordBuffer::default();
        let mut respond = |size: u64, reads| {
            buffer.shrink_if_idle();
            for _ in 0..reads {
                buffer.receive(&mut io::repeat(0).take(size)).unwrap();
                let count = buffer.pending().len();
                buffer.discard(count);
            }
            buffer.bytes.capacity()
        };
        assert_eq!(respond(100, 10), MIN_BYTES);
        assert_eq!(respond(u64::MAX, 10), MAX_BYTES);
        assert_eq!(respond(100, 1), MAX_BYTES);
        assert_eq!(respond(100, 1), MIN_BYTES);
    }

    #[test]
    fn an_idle_buffer_keeps_an_incomplete_record() {
        let mut buffer = RecordBuffer::default();
        buffer.receive(&mut io::repeat(0)).unwrap();
        buffer.discard(MIN_BYTES);
        buffer.shrink_if_idle();
        buffer.receive(&mut &b"half"[..]).unwrap();
        buffer.shrink_if_idle();
        assert_eq!(buffer.pending(), b"half");
    }

    /// rustls discards nothing until a handshake message is complete, and each of its bytes can have its own record.
    #[test]
    fn a_full_buffer_is_an_error() {
        let mut buffer = RecordBuffer::default();
        let error = (0..10).find_map(|_| buffer.receive(&mut io::repeat(0)).err());
        assert_eq!(error.unwrap().kind(), ErrorKind::InvalidData);
        assert_eq!(buffer.pending().len(), MAX_BYTES);
    }
}
