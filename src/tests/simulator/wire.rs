//! The bytes on their way between the two ends of a connection in memory.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::tests::simulator::scheduler::{now, sleep_while};

pub(super) const CLIENT: usize = 0;
pub(super) const SERVER: usize = 1;

/// One connection. Arrays have the client's end first.
#[derive(Debug)]
pub(super) struct Wire {
    /// The host of the client.
    pub(super) host: usize,
    pub(super) target: SocketAddr,
    /// When the last window of each sender arrives, and how many more bytes fit into it.
    pub(super) windows: [Mutex<Option<(Instant, usize)>>; 2],
    /// Never held across a point where the thread can change.
    state: Mutex<WireState>,
    /// Wakes the reader of each end.
    changes: [AtomicU64; 2],
}

#[derive(Debug, Default)]
struct WireState {
    /// The bytes for each end, with the time of their arrival. An empty packet ends the stream.
    packets: [VecDeque<(Instant, Vec<u8>)>; 2],
    is_closed: [bool; 2],
    is_cut: bool,
}

impl Wire {
    pub(super) fn new(host: usize, target: SocketAddr) -> Arc<Self> {
        Arc::new(Self {
            host,
            target,
            windows: Default::default(),
            state: Mutex::default(),
            changes: Default::default(),
        })
    }

    pub(super) fn is_open_at(&self, end: usize) -> bool {
        let state = self.state.lock();
        !state.is_closed[end] && !state.is_cut
    }

    pub(super) fn send(&self, from: usize, bytes: &[u8], arrival: Instant) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.is_closed[from] {
            return Err(ErrorKind::BrokenPipe.into());
        }
        if !state.is_cut {
            state.packets[1 - from].push_back((arrival, bytes.to_vec()));
            self.changes[1 - from].fetch_add(1, Relaxed);
        }
        Ok(())
    }

    /// Waits for a packet, or for the end of the stream. Fails like a socket at the deadline.
    pub(super) fn receive(
        self: &Arc<Self>,
        end: usize,
        buffer: &mut [u8],
        deadline: Option<Instant>,
    ) -> io::Result<usize> {
        loop {
            let mut state = self.state.lock();
            if state.is_closed[end] {
                return Ok(0);
            }
            let arrival = match state.packets[end].front_mut() {
                Some((arrival, bytes)) if *arrival <= now() => {
                    let count = bytes.len().min(buffer.len());
                    buffer[..count].copy_from_slice(&bytes[..count]);
                    bytes.drain(..count);
                    if count > 0 && bytes.is_empty() {
                        state.packets[end].pop_front();
                    }
                    return Ok(count);
                }
                packet => packet.map(|it| it.0),
            };
            drop(state);
            if deadline.is_some_and(|it| it <= now()) {
                return Err(ErrorKind::WouldBlock.into());
            }
            let (wire, before) = (Arc::clone(self), self.changes[end].load(Relaxed));
            let next = arrival.into_iter().chain(deadline).min();
            sleep_while(next, move || wire.changes[end].load(Relaxed) == before);
        }
    }

    /// Closes an end. Its packets that need longer than `latency` are lost, because it does not send them again.
    pub(super) fn close(&self, end: usize, arrival: Instant, latency: Duration) {
        if self.is_open_at(end) {
            self.state.lock().packets[1 - end].retain(|it| it.0 <= now() + latency);
            let _ = self.send(end, &[], arrival);
        }
        self.change(|state| state.is_closed[end] = true);
    }

    /// Loses all present and later packets. Both ends notice that at `noticed`, or never.
    pub(super) fn cut(&self, noticed: Option<Instant>) {
        self.change(|state| {
            state.is_cut = true;
            for packets in &mut state.packets {
                packets.retain(|it| it.0 <= now());
                packets.extend(noticed.map(|it| (it, Vec::new())));
            }
        });
    }

    /// Makes all packets arrive by `latest`.
    pub(super) fn hurry(&self, latest: Instant) {
        self.change(|state| {
            let packets = state.packets.iter_mut().flatten();
            packets.for_each(|it| it.0 = it.0.min(latest));
        });
    }

    fn change(&self, change: impl FnOnce(&mut WireState)) {
        change(&mut self.state.lock());
        self.changes
            .iter()
            .for_each(|it| _ = it.fetch_add(1, Relaxed));
    }
}
