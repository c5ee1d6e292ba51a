//! The threads that a member runs from the creation of its streams until its shutdown.

use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::error::Error;
use crate::group::{Delivery, Rebalancer};
use crate::job::JobStart;
use crate::offsets::AutoCommit;
use crate::thread::{ShutdownableThread, ThreadFailure};

/// The threads `rebalance`, `auto-commit`, `job` and `job-ends`.
pub(super) struct MemberThreads(Vec<ShutdownableThread>);

/// A rebalancer that has not run, and the way to its thread.
pub(super) struct FirstRebalance {
    rebalancer: Box<dyn Rebalancer>,
    thread: Sender<Box<dyn Rebalancer>>,
    failure: ThreadFailure,
}

impl MemberThreads {
    /// Starts the threads. The thread `rebalance` waits until the first rebalance has succeeded.
    pub(super) fn start(
        delivery: &Delivery,
        rebalancer: Box<dyn Rebalancer>,
        job: Option<JobStart>,
    ) -> Result<(Self, FirstRebalance), Error> {
        let (thread, handed_over) = bounded(1);
        let mut threads = vec![
            start_rebalance(delivery, handed_over)?,
            start_auto_commit(delivery)?,
        ];
        if let Some(job) = job {
            threads.extend(job.start_threads()?);
        }
        let first_rebalance = FirstRebalance {
            rebalancer,
            thread,
            failure: delivery.context.failure.clone(),
        };
        Ok((Self(threads), first_rebalance))
    }

    /// Stops the threads, and waits for their ends.
    pub(super) fn stop(&mut self) {
        // Signal all first, because `rebalance` can wait for a commit of another thread.
        self.0.iter().for_each(ShutdownableThread::signal_stop);
        self.0.iter_mut().for_each(ShutdownableThread::stop);
    }
}

impl FirstRebalance {
    /// Rebalances in the calling thread, and passes the rebalancer to the thread `rebalance`.
    pub(super) fn run(mut self) -> Result<(), Error> {
        // A clone of the connector can outlive the caller, and would keep a member that never rebalances.
        self.failure
            .run_vital("rebalance", || self.rebalancer.first())?;
        // Cannot fail, because the thread waits for it.
        let _ = self.thread.send(self.rebalancer);
        Ok(())
    }
}

fn start_rebalance(
    delivery: &Delivery,
    handed_over: Receiver<Box<dyn Rebalancer>>,
) -> Result<ShutdownableThread, Error> {
    ShutdownableThread::start_vital("rebalance", &delivery.context.failure, move |stop| {
        if let Some(rebalancer) = stop.receive(&handed_over) {
            rebalancer.run();
        }
    })
}

fn start_auto_commit(delivery: &Delivery) -> Result<ShutdownableThread, Error> {
    let context = &delivery.context;
    let interval = context.config.auto_commit_interval();
    let commits = AutoCommit {
        context: context.clone(),
        committer: Arc::clone(&delivery.committer),
        interval: delivery.commits_automatically().then_some(interval),
    };
    ShutdownableThread::start_vital("auto-commit", &context.failure, move |stop| {
        commits.run(&stop)
    })
}
