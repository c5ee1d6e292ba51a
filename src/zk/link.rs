use std::mem;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;

use crate::zk::request::{Outcome, ZkRequest};

const SMALLEST_WINDOW: usize = 16;
const FIRST_WINDOW: usize = 64;
const LARGEST_WINDOW: usize = 512;

/// The calls that can begin with [`FIRST_WINDOW`] at the same time, and the first window of further ones.
const MAX_WIDE_CALLS: usize = 2;
const NARROW_WINDOW: usize = 8;

/// One connection to a server, as the calls use it. A new link replaces a broken one.
pub(super) trait Link: Send + Sync {
    /// Returns the number of the link, from 1.
    fn generation(&self) -> u64;

    fn session(&self) -> i64;

    /// Sends the requests in order. Drops `pipeline` after the last response, or when the link breaks.
    fn send(self: Arc<Self>, pipeline: Pipeline);
}

/// Requests on their way to a server.
pub(super) struct Pipeline {
    /// Each request with its path.
    pub(super) requests: Vec<(String, ZkRequest)>,
    outcomes: Outcomes,
    on_response: OnResponse,
    _open: Sender<!>,
}

/// The caller's end of a [`Pipeline`].
pub(super) struct PendingOutcomes {
    outcomes: Outcomes,
    /// Disconnects when no more responses can arrive.
    pub(super) ended: Receiver<!>,
}

type OnResponse = Box<dyn Fn(&ZkRequest, &Outcome) + Send + Sync>;

/// The outcome of each request. `None` without a response.
type Outcomes = Arc<Mutex<Vec<Option<Outcome>>>>;

impl Pipeline {
    /// Creates a pipeline that calls `on_response` for each outcome, even if the caller has left.
    pub(super) fn new(
        requests: Vec<(String, ZkRequest)>,
        on_response: impl Fn(&ZkRequest, &Outcome) + Send + Sync + 'static,
    ) -> (Self, PendingOutcomes) {
        let (open, ended) = bounded(0);
        let outcomes = Arc::new(Mutex::new(requests.iter().map(|_| None).collect()));
        let pipeline = Self {
            requests,
            outcomes: Arc::clone(&outcomes),
            on_response: Box::new(on_response),
            _open: open,
        };
        (pipeline, PendingOutcomes { outcomes, ended })
    }

    pub(super) fn respond(&self, index: usize, outcome: Outcome) {
        if let Some((_, request)) = self.requests.get(index) {
            (self.on_response)(request, &outcome);
        }
        if let Some(place) = self.outcomes.lock().get_mut(index) {
            *place = Some(outcome);
        }
    }
}

impl PendingOutcomes {
    /// Returns the outcome of each request. `None` if no response has arrived.
    pub(super) fn take(self) -> Vec<Option<Outcome>> {
        mem::take(&mut *self.outcomes.lock())
    }
}

/// How many requests to send before waiting for their responses.
///
/// A server handles the requests of a connection in order, so the `sync` that renews the lease waits for all of them.
/// The window follows the speed of the server, to keep that wait near an eighth of the session timeout.
pub(super) struct Window {
    size: usize,
}

impl Window {
    pub(super) fn new() -> Self {
        Self { size: FIRST_WINDOW }
    }

    /// Creates the window of a call that shares its session with this number of `other_calls`.
    ///
    /// The windows of all calls wait in one queue. If the 32 threads of an admin each began with a whole window, the
    /// `sync` would wait for 2,048 requests, and we would drop the connection to a slow but healthy server.
    pub(super) fn shared_with(other_calls: usize) -> Self {
        if other_calls < MAX_WIDE_CALLS {
            return Self::new();
        }
        Self {
            size: NARROW_WINDOW,
        }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Adapts the size to the `time` that the last responses took.
    pub(super) fn adapt(&mut self, time: Duration, session_timeout: Duration) {
        if time > session_timeout / 8 {
            self.size = (self.size / 2).max(SMALLEST_WINDOW.min(self.size));
        } else if time < session_timeout / 16 {
            self.size = (self.size * 2).min(LARGEST_WINDOW);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size after 10 windows on a server that handles `rate` requests a second.
    fn settled(rate: f64) -> usize {
        let mut window = Window::new();
        for _ in 0..10 {
            let time = Duration::from_secs_f64(window.size() as f64 / rate);
            window.adapt(time, Duration::from_secs(6));
        }
        window.size()
    }

    #[test]
    fn the_window_follows_the_speed_of_the_server() {
        assert_eq!([1e5, 500.0, 50.0, 1.0].map(settled), [512, 256, 32, 16]);
    }
}
