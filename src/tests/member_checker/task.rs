//! An async task that polls a stream, and a runtime that runs it only after a wake-up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Wake, Waker};
use std::time::Instant;

use crate::error::StreamError;
use crate::queue::ChunkQueue;
use crate::stream::{BatchLimits, Message, MessageStream, PolledStream};
use crate::sync;
use crate::tests::member_checker::servers::Servers;
use crate::tests::simulator::wait_for;

pub(super) struct Task<'a> {
    stream: PolledStream,
    queue: Arc<ChunkQueue>,
    servers: &'a Servers,
    calls: usize,
}

/// A waker for one poll.
#[derive(Default)]
pub(crate) struct Woken(AtomicBool);

impl Woken {
    /// Waits for the wake-up, or until the stream is `due`.
    pub(crate) fn wait(&self, due: Option<Instant>) {
        wait_for(due, || self.0.load(Ordering::Relaxed));
    }
}

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl<'a> Task<'a> {
    pub(super) fn new(mut stream: MessageStream, servers: &'a Servers) -> Self {
        Self {
            queue: Arc::clone(stream.queue_and_parts().0),
            stream: PolledStream::new(stream),
            servers,
            calls: 0,
        }
    }

    /// Awaits the next item.
    pub(super) fn next(&mut self) -> Option<Result<Message, StreamError>> {
        self.call(|stream, task| stream.poll(task))
    }

    /// Awaits a batch. Cancels some calls for a commit, and if it `mixes` calls, others for `next`.
    pub(super) fn next_batch(
        &mut self,
        limits: BatchLimits,
        mixes: bool,
    ) -> Result<Option<Vec<Message>>, StreamError> {
        let (called, mut polls) = (sync::now(), self.calls % 3);
        self.call(|stream, task| {
            polls += 1;
            if polls == 4 {
                commit(stream);
            }
            if mixes && polls > 4 {
                return stream
                    .poll(task)
                    .map(|it| Ok(it.transpose()?.map(|it| vec![it])));
            }
            stream.poll_batch(limits, called, task)
        })
    }

    /// Awaits a batch for `handle`. If that fails, the future is dropped or forgotten.
    pub(super) fn process_batch(
        &mut self,
        limits: BatchLimits,
        handle: impl FnOnce(&[Message]) -> Result<(), StreamError>,
    ) -> Result<Option<()>, StreamError> {
        let called = sync::now();
        let batch = self.call(|stream, task| stream.poll_unprocessed(limits, called, task))?;
        let Some(batch) = batch else {
            return Ok(None);
        };
        if let Some(lent) = self.stream.lend(batch) {
            if handle(lent.messages()).is_ok() {
                lent.end(Ok::<(), ()>(())).unwrap();
            } else if self.calls.is_multiple_of(2) {
                std::mem::forget(lent);
            }
        }
        Ok(Some(()))
    }

    /// Repeats `poll` until it is ready. Commits before some calls.
    fn call<T>(&mut self, mut poll: impl FnMut(&mut PolledStream, &Waker) -> Poll<T>) -> T {
        self.calls += 1;
        if self.calls.is_multiple_of(3) {
            commit(&mut self.stream);
        }
        loop {
            // Each poll has its own waker, as after a cancelled call or a move to another task.
            let woken = Arc::new(Woken::default());
            if let Poll::Ready(next) = poll(&mut self.stream, &Waker::from(Arc::clone(&woken))) {
                return next;
            }
            // The application may cancel the call here, and never poll again.
            let has_acks = self.servers.setup.settings.consumed_on == "ack";
            let is_idle = has_acks || !self.queue.in_flight().is_any(&[]);
            self.servers
                .require(is_idle, "drain: a pending poll is in flight");
            woken.wait(self.stream.due());
        }
    }
}

fn commit(stream: &mut PolledStream) {
    let (write, guard) = stream.prepare_commit();
    // The commit fails after a shutdown.
    let _ = write();
    guard.finish();
}
