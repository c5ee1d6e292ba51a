//! Starts and stops the fetching of each generation.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::Error;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::leaders::{LeaderFinder, SearchedLeaders};
use crate::fetch::scaling::ScalingRules;
use crate::queue::{Offers, PartitionTopicInfo};
use crate::thread::ShutdownableThread;

/// Fetches the partitions of one generation at a time.
pub(crate) trait Fetchers: Send + Sync {
    /// Starts to fetch `infos`. Called by a rebalance, after [`stop`](Self::stop).
    ///
    /// In Kafka 0.8.2: `ConsumerFetcherManager.startConnections`.
    #[doc(alias = "ConsumerFetcherManager.startConnections")]
    fn start(&self, infos: Vec<Arc<PartitionTopicInfo>>) -> Result<(), Error>;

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
    leader_finder: Mutex<Option<ShutdownableThread>>,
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
}

impl Fetchers for FetcherManager {
    fn start(&self, infos: Vec<Arc<PartitionTopicInfo>>) -> Result<(), Error> {
        let topics = infos.iter().map(|info| info.topic_partition().topic());
        let topics: BTreeSet<String> = topics.map(str::to_owned).collect();
        self.context.metadata.keep_only(topics);
        let finder = LeaderFinder::new(
            self.context.clone(),
            self.scaling.clone(),
            Arc::clone(&self.searched),
            infos,
        );
        let failure = &self.context.connector.failure;
        let thread = ShutdownableThread::start_vital("leader-finder", failure, move |stop| {
            finder.run(&stop)
        })?;
        *self.leader_finder.lock() = Some(thread);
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
