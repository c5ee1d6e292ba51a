//! Archives the partitions of one connector. Its threads poll the silent ones in turn, so their timers run together.

use std::collections::VecDeque;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::{BatchLimits, MessageStream, TopicPartition};
use parking_lot::Mutex;

use crate::cli::commands::archive::advisory_lock::AdvisoryLock;
use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::setback::Setback;
use crate::cli::commands::archive::source::{RangeConnector, TopicSetback};
use crate::cli::commands::archive::transfer::{
    BATCH, FetchPlan, Polled, Transfer, TransferContext,
};

pub(super) type Attempt = (Backlog, FetchPlan);
pub(super) type Outcome = (Backlog, Result<(), Setback>);

/// `streams` has one stream for each of the `plans` whose range is not empty.
pub(super) fn run_wave(
    context: &TransferContext<'_>,
    connector: &RangeConnector<'_>,
    plans: Vec<Attempt>,
    streams: &mut [MessageStream],
    threads: usize,
) -> Vec<Outcome> {
    let (threads, mut unused) = (threads.min(plans.len()), streams.iter_mut());
    let tasks = plans.into_iter().map(|(backlog, plan)| WaveTask {
        stream: (!plan.range.is_empty()).then(|| unused.next()).flatten(),
        backlog,
        plan,
        silent_since: None,
    });
    let (tasks, outcomes) = (
        Mutex::new(VecDeque::from_iter(tasks)),
        Mutex::new(Vec::new()),
    );
    let next = || {
        let mut tasks = tasks.lock();
        let count = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
        tasks.pop_front().map(|it| (it, BATCH.wait / count))
    };
    let work = || {
        while let Some((mut task, wait)) = next() {
            match task.step(context, connector, wait) {
                Ok(false) => tasks.lock().push_back(task),
                result => {
                    let backlog = task.end();
                    outcomes.lock().push((backlog, result.map(drop)));
                }
            }
        }
    };
    thread::scope(|scope| {
        for number in 1..threads {
            // The other threads do the work of one that cannot start.
            let thread = thread::Builder::new().name(format!("archive-{number}"));
            let _ = thread.spawn_scoped(scope, work);
        }
        work();
    });
    outcomes.into_inner()
}

struct WaveTask<'a> {
    backlog: Backlog,
    plan: FetchPlan,
    stream: Option<&'a mut MessageStream>,
    silent_since: Option<Instant>,
}

impl WaveTask<'_> {
    /// Archives the partition. Returns `false` if it has had no new message within `wait`.
    fn step(
        &mut self,
        context: &TransferContext<'_>,
        connector: &RangeConnector<'_>,
        wait: Duration,
    ) -> Result<bool, Setback> {
        if context.ending.is_due() {
            return Err(Setback::Postponed);
        }
        let Some(first) = self.poll(wait)? else {
            return self.on_silence().map(|()| false);
        };
        let lock = self.lock()?;
        let chain = &mut self.backlog.chain;
        let transfer = Transfer::new(context, connector, chain, lock, &self.plan);
        transfer.run(self.stream.as_deref_mut(), first, &self.plan)?;
        Ok(true)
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

    fn end(self) -> Backlog {
        if let Some(stream) = self.stream {
            // Consumes the last batch, for which the shutdown would wait.
            let _ = stream.next_batch(BatchLimits {
                messages: Some(0),
                wait: Duration::ZERO,
                ..BATCH
            });
        }
        self.backlog
    }
}

pub(super) fn ranges(attempts: &[Attempt]) -> Vec<(TopicPartition, Range<i64>)> {
    let range = |(backlog, plan): &Attempt| (backlog.partition().clone(), plan.range.clone());
    attempts.iter().map(range).collect()
}

/// Fails the partitions that `failure` concerns, and leaves the others to the next round.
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
