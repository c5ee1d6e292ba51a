//! Reports and limits the waits of a stream for its application, with `consumed.on=ack`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::StreamError;
use crate::events::Event;
use crate::partition::AckCounts;
use crate::queue::ChunkQueue;
use crate::stream::ending::end_state::EndState;
use crate::stream::stream_parts::StreamParts;
use crate::sync;

/// The time in which a seek can repeat abandoned messages, before they cause an error.
pub(crate) const SEEK_WAIT: Duration = Duration::from_secs(10);

/// The time without an acknowledgement after which a waiting stream warns.
pub(crate) const WARNING_WAIT: Duration = Duration::from_secs(8);

/// Most acknowledgements do not wake the stream, so it counts them at this interval.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The time for which a stream has neither returned a message nor received an acknowledgement.
pub(crate) struct AckWait {
    /// The time for a seek while a partition with abandoned messages is paused: an explicit `stop.wait.ms`, or forever.
    pause_wait: Duration,
    /// `None` until the first check of a wait.
    standstill: Option<Standstill>,
    /// Whether this wait has caused its error.
    has_failed: bool,
    /// Whether any wait has caused the warning. A slow handler would repeat it for each message.
    has_warned: bool,
}

/// The application's state at the last check, and since when it is the same.
#[derive(Clone, Copy)]
struct Standstill {
    counts: AckCounts,
    resumes: usize,
    since: Instant,
}

/// The result of [`AckWait::check`].
#[derive(Clone, Copy)]
pub(crate) struct AckCheck {
    /// The time of the next check.
    pub(crate) next: Instant,
    /// Whether messages are abandoned, and the time for a seek is not over.
    pub(crate) awaits_seek: bool,
    /// Whether all unacknowledged messages are abandoned, and that time is over.
    pub(crate) seek_timed_out: bool,
}

impl AckWait {
    pub(crate) fn new(parts: &StreamParts) -> Self {
        let config = &parts.context.config;
        let is_limited = parts.end.is_some() && config.application_wait().is_some();
        Self {
            pause_wait: if is_limited {
                config.stop_wait()
            } else {
                Duration::MAX
            },
            standstill: None,
            has_failed: false,
            has_warned: false,
        }
    }

    /// Records that the stream has returned a message.
    #[inline]
    pub(crate) fn restart(&mut self) {
        self.standstill = None;
    }

    /// Continues the wait of a stream, and warns if it is long. `None` without unacknowledged messages.
    pub(crate) fn check(
        &mut self,
        queue: &Arc<ChunkQueue>,
        ending: &EndState,
        parts: &StreamParts,
    ) -> Option<AckCheck> {
        let counts = queue.in_flight().counts();
        if counts.pending + counts.abandoned == 0 {
            self.standstill = None;
            return None;
        }
        let now = sync::now();
        // Only a long wait needs the search through all partitions.
        let is_long = self
            .standstill
            .is_some_and(|it| now >= it.since + SEEK_WAIT);
        let is_paused = counts.abandoned > 0 && is_long && has_pause(queue, parts);
        // After the search, so that a resume during it is counted.
        let resumes = queue.in_flight().resumes();

        let waited = match self.standstill {
            Some(before) if before.counts == counts && before.resumes == resumes => {
                now - before.since
            }
            // The first check, or the application has acted: a new wait begins.
            _ => {
                self.standstill = Some(Standstill {
                    counts,
                    resumes,
                    since: now,
                });
                self.has_failed = false;
                Duration::ZERO
            }
        };
        if counts.pending > 0 && waited >= WARNING_WAIT && !self.has_warned {
            self.warn(counts.pending, queue, ending, parts);
        }

        let time_for_seek = if is_paused {
            self.pause_wait
        } else {
            self.pause_wait.min(SEEK_WAIT)
        };
        let awaits_seek = counts.abandoned > 0 && waited < time_for_seek;
        let interval = if awaits_seek {
            CHECK_INTERVAL.min(time_for_seek - waited)
        } else {
            CHECK_INTERVAL
        };
        Some(AckCheck {
            next: now + interval,
            awaits_seek,
            seek_timed_out: !awaits_seek && counts.pending == 0,
        })
    }

    /// Returns the error of a stream that abandoned messages have stopped, once for each wait.
    pub(crate) fn take_error(
        &mut self,
        queue: &Arc<ChunkQueue>,
        parts: &StreamParts,
    ) -> Option<StreamError> {
        if self.has_failed {
            return None;
        }
        let owned = parts.committer.owned();
        let infos = owned.infos_of(queue).filter(|it| !it.is_revoking());
        let offsets = Vec::from_iter(infos.filter_map(|info| {
            let offset = info.with_state(|state| state.acks.first_abandoned())?;
            Some((info.topic_partition().clone(), offset))
        }));
        self.has_failed = !offsets.is_empty();
        self.has_failed.then_some(StreamError::Blocked { offsets })
    }

    /// Warns if only an acknowledgement can end the wait.
    fn warn(
        &mut self,
        messages: usize,
        queue: &ChunkQueue,
        ending: &EndState,
        parts: &StreamParts,
    ) {
        // The handlers of `process_concurrently` are only slow, and need no acknowledgement.
        if queue.in_flight().has_handler(&[]) {
            return;
        }
        let is_at_end = ending.has_taken_all(parts);
        let is_at_limit = queue.in_flight().is_full();
        self.has_warned = is_at_limit || is_at_end;
        if self.has_warned && !parts.shutdown_begun.is_stopped() {
            parts.context.events.send(Event::WaitingForAcks {
                messages,
                is_at_limit,
            });
        }
    }
}

/// Whether a partition with abandoned messages is paused. The application then waits on purpose, and seeks later.
fn has_pause(queue: &Arc<ChunkQueue>, parts: &StreamParts) -> bool {
    let owned = parts.committer.owned();
    let mut paused = owned.infos_of(queue).filter(|it| it.is_paused());
    paused.any(|it| it.with_state(|state| state.acks.counts().abandoned > 0))
}
