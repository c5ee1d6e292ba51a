//! A connection to a broker in memory, for simulations. The broker responds in the thread of the caller.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, BufRead, Cursor, ErrorKind, Read};
use std::sync::Arc;
use std::time::Instant;

use crate::net::broker::canceller::Canceller;
use crate::tests::simulation::{now, wait_for};

thread_local! {
    /// Receives all connections of this simulation, to any address.
    pub(crate) static BROKER: RefCell<Option<Arc<dyn MemoryBroker>>> = const { RefCell::new(None) };
}

pub(crate) trait MemoryBroker: Send + Sync {
    /// Returns the frame of the response. Waits only through `socket`, so that the caller can end the wait.
    fn respond(&self, request: &[u8], socket: &MemorySocket) -> io::Result<Vec<u8>>;
}

pub(crate) struct MemorySocket {
    broker: Arc<dyn MemoryBroker>,
    canceller: Canceller,
    deadline: Instant,
    /// The frames that have no response yet. Each write has one.
    requests: VecDeque<Vec<u8>>,
    response: Cursor<Vec<u8>>,
}

impl MemorySocket {
    /// Returns `None` without a [`BROKER`].
    pub(in crate::net) fn open(canceller: &Canceller) -> Option<Self> {
        Some(Self {
            broker: BROKER.with_borrow(Clone::clone)?,
            canceller: canceller.clone(),
            deadline: now(),
            requests: VecDeque::new(),
            response: Cursor::default(),
        })
    }

    /// Waits until `end` or until `is_ready`. Fails if the caller times out or cancels before that.
    #[cfg_attr(not(feature = "embedded"), expect(dead_code))]
    pub(crate) fn wait(&self, end: Instant, is_ready: impl Fn() -> bool) -> io::Result<()> {
        let is_over = || now() >= end || is_ready();
        wait_for(Some(end.min(self.deadline)), || {
            is_over() || self.canceller.is_cancelled()
        });
        is_over().then_some(()).ok_or(ErrorKind::TimedOut.into())
    }

    pub(in crate::net) fn pass_to(&mut self, canceller: &Canceller) -> bool {
        self.canceller = canceller.clone();
        !canceller.is_cancelled()
    }

    pub(in crate::net) fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = deadline;
    }

    pub(in crate::net) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.requests.push_back(bytes.to_vec());
        Ok(())
    }
}

impl Read for MemorySocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.response.fill_buf()?.is_empty()
            && let Some(request) = self.requests.pop_front()
        {
            self.response = Cursor::new(self.broker.respond(&request, self)?);
        }
        self.response.read(buffer)
    }
}
