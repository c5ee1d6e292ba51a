//! A connected socket whose reads and writes end at a deadline.

use std::io;
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

#[cfg(any(windows, test))]
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::net::broker::canceller::Canceller;
use crate::net::broker::silence_timer::SilenceTimer;
use crate::sync::{self, TcpStream};

/// The shortest timeout to set. Zero means no timeout.
const SHORTEST: Duration = Duration::from_millis(1);

/// A socket whose reads and writes fail with [`TimedOut`](ErrorKind::TimedOut) at a deadline.
///
/// Unlike Kafka 0.8.2.2, where the timeout restarts with every byte.
///
/// The socket's own timeout is short and rarely changes, so most reads need a single system call. Reads and writes
/// repeat until the deadline. The end of the stream is an error ([`UnexpectedEof`](ErrorKind::UnexpectedEof)).
pub(in crate::net) struct DeadlineSocket {
    socket: Arc<TcpStream>,
    canceller: Canceller,
    silence: SilenceTimer,
    deadline: Instant,
    extension: Option<DeadlineExtension>,
    /// An earlier deadline for one wait.
    pub(crate) interim: Option<Instant>,
    /// The limit of one wait for the socket. `None` before the first read or write.
    timeout: Option<Duration>,
    /// Whether the socket is non-blocking, and we wait for it with `poll` instead of setting a timeout.
    ///
    /// Windows needs that, because a connection is in an undefined state there once its timeout has expired. For
    /// example, a write may have sent a part of its bytes, which our next write would send again.
    uses_poll: bool,
}

/// How received bytes move a deadline.
struct DeadlineExtension {
    /// The time from each step to the deadline.
    timeout: Duration,
    /// The bytes of a step.
    step: usize,
    /// The bytes since the last step.
    received: usize,
    /// The latest deadline.
    end: Option<Instant>,
}

impl DeadlineSocket {
    pub(crate) fn new(socket: Arc<TcpStream>, deadline: Instant) -> Self {
        Self {
            socket,
            canceller: Canceller::new(),
            silence: SilenceTimer::default(),
            deadline,
            extension: None,
            interim: None,
            timeout: None,
            uses_poll: cfg!(windows),
        }
    }

    /// Passes the socket to another client. Returns `false` if that is cancelled.
    pub(crate) fn pass_to(&mut self, canceller: &Canceller, silence: &SilenceTimer) -> bool {
        self.canceller.release();
        (self.canceller, self.silence) = (canceller.clone(), silence.clone());
        canceller.adopt(&self.socket)
    }

    pub(crate) fn set_deadline(&mut self, deadline: Instant) {
        (self.deadline, self.extension) = (deadline, None);
    }

    /// Moves the deadline to `timeout` from now whenever `step` more bytes have arrived, but not beyond `end`.
    pub(crate) fn extend_after_each(
        &mut self,
        step: usize,
        timeout: Duration,
        end: Option<Instant>,
    ) {
        self.extension = Some(DeadlineExtension {
            timeout,
            step,
            received: 0,
            end,
        });
    }

    /// Returns the conditions that also end a wait for something other than the broker.
    pub(crate) fn limits(&self) -> (Instant, &Canceller) {
        (self.deadline, &self.canceller)
    }

    /// Whether the peer has closed the connection or sent unexpected bytes. Does not block.
    pub(super) fn is_stale(&self) -> bool {
        if self.socket.set_nonblocking(true).is_err() {
            return true;
        }
        let peeked = self.socket.peek(&mut [0]);
        if !self.uses_poll && self.socket.set_nonblocking(false).is_err() {
            return true;
        }
        !matches!(peeked, Err(error) if error.kind() == ErrorKind::WouldBlock)
    }

    /// Sets the limit of the next wait. Fails with `late` at the deadline.
    fn limit_wait(&mut self, late: &'static str) -> io::Result<()> {
        let remaining = self.interim.unwrap_or(self.deadline) - sync::now();
        if remaining.is_zero() {
            return Err(io::Error::new(ErrorKind::TimedOut, late));
        }
        let wait = Some(remaining.min(self.canceller.longest_wait()).max(SHORTEST));
        if self.timeout != wait {
            if self.uses_poll {
                self.socket.set_nonblocking(true)?;
            } else {
                self.socket.set_read_timeout(wait)?;
                self.socket.set_write_timeout(wait)?;
            }
            self.timeout = wait;
        }
        Ok(())
    }

    /// Waits until a non-blocking socket is ready, or `timeout` has passed. The next read or write shows which.
    #[cfg(any(windows, test))]
    fn await_ready(&self, direction: PollFlags) -> io::Result<()> {
        if !self.uses_poll {
            return Ok(());
        }
        let socket = &*self.socket;
        #[cfg(all(test, feature = "embedded"))]
        let TcpStream::Real(socket) = socket else {
            return Err(ErrorKind::Unsupported.into());
        };
        let timeout = self.timeout.unwrap_or(SHORTEST);
        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(socket, direction)], Some(&timeout)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn on_received(&mut self, bytes: usize) {
        self.silence.restart();
        let Some(extension) = &mut self.extension else {
            return;
        };
        extension.received += bytes;
        if extension.received >= extension.step {
            let deadline = sync::now() + extension.timeout;
            self.deadline = extension.end.map_or(deadline, |end| end.min(deadline));
            extension.received = 0;
        }
    }

    fn can_retry(&self, error: &io::Error) -> bool {
        is_temporary(error) && !self.canceller.is_cancelled()
    }
}

impl Read for DeadlineSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            self.limit_wait("no complete response in time")?;
            #[cfg(any(windows, test))]
            self.await_ready(PollFlags::IN)?;
            match (&*self.socket).read(buffer) {
                Ok(0) if !buffer.is_empty() => {
                    return Err(closed_by_broker());
                }
                Err(error) if self.can_retry(&error) => {}
                Ok(read) => {
                    self.on_received(read);
                    return Ok(read);
                }
                error => return error,
            }
        }
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            self.limit_wait("request not sent in time")?;
            #[cfg(any(windows, test))]
            self.await_ready(PollFlags::OUT)?;
            match (&*self.socket).write(bytes) {
                Err(error) if self.can_retry(&error) => {}
                result => return result,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) fn closed_by_broker() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "connection closed by the broker")
}

/// Whether only the limit of one wait or a signal ended the call. `TimedOut` means that the peer is unreachable.
fn is_temporary(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}

#[cfg(test)]
mod tests;
