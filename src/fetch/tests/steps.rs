//! Takes the place of a fetcher, one step at a time.

use super::*;
use crate::config::OnBadMessage;
use crate::fetch::request::{FetchRound, Plan};
use crate::fetch::response::ResponseSink;
use crate::net::{Absence, FetchSession};
use crate::partition::{Next, StoppedAt, Ticket, bad_messages};
use crate::protocol::FetchSink;
use crate::queue::{Chunk, PooledBuffer};
use crate::sync;

/// Changes of a partition at its present position.
pub(crate) trait PartitionSteps {
    fn info(&self) -> &Arc<PartitionTopicInfo>;

    fn next_step(&self) -> Next {
        self.info().update(|state| state.next())
    }

    fn fetched(&self) -> Option<i64> {
        self.info().stats().fetched
    }

    fn ticket(&self) -> Ticket {
        let ticket = self.info().update(|state| state.ticket());
        ticket.at(ticket.offset.unwrap())
    }

    fn chunk(&self, set: PooledBuffer) -> Chunk {
        let charge = self.info().queue().reserve(set.len(), &bounded(1).0);
        Chunk::new(Arc::clone(self.info()), self.ticket(), set, charge.unwrap())
    }

    /// Applies the result of `auto.offset.reset`.
    fn reset_to(&self, offset: i64) -> bool {
        self.info().update(|it| it.on_start(it.ticket(), offset))
    }

    fn skip(&self) -> Option<StoppedAt> {
        self.info().update(|state| state.skip())
    }

    /// Stops before a bad message, which the stream has found twice and reported with `event`.
    fn stop_at(&self, at: StoppedAt, event: &Event, now: Instant) {
        self.info().update(|state| {
            while !bad_messages::on_corrupt_entry(state, at, at.offset, state.ticket().epoch) {}
            bad_messages::on_report(state, event, OnBadMessage::Fail, now);
        });
    }
}

impl PartitionSteps for Arc<PartitionTopicInfo> {
    fn info(&self) -> &Arc<PartitionTopicInfo> {
        self
    }
}

/// A fetch request with reserved room.
pub(crate) struct PlannedFetch<'a> {
    round: sync::Mutex<FetchRound>,
    request: FetchRequest,
    context: &'a FetchContext,
}

impl<'a> PlannedFetch<'a> {
    pub(crate) fn new(infos: &[&Arc<PartitionTopicInfo>], context: &'a FetchContext) -> Self {
        let mut round = FetchRound::new(bounded(1).0);
        for info in infos {
            round.insert(Arc::clone(info));
            if let Next::Verify(position) = info.next_step() {
                info.update(|state| state.on_verified(position.ticket));
            }
        }
        let Plan::Fetch { request, .. } = round.plan(context.config(), &mut FetchSession::new())
        else {
            panic!("nothing to fetch");
        };
        let round = sync::Mutex::new(round);
        Self {
            round,
            request,
            context,
        }
    }

    /// Sends the request through `exchange`. Returns the number of failed partitions, or the error.
    pub(crate) fn send(
        self,
        exchange: impl FnOnce(&FetchRequest, &mut dyn FetchSink) -> Result<Absence, Error>,
    ) -> Result<usize, Error> {
        let mut sink = ResponseSink::new(&self.round, self.context);
        let result = exchange(&self.request, &mut sink);
        sink.finish(result.as_ref().ok().copied());
        result.map(|_| self.round.lock().take_failed().len())
    }
}

/// Returns the handles of fetchers in a cluster without brokers.
pub(crate) fn unconnected_context(connector: Context) -> FetchContext {
    let options = ClusterMetadataOptions::of(&connector.config);
    let directory = Arc::new(ScriptedDirectory(Arc::default()));
    FetchContext {
        connector,
        pool: BufferPool::new(1_000_000),
        offers: crate::queue::Offers::new(),
        metadata: Arc::new(ClusterMetadata::new(directory, options)),
        leaderless: LeaderlessPartitions::new(),
        positions_found: bounded(1).0,
    }
}
