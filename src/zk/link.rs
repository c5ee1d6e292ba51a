mod window;

use std::mem;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;

use crate::thread::Never;
use crate::zk::request::{Outcome, ZkRequest};

pub(super) use window::Window;

/// One connection to a server, as the calls use it. A new link replaces a broken one.
pub(super) trait Link: Send + Sync {
    /// Returns the number of the link, from 1.
    fn generation(&self) -> u64;

    /// Returns the session that this link belongs to.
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
    _open: Sender<Never>,
}

/// The caller's end of a [`Pipeline`].
pub(super) struct PendingOutcomes {
    outcomes: Outcomes,
    /// Disconnects when no more responses can arrive.
    pub(super) ended: Receiver<Never>,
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

    /// Records the response to the request at `index`.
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
