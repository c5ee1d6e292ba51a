//! Collects the facts that decide whether a stream of a batch job ends.
//!
//! The caller holds the lock of the job, but fetchers and seeks do not take that lock, so the order of our reads
//! matters. Suppose the job ends at offset 10, and we find the queue empty. The fetcher then queues the messages 8 and
//! 9, and we find that it has fetched up to 10. Only a second read of the queue shows that the stream has work left.

use std::sync::Arc;

use crate::job::completion::job_streams::WaitsFor;
use crate::job::job_state::JobPhase;
use crate::job::locked_job::LockedJob;
use crate::queue::ChunkQueue;
use crate::stream::Verdict;
use crate::sync;

/// Records that a stream has no message, and returns whether it ends or waits.
///
/// `has_read` is whether it has taken an entry from its `queue` since the last call. Unless it `may_end`, it waits as
/// if it had messages left.
pub(crate) fn check_idle_stream(
    job: &mut LockedJob,
    stream: usize,
    queue: Option<&Arc<ChunkQueue>>,
    has_read: bool,
    may_end: bool,
    wake_watcher: impl FnOnce(),
) -> Verdict {
    let now = sync::now();
    // Each seek interrupts the queue, so this count reveals a seek during the next steps.
    let interruptions = queue.map(|it| it.interruptions());
    let is_drained = may_end
        && queue
            .is_some_and(|it| is_queue_exhausted(job, stream, it) && !it.in_flight().delays_end());
    let waits_for = if job.state.phase == JobPhase::Assigned && !is_drained {
        WaitsFor::Messages
    } else {
        WaitsFor::Outcome
    };

    // Entries can have arrived while the application did not call the stream. That time must not count as a stall.
    let has_progress = has_read || queue.is_some_and(|it| it.entries() > 0);
    let streams = &mut job.state.streams;
    if streams.on_idle(stream, has_progress, waits_for, now) {
        wake_watcher();
    }
    // A running handler of `process_concurrently` is progress, as that of `process_batch` is. But it is no new wait,
    // because the watcher wakes the waiting streams after each pass, and the two would wake each other without a pause.
    if queue.is_some_and(|it| it.in_flight().has_handler(&[])) {
        streams.restart_idle_time(stream, now);
    }

    let deadline = job.state.deadline(stream, now);
    if now >= deadline {
        // Any partition can restart the timer, because a slow response can have those of other streams first.
        job.refresh();
    } else if waits_for == WaitsFor::Messages || job.assignments.starting().is_some() {
        // More messages can come. A starting assignment counts too, because its listener can seek back.
        return Verdict::Wait(deadline);
    } else {
        job.refresh_for(stream);
    }

    // After a seek, `is_drained` is outdated, and the stream could end for a bad message that it has not reached yet.
    let was_interrupted = queue.map(|it| it.interruptions()) != interruptions;
    job.state
        .decide(stream, is_drained && !was_interrupted, now)
}

/// Whether the stream has taken all messages of its partitions from the queue.
pub(crate) fn is_queue_exhausted(
    job: &mut LockedJob,
    stream: usize,
    queue: &Arc<ChunkQueue>,
) -> bool {
    let interruptions = queue.interruptions();
    // The order matters: a fetcher fills the queue before it marks the partition as fetched, and a rebalance stops the
    // delivery before it clears the queue.
    job.state.phase == JobPhase::Assigned
        && queue.entries() == 0
        && job.is_fetched(stream, queue)
        && queue.entries() == 0
        && !is_revoking(job, queue)
        && queue.interruptions() == interruptions
}

/// Copies the progress of a stream, and returns whether it is still stopped by *abandoned* messages.
///
/// The application has dropped those without an acknowledgement, and they have reached `ack.max.pending`.
pub(crate) fn confirm_blocked(job: &mut LockedJob, queue: &Arc<ChunkQueue>) -> bool {
    if job.state.phase != JobPhase::Assigned {
        return false;
    }
    // Copy first, because the errors of the stream come from this copy. A seek or a release can clear the abandoned
    // messages at any moment. If that happened between a check and the copy, the stream would end without naming them.
    let owned = Arc::clone(job.assignments.latest());
    job.copy_progress_of(owned.infos_of(queue));
    queue.in_flight().is_blocked() && !is_revoking(job, queue)
}

fn is_revoking(job: &LockedJob, queue: &Arc<ChunkQueue>) -> bool {
    let owned = job.assignments.latest();
    owned.infos_of(queue).any(|info| info.is_revoking())
}
