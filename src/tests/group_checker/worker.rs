//! The application of a member that runs a job.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::group::Delivery;
use crate::job::{Job, JobLogs, JobWatcher, Proof};
use crate::stream::{MessageStream, StreamEnd, StreamQueues};
use crate::sync;
use crate::tests::group_checker::logs::ModelLogs;
use crate::tests::group_checker::rules::number;
use crate::tests::simulation::{now, wait_for};

pub(super) struct Worker {
    logs: ModelLogs,
    delivery: Arc<Delivery>,
    /// The streams that have not ended. The application reads them in turn, and commits in the same thread.
    streams: sync::Mutex<Vec<MessageStream>>,
    has_ended: AtomicBool,
    /// Whether a batch has taken longer than a rebalance waits.
    was_slow: AtomicBool,
}

impl Worker {
    pub(super) fn new(logs: ModelLogs, delivery: Arc<Delivery>) -> Self {
        Self {
            logs,
            delivery,
            streams: sync::Mutex::default(),
            has_ended: AtomicBool::new(false),
            was_slow: AtomicBool::new(false),
        }
    }

    /// Creates the job and tries to find its ends, as a connector does.
    pub(super) fn create_job(&self, queues: StreamQueues) -> JobWatcher {
        let Delivery {
            context,
            committer,
            stop,
            ..
        } = &*self.delivery;
        let proof = if self.commits_automatically() {
            Proof::GroupCommitted
        } else {
            Proof::OwnConsumed
        };
        let partitions = self.logs.partitions(stop).unwrap();
        let job = Arc::new(Job::new(proof, partitions, &queues, &context.config));
        let (logs, committer) = (Box::new(self.logs.clone()), Arc::clone(committer));
        let mut watcher = JobWatcher::new(Arc::clone(&job), logs, committer, context.clone());
        // The thread of the watcher tries again.
        let _ = watcher.find_ends(stop);
        self.delivery.set_streams(queues, Some(job));
        watcher
    }

    pub(super) fn open_streams(&self) {
        let parts = self.delivery.stream_parts(None);
        let streams = self.delivery.queues().streams(&parts);
        *self.streams.lock() = streams.into_values().flatten().collect();
    }

    /// Fetches up to `count` messages of each partition, and reads each stream until it would wait.
    ///
    /// The first batch takes `time`, unless the faults end earlier.
    pub(super) fn read(&self, count: i64, mut time: Duration) {
        let mut streams = self.streams.lock();
        if streams.is_empty() {
            return;
        }
        let ledger = self.logs.ledger.lock();
        let own = ledger.readers.iter();
        let own = own.filter(|it| it.process == self.logs.process);
        let infos = Vec::from_iter(own.map(|it| Arc::clone(&it.info)));
        drop(ledger);
        infos.iter().for_each(|info| self.logs.fetch(info, count));
        streams.retain_mut(|stream| self.read_stream(stream, &mut time));
        if streams.is_empty() {
            self.has_ended.store(true, Ordering::Relaxed);
            if self.commits_automatically() {
                self.logs.ledger.lock().check_success(self.logs.process);
            }
        }
    }

    /// Commits as `commit_offsets` does.
    pub(super) fn commit(&self) {
        let _streams = self.streams.lock();
        let (Some(job), Ok(stop)) = (self.delivery.job(), self.delivery.stop_of_caller()) else {
            return;
        };
        let commit = || self.delivery.committer.commit_owned(2, &stop);
        let outcome = job.commit(None, &stop, &commit);
        let mut ledger = self.logs.ledger.lock();
        ledger.check_commit(self.logs.process, &outcome);
    }

    pub(super) fn commits_automatically(&self) -> bool {
        self.delivery.context.config.auto_commit_enable()
    }

    /// Returns whether the worker has a reason to receive messages again.
    pub(super) fn may_repeat(&self) -> bool {
        self.commits_automatically()
            || self.delivery.context.stats.sessions_lost.get() > 0
            || self.was_slow.load(Ordering::Relaxed)
    }

    /// Returns whether all streams have ended.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Returns `false` at the end of the stream.
    fn read_stream(&self, stream: &mut MessageStream, time: &mut Duration) -> bool {
        let process = self.logs.process;
        loop {
            let batch = stream.next_batch(Duration::ZERO);
            let may_repeat = self.may_repeat();
            let mut ledger = self.logs.ledger.lock();
            match batch {
                Ok(None) => return false,
                Ok(Some(batch)) if batch.is_empty() => return true,
                Ok(Some(batch)) => batch.iter().for_each(|it| {
                    let message = (number(it.topic_partition()), it.offset());
                    ledger.deliver(process, message, may_repeat);
                }),
                Err(error) => ledger.on_error(process, &error, self.delivery.stop.is_stopped()),
            }
            drop(ledger);
            self.work_for(std::mem::take(time));
        }
    }

    fn work_for(&self, time: Duration) {
        let is_slow = time >= self.delivery.context.config.drain_timeout();
        self.was_slow.fetch_or(is_slow, Ordering::Relaxed);
        let is_calm = || self.logs.ledger.lock().job.calm_since.is_some();
        wait_for(Some(now() + time), is_calm);
    }
}
