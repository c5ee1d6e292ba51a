//! Finds the messages that the application *keeps* beyond its next request. `partition::commits::kept` has their rules.
//!
//! Each message has a reference to its buffer, so the plain loop needs no bookkeeping: a request that finds only the
//! stream's own references has nothing to do. Otherwise the stream continues with a new buffer for the same bytes, and
//! leaves the old buffer to the kept messages. Its `Hold` then stops the commits, and reports the last drop.
//!
//! A buffer for each message would make a fast loop five times slower. So the messages that a loop keeps within a
//! millisecond share one buffer, as those of a batch do. They are a *burst*. While the application holds any message of
//! a burst, commits stop at its first one.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::queue::InFlight;
use crate::stats::CounterPart;
use crate::stream::chunk_reader::{ChunkReader, OWN_REFERENCES};
use crate::stream::in_flight::cheap_clock::CheapClock;
use crate::stream::in_flight::hold::KeptToken;
use crate::stream::message::MessageBuffer;
use crate::sync;

/// The time after which a burst ends. A loop that needs longer for each message has no bursts, and commits exact
/// offsets.
pub(crate) const BURST_TIME: Duration = Duration::from_millis(1);

/// The most messages of a burst. A fast reader can fill a long channel at once, and its slow worker must still advance.
pub(crate) const BURST_MESSAGES: u64 = 128;

/// The reason why the stream consumes the messages of its last call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The application requests more.
    Request,
    /// A handler of `process_batch` has succeeded. That finishes its messages without copies, even in a shared stream.
    Handler,
    /// The application has called `commit` or `put_back`, which finishes even the messages that it holds.
    Statement,
}

/// Checks the references to the buffers of one stream.
pub(crate) struct Keeper {
    /// A request needs a check if the open buffer has more references. `usize::MAX` for no request, and 0 for each.
    max_references: usize,
    /// The buffers that the stream has left since the last check, and of which the application may have messages.
    left: Vec<Arc<MessageBuffer>>,
    /// Whether the application has ever kept a message. From then on, the requests count as periods.
    has_kept: bool,
    /// Each kept buffer has a reference to this.
    token: KeptToken,
    /// The stream's count of returned messages.
    returned: Arc<CounterPart>,
    returned_at_check: u64,
    returned_at_request: u64,
    /// Whether a check has found the stream shared. It stays so, and this copy saves a lock for each message.
    is_shared: bool,
    clock: CheapClock,
    /// The end of the present burst, or of a burst that the next kept message would begin.
    burst_end: Option<Instant>,
}

impl Keeper {
    pub(crate) fn new(is_enabled: bool, returned: Arc<CounterPart>) -> Self {
        Self {
            max_references: if is_enabled {
                OWN_REFERENCES
            } else {
                usize::MAX
            },
            left: Vec::new(),
            has_kept: false,
            token: Arc::default(),
            returned,
            returned_at_check: 0,
            returned_at_request: 0,
            is_shared: false,
            clock: CheapClock::new(),
            burst_end: None,
        }
    }

    /// Whether a request must call [`check`](Self::check). Called for each message.
    #[inline(always)]
    pub(crate) fn needs_check(&self, open: Option<&ChunkReader>) -> bool {
        open.map_or(OWN_REFERENCES, ChunkReader::references) > self.max_references
    }

    /// Adds the message of the last call to a burst, and begins one if necessary.
    ///
    /// After `false`, the request must call [`check`](Self::check), which ends the burst.
    #[inline]
    pub(crate) fn try_join_burst(&mut self, open: Option<&ChunkReader>) -> bool {
        let Some(buffer) = open.and_then(ChunkReader::only_buffer) else {
            return false;
        };
        let length = self.returned.get() - self.returned_at_check;
        if !self.has_kept || !self.left.is_empty() || length == 0 {
            return false;
        }
        let now = self.clock.now();
        let has_room = length < BURST_MESSAGES && self.burst_end.is_some_and(|end| now < end);
        // If the reader has dropped the whole burst, the check finishes it at once. A worker's drop proves nothing yet.
        let is_kept = self.is_shared || Arc::strong_count(buffer) > OWN_REFERENCES;
        if !has_room || !is_kept || buffer.hold.has_panicked() {
            self.burst_end = Some(now + BURST_TIME);
            return false;
        }
        if !buffer.hold.has_begun() {
            buffer.hold.begin(&buffer.info, &self.token);
        }
        buffer.hold.has_begun()
    }

    /// Stops the commits at the messages of the last call, if the application keeps them.
    ///
    /// Must run before the consumed offsets move, or a commit in between would pass these messages.
    pub(crate) fn check(
        &mut self,
        evidence: Evidence,
        mut open: Option<&mut ChunkReader>,
        in_flight: &InFlight,
    ) {
        if !self.is_enabled() {
            return;
        }
        let returned = self.returned.get();
        let has_new_messages = mem::replace(&mut self.returned_at_check, returned) != returned;
        // Drop our reference to the burst before the request counts, or this request could not finish the burst.
        if let Some(chunk) = open.as_deref_mut() {
            chunk.take_buffers(false, &mut self.left);
        }
        self.end_bursts();
        let is_shared_request = evidence == Evidence::Request && self.count_request(in_flight);
        self.is_shared |= is_shared_request;
        // A worker can fail and drop its message even before the next request.
        let keeps_dropped = is_shared_request && has_new_messages;
        if let Some(chunk) = open {
            chunk.take_buffers(keeps_dropped, &mut self.left);
        }
        while let Some(buffer) = self.left.pop() {
            let is_held = Arc::strong_count(&buffer) > 1;
            if keeps_dropped || (is_held && evidence != Evidence::Statement) {
                self.keep(buffer, in_flight);
            }
        }
        self.max_references = if self.has_kept { 0 } else { OWN_REFERENCES };
    }

    /// Leaves the buffers of bursts to their messages. Their holds have begun already.
    fn end_bursts(&mut self) {
        self.left.retain(|buffer| !buffer.hold.has_begun());
    }

    /// Reports a request to the periods. Returns whether the stream is shared.
    fn count_request(&mut self, in_flight: &InFlight) -> bool {
        let returned = self.returned.get();
        let follows_message = mem::replace(&mut self.returned_at_request, returned) != returned;
        if !self.has_kept {
            return false;
        }
        in_flight.with_periods(|periods| {
            periods.on_request(sync::thread_id().0, follows_message, sync::now);
            periods.is_shared()
        })
    }

    fn keep(&mut self, buffer: Arc<MessageBuffer>, in_flight: &InFlight) {
        if !self.has_kept {
            self.has_kept = true;
            in_flight.with_periods(|it| it.on_use(sync::thread_id().0));
        }
        buffer.hold.begin(&buffer.info, &self.token);
        // If ours is the last reference, a worker has dropped the messages. Our drop must not count as the reader's.
        if let Some(last) = Arc::into_inner(buffer) {
            in_flight.with_periods(|it| it.share());
            drop(last);
        }
    }

    /// Takes the buffers of a `chunk` that the stream is about to drop, for the next check.
    pub(crate) fn leave(&mut self, chunk: &mut ChunkReader, in_flight: &InFlight) {
        if !self.is_enabled() {
            return;
        }
        // `visit_batch` can pass a clone to a worker that fails before the batch is complete.
        let is_shared = self.has_kept && in_flight.with_periods(|it| it.is_shared());
        chunk.take_buffers(is_shared, &mut self.left);
        if !self.left.is_empty() {
            self.max_references = 0;
        }
    }

    /// Leaves the returned messages to the handlers of `process_concurrently`, whose success finishes them.
    ///
    /// A handler can keep a clone. Its drop counts only in a later period, so the requests must then count as periods.
    #[inline]
    pub(crate) fn pass_to_handlers(&mut self) {
        self.returned_at_check = self.returned.get();
        if self.token.load(Ordering::Relaxed) {
            self.has_kept = true;
            self.max_references = 0;
        }
    }

    /// Returns the token for the holds that handlers begin. `None` if the keeper is disabled.
    pub(crate) fn token(&self) -> Option<KeptToken> {
        self.is_enabled().then(|| Arc::clone(&self.token))
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.max_references < usize::MAX
    }

    /// Whether the application holds any kept message.
    pub(crate) fn is_any_held(&self) -> bool {
        Arc::strong_count(&self.token) > 1
    }
}
