//! Archives the partitions of one connector. Its threads poll the silent ones in turn, so their timers run together.
//!
//! ```text
//!  WaveTask ---> reader, one for each core ---> StagedTransfer ---> committer ---> Outcome
//! ```
//!
//! A small partition is read in a millisecond, but its commit waits for about a dozen syncs. More readers would each
//! need the memory of an encoder, so further threads take only the commits.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};
use std::{iter, mem, thread};

use crossbeam_channel::{SendError, bounded};
use kafka_zk_consumer::{BatchLimits, MessageStream, TopicPartition};
use parking_lot::Mutex;

use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::{RangeConnector, TopicSetback};
use crate::cli::commands::archive::storage::advisory_lock::AdvisoryLock;
use crate::cli::commands::archive::transfer::{
    BATCH, FetchPlan, Polled, StagedTransfer, Transfer, TransferContext,
};

pub(super) type Attempt = (Backlog, FetchPlan);
pub(super) type Outcome = (Backlog, Result<(), Setback>);

/// The most threads of a wave.
#[derive(Clone, Copy)]
pub(super) struct WaveThreads {
    pub(super) readers: usize,
    /// With 0, each reader commits its own partitions.
    pub(super) committers: usize,
}

/// `streams` has one stream for each of the `plans` whose range is not empty.
pub(super) fn run_wave(
    context: &TransferContext<'_>,
    connector: &RangeConnector<'_>,
    plans: Vec<Attempt>,
    streams: &mut [MessageStream],
    threads: WaveThreads,
) -> Vec<Outcome> {
    let partitions = plans.len();
    let mut unused = streams.iter_mut();
    let tasks = plans.into_iter().map(|(backlog, plan)| WaveTask {
        stream: (!plan.range.is_empty()).then(|| unused.next()).flatten(),
        backlog,
        plan,
        silent_since: None,
    });
    let tasks = &Mutex::new(VecDeque::from_iter(tasks));
    let outcomes = &Mutex::new(Vec::new());
    let next = || {
        let mut tasks = tasks.lock();
        let count = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
        tasks.pop_front().map(|it| (it, BATCH.wait / count))
    };
    let commit = |staged: StagedTransfer<'_>| {
        let outcome = staged.commit();
        outcomes.lock().push(outcome);
    };
    let (to_committers, staged) = bounded(0);
    let read = move || {
        while let Some((mut task, wait)) = next() {
            match task.begin(context, wait) {
                Ok(None) => tasks.lock().push_back(task),
                Ok(Some((first, lock))) => {
                    let staged = task.stage(context, connector, lock, first);
                    // This fails if there is no committer.
                    if let Err(SendError(staged)) = to_committers.send(staged) {
                        commit(staged);
                    }
                }
                Err(setback) => {
                    consume_last_batch(task.stream);
                    outcomes.lock().push((task.backlog, Err(setback)));
                }
            }
        }
    };
    // The other threads do the work of one that cannot start. The committers end when the last reader is dropped.
    thread::scope(move |scope| {
        for (number, staged) in
            iter::repeat_n(staged, threads.committers.min(partitions)).enumerate()
        {
            let thread = thread::Builder::new().name(format!("commit-{number}"));
            let _ = thread.spawn_scoped(scope, move || staged.into_iter().for_each(commit));
        }
        for number in 1..threads.readers.min(partitions) {
            let thread = thread::Builder::new().name(format!("archive-{number}"));
            let _ = thread.spawn_scoped(scope, read.clone());
        }
        read();
    });
    mem::take(&mut *outcomes.lock())
}

struct WaveTask<'a> {
    backlog: Backlog,
    plan: FetchPlan,
    stream: Option<&'a mut MessageStream>,
    silent_since: Option<Instant>,
}

impl WaveTask<'_> {
    /// Returns the first new messages, and the lock. `None` if the partition has had no new message within `wait`.
    fn begin(
        &mut self,
        context: &TransferContext<'_>,
        wait: Duration,
    ) -> Result<Option<(Polled, AdvisoryLock)>, Setback> {
        if context.ending.is_due() {
            return Err(Setback::Postponed);
        }
        match self.poll(wait)? {
            Some(first) => Ok(Some((first, self.lock()?))),
            None => self.on_silence().map(|()| None),
        }
    }

    /// Reads the partition, from the results of [`begin`](Self::begin) on.
    fn stage<'c>(
        mut self,
        context: &'c TransferContext<'c>,
        connector: &'c RangeConnector<'c>,
        lock: AdvisoryLock,
        first: Polled,
    ) -> StagedTransfer<'c> {
        let transfer = Transfer::new(context, connector, self.backlog, lock, &self.plan);
        let staged = transfer.stage(self.stream.as_deref_mut(), first, &self.plan);
        consume_last_batch(self.stream);
        staged
    }

    /// Returns `None` without a new message. The last archived one can precede a stall.
    fn poll(&mut self, wait: Duration) -> Result<Option<Polled>, Setback> {
        while let Some(stream) = &mut self.stream {
            match stream.next_batch(BatchLimits { wait, ..BATCH }) {
                Ok(Some(batch)) if batch.is_empty() => return Ok(None),
                Ok(Some(batch)) if batch.iter().all(|it| it.offset() < self.plan.position) => {
                    batch.iter().try_for_each(|it| self.plan.log.check(it))?;
                }
                polled => return Ok(Some(polled)),
            }
        }
        Ok(Some(Ok(None)))
    }

    /// Ends the first attempt of a silent partition early, because further waves are waiting.
    fn on_silence(&mut self) -> Result<(), Setback> {
        match self.silent_since {
            None => {
                self.lock()?
                    .write_progress(self.backlog.chain.count(), self.plan.position);
                self.silent_since = Some(Instant::now());
            }
            Some(since) if self.backlog.silences == 0 && since.elapsed() >= self.plan.grace => {
                return Err(Setback::Silent);
            }
            Some(_) => {}
        }
        Ok(())
    }

    fn lock(&self) -> Result<AdvisoryLock, Setback> {
        let lock = self
            .backlog
            .lock()
            .filter(|_| !self.backlog.chain.is_overtaken());
        lock.ok_or(Setback::OtherWorker)
    }
}

/// Otherwise the shutdown would wait for that batch.
fn consume_last_batch(stream: Option<&mut MessageStream>) {
    if let Some(stream) = stream {
        let _ = stream.next_batch(BatchLimits {
            messages: Some(0),
            wait: Duration::ZERO,
            ..BATCH
        });
    }
}

pub(super) fn ranges(attempts: &[Attempt]) -> Vec<(TopicPartition, Range<i64>)> {
    let range = |(backlog, plan): &Attempt| (backlog.partition().clone(), plan.range.clone());
    attempts.iter().map(range).collect()
}

/// Fails the partitions that `failure` concerns, and leaves the others to the next pass.
pub(super) fn fail_topic(attempts: Vec<Attempt>, failure: &TopicSetback) -> Vec<Outcome> {
    let outcomes = attempts
        .into_iter()
        .map(|(backlog, _)| match &failure.topic {
            Some(topic) if topic != backlog.partition().topic() => {
                (backlog, Err(Setback::Postponed))
            }
            _ => (backlog, Err(failure.setback.clone())),
        });
    outcomes.collect()
}
