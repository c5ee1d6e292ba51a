//! Starts and stops the leader finder, and passes it the partitions to fetch.

use std::collections::BTreeSet;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;

use crate::error::Error;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::leaders::{LeaderFinder, SearchedLeaders};
use crate::fetch::scaling::ScalingRules;
use crate::queue::{Offers, PartitionTopicInfo};
use crate::thread::ShutdownableThread;

/// Fetches the partitions of a member. Only one thread at a time may update or stop it.
pub(crate) trait Fetchers: Send + Sync {
    /// Fetches `infos` from here on. Those that the last call had too continue without an interruption.
    ///
    /// The others of that call end in the background, so they can still queue messages unless their delivery has stopped.
    ///
    /// In Kafka 0.8.2: `ConsumerFetcherManager.startConnections`.
    #[doc(alias = "ConsumerFetcherManager.startConnections")]
    fn update(&self, infos: Vec<Arc<PartitionTopicInfo>>) -> Result<(), Error>;

    /// Stops all fetching. Afterwards no messages reach a queue.
    fn stop(&self);

    /// Returns where streams offer batches to decompress. By default, no fetcher takes them.
    fn offers(&self) -> Arc<Offers> {
        Offers::new()
    }
}

/// Owns the thread `leader-finder`, which owns the fetcher threads.
pub(crate) struct FetcherManager {
    context: FetchContext,
    scaling: ScalingRules,
    searched: Arc<SearchedLeaders>,
    leader_finder: Mutex<Option<FinderThread>>,
}

/// A running leader finder. Dropping it stops the thread and joins it.
struct FinderThread {
    _thread: ShutdownableThread,
    updates: Sender<Vec<Arc<PartitionTopicInfo>>>,
    /// The update that the thread has not taken yet, if any.
    pending: Receiver<Vec<Arc<PartitionTopicInfo>>>,
}

impl FetcherManager {
    pub(crate) fn new(context: FetchContext) -> Self {
        let leader_finder = Mutex::default();
        Self {
            searched: SearchedLeaders::new(&context),
            context,
            scaling: ScalingRules::default(),
            leader_finder,
        }
    }

    fn start_finder(&self) -> Result<FinderThread, Error> {
        let (updates, received) = bounded(1);
        let finder = LeaderFinder::new(
            self.context.clone(),
            self.scaling.clone(),
            Arc::clone(&self.searched),
            received.clone(),
        );
        let failure = &self.context.connector.failure;
        let thread = ShutdownableThread::start_vital("leader-finder", failure, move |stop| {
            finder.run(&stop)
        })?;
        Ok(FinderThread {
            _thread: thread,
            updates,
            pending: received,
        })
    }
}

impl Fetchers for FetcherManager {
    fn update(&self, infos: Vec<Arc<PartitionTopicInfo>>) -> Result<(), Error> {
        let running = self.leader_finder.lock().take();
        let finder = match running {
            Some(finder) => finder,
            None => self.start_finder()?,
        };
        let topics = infos.iter().map(|info| info.topic_partition().topic());
        let topics: BTreeSet<String> = topics.map(str::to_owned).collect();
        self.context.metadata.keep_only(topics);
        // Only the latest list matters. No other thread sends one, so the channel has room after we have emptied it.
        let _ = finder.pending.try_recv();
        let _ = finder.updates.try_send(infos);
        *self.leader_finder.lock() = Some(finder);
        // The leader finder may be waiting for a failed fetch, or for its next metadata request.
        self.context.leaderless.nudge();
        self.context.metadata.end_backoff();
        Ok(())
    }

    fn stop(&self) {
        let finder = self.leader_finder.lock().take();
        // Joins the leader finder, which stops its fetchers last. So it starts none afterwards (KAFKA-914).
        drop(finder);
        self.context.leaderless.clear();
    }

    fn offers(&self) -> Arc<Offers> {
        Arc::clone(&self.context.offers)
    }
}
