//! Starts a job: notes its topics, finds its ends, and decides whether the worker joins its group.

use std::sync::Arc;

use crate::error::Error;
use crate::job::end_finder::EndFinder;
use crate::job::job::Job;
use crate::job::job_client::JobClient;
use crate::job::job_watcher::JobWatcher;
use crate::thread::{ShutdownableThread, StopSignal};
use crate::topics::Sightings;

/// A job before its first assignment, and the bodies of its threads.
pub(crate) struct JobStart {
    pub(crate) job: Arc<Job>,
    watcher: JobWatcher,
    /// `None` if the ends are known.
    finder: Option<EndFinder>,
}

impl JobStart {
    /// Notes the `topics` of the response that has listed the partitions, and then tries to find the ends.
    pub(crate) fn of_logs(
        client: JobClient,
        topics: &Sightings,
        stop: &StopSignal,
    ) -> Result<Self, Error> {
        client.job.omit_denied(topics);
        client.report(topics);
        let mut finder = EndFinder::new(client.clone(), !topics.is_empty());
        finder.attempt(stop)?;
        Ok(Self::new(client, Some(finder).filter(EndFinder::is_needed)))
    }

    /// Notes the topics of a job whose ranges are its ends.
    pub(crate) fn of_ranges(client: JobClient, stop: &StopSignal) -> Result<Self, Error> {
        let mut start = Self::new(client, None);
        start.watcher.watch_topics(stop)?;
        Ok(start)
    }

    /// See [`JobWatcher::skips_join`].
    pub(crate) fn skips_join(&self, stop: &StopSignal) -> bool {
        self.watcher.skips_join(stop)
    }

    /// Starts the threads `job` and `job-ends`.
    pub(crate) fn start_threads(self) -> Result<Vec<ShutdownableThread>, Error> {
        let Self {
            watcher, finder, ..
        } = self;
        let watching = ShutdownableThread::start("job", move |stop| watcher.run(&stop));
        let finding =
            finder.map(|it| ShutdownableThread::start("job-ends", move |stop| it.run(&stop)));
        [watching].into_iter().chain(finding).collect()
    }

    fn new(client: JobClient, finder: Option<EndFinder>) -> Self {
        Self {
            job: Arc::clone(&client.job),
            watcher: JobWatcher::new(client),
            finder,
        }
    }
}
