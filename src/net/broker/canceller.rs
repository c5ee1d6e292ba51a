//! Cancels the network calls of one client from another thread.

use std::net::Shutdown;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::sync::{self, Condvar, Mutex, TcpStream};
use crate::thread::StopSignal;

/// The time between two checks of a condition that cannot wake a waiting thread.
const REASON_INTERVAL: Duration = Duration::from_millis(50);

/// A handle that ends a blocked connect, write or read of another thread.
///
/// Cancelling is permanent: all later calls of the client fail with [`Error::Closed`](crate::error::Error::Closed).
/// All clones act on the same client.
#[derive(Clone, Default)]
pub(crate) struct Canceller {
    /// Also cancels calls. It is checked only when a wait ends.
    reason: Option<Arc<Mutex<Reason>>>,
    call: Arc<Mutex<CallState>>,
    cancelled: Arc<Condvar>,
}

/// The conditions that end a call early.
#[derive(Clone)]
pub(crate) struct CallEnd {
    /// Observed by every wait.
    pub(crate) stop: StopSignal,
    /// Whether the caller may still act for the group.
    ///
    /// Called before each request and every 50 ms of a wait. Must not block.
    pub(crate) is_entitled: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl CallEnd {
    /// Ends a call only at `stop`.
    pub(crate) fn at(stop: &StopSignal) -> Self {
        Self::unless(stop, || true)
    }

    /// Ends a call at `stop`, and earlier unless the caller `is_entitled`.
    pub(crate) fn unless(
        stop: &StopSignal,
        is_entitled: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            stop: stop.clone(),
            is_entitled: Arc::new(is_entitled),
        }
    }

    pub(crate) fn is_reached(&self) -> bool {
        self.stop.is_stopped() || !(self.is_entitled)()
    }

    /// Waits for `time`, as before a retry. Returns `false` early if the end is reached.
    pub(crate) fn wait(&self, time: Duration) -> bool {
        let deadline = sync::now() + time;
        while !self.is_reached() {
            let now = sync::now();
            if now >= deadline {
                return true;
            }
            self.stop.wait_until(deadline.min(now + REASON_INTERVAL));
        }
        false
    }
}

/// A condition of the caller that returns whether calls must end.
type Reason = Box<dyn Fn() -> bool + Send + Sync>;

#[derive(Default)]
struct CallState {
    is_cancelled: bool,
    /// The connected socket, if there is one.
    socket: Weak<TcpStream>,
}

impl Canceller {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Creates a canceller that also cancels while `reason` returns `true`. A blocked call notices it within 50 ms.
    pub(crate) fn with_reason(reason: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self {
            reason: Some(Arc::new(Mutex::new(Box::new(reason)))),
            ..Self::default()
        }
    }

    /// Replaces the reason, because a connection outlives the call that opened it.
    ///
    /// Has no effect on a canceller created without a reason.
    pub(crate) fn replace_reason(&self, reason: impl Fn() -> bool + Send + Sync + 'static) {
        if let Some(present) = &self.reason {
            *present.lock() = Box::new(reason);
        }
    }

    /// Waits for `time`. Returns `false` early when cancelled.
    pub(crate) fn pause(&self, time: Duration) -> bool {
        let end = sync::now() + time;
        loop {
            let now = sync::now();
            if self.wait_until(end.min(now + self.longest_wait())) {
                return false;
            }
            if now >= end {
                return true;
            }
        }
    }

    /// Ends the client's current call and makes all later ones fail. Repeated calls have no effect.
    pub(crate) fn cancel(&self) {
        let mut state = self.call.lock();
        state.is_cancelled = true;
        let socket = state.socket.upgrade();
        self.cancelled.notify_all();
        drop(state);
        if let Some(socket) = socket {
            shut_down(&socket);
        }
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.call.lock().is_cancelled || self.is_stopped()
    }

    /// The longest time to wait before checking [`is_cancelled`](Self::is_cancelled) again.
    pub(crate) fn longest_wait(&self) -> Duration {
        match self.reason {
            Some(_) => REASON_INTERVAL,
            // Each check would wake an idle process.
            None if cfg!(target_os = "linux") => Duration::from_secs(2),
            // On some other systems, shutting the socket down does not end the wait.
            None => Duration::from_millis(250),
        }
    }

    /// Waits until `deadline`. Returns `true` early when cancelled.
    pub(crate) fn wait_until(&self, deadline: Instant) -> bool {
        let mut state = self.call.lock();
        while !state.is_cancelled {
            if self.cancelled.wait_until(&mut state, deadline).timed_out() {
                break;
            }
        }
        state.is_cancelled || self.is_stopped()
    }

    /// Sets the socket that [`cancel`](Self::cancel) shuts down. Returns `false` if already cancelled.
    pub(crate) fn adopt(&self, socket: &Arc<TcpStream>) -> bool {
        let mut state = self.call.lock();
        state.socket = Arc::downgrade(socket);
        !state.is_cancelled
    }

    /// Forgets the socket, which has passed to another client.
    pub(crate) fn release(&self) {
        self.call.lock().socket = Weak::new();
    }

    fn is_stopped(&self) -> bool {
        let reason = self.reason.as_ref();
        reason.is_some_and(|reason| reason.lock()())
    }
}

/// Wakes the thread that is blocked in the socket.
fn shut_down(socket: &TcpStream) {
    if let Err(error) = socket.shutdown(Shutdown::Both) {
        // The peer has already closed the connection.
        debug!("cancelling: {error}");
    }
}
