//! Takes the place of a fetcher, one step at a time.

use super::*;
use crate::config::OnBadMessage;
use crate::fetch::fetcher_thread::Fetcher;
use crate::fetch::request::{FetcherPartitions, Plan};
use crate::fetch::response::ResponseHandler;
use crate::net::{Absence, ArrivingResponse, FetchSession};
use crate::partition::{Next, StoppedAt, Ticket, bad_messages};
use crate::protocol::{ArrivingPartition, ArrivingSet, FetchDecoder, FetchRequest, Reader};
use crate::queue::{Chunk, PooledBuffer};
use crate::sync;

/// Changes of a partition at its present position.
pub(crate) trait PartitionSteps {
    fn info(&self) -> &Arc<PartitionTopicInfo>;

    fn next_step(&self) -> Next {
        self.info().with_state(|state| state.next())
    }

    fn fetched(&self) -> Option<i64> {
        self.info().stats().fetched
    }

    fn ticket(&self) -> Ticket {
        let ticket = self.info().with_state(|state| state.ticket());
        ticket.at(ticket.offset.unwrap())
    }

    fn chunk(&self, set: PooledBuffer) -> Chunk {
        let charge = self.info().queue().reserve(set.len(), &bounded(1).0);
        Chunk::new(Arc::clone(self.info()), self.ticket(), set, charge.unwrap())
    }

    /// Applies the result of `auto.offset.reset`.
    fn reset_to(&self, offset: i64) -> bool {
        self.info()
            .with_state(|it| it.on_start(it.ticket(), offset))
    }

    fn skip(&self) -> Option<StoppedAt> {
        self.info().with_state(|state| state.skip())
    }

    /// Stops before a bad message, which the stream has found twice and reported with `event`.
    fn stop_at(&self, at: StoppedAt, event: &Event, now: Instant) {
        self.info().with_state(|state| {
            while !bad_messages::on_corrupt_entry(
                state,
                at,
                at.offset,
                state.ticket().position_version,
            ) {}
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
    partitions: sync::Mutex<FetcherPartitions>,
    request: FetchRequest,
    context: &'a FetchContext,
}

impl<'a> PlannedFetch<'a> {
    pub(crate) fn new(infos: &[&Arc<PartitionTopicInfo>], context: &'a FetchContext) -> Self {
        let mut partitions = FetcherPartitions::new(bounded(1).0);
        for info in infos {
            partitions.insert(Arc::clone(info));
            if let Next::Verify(position) = info.next_step() {
                info.with_state(|state| state.on_verified(position.ticket));
            }
        }
        let Plan::Fetch { request, .. } =
            partitions.plan(context.config(), &mut FetchSession::new())
        else {
            panic!("nothing to fetch");
        };
        let partitions = sync::Mutex::new(partitions);
        Self {
            partitions,
            request,
            context,
        }
    }

    /// Returns the number of failed partitions, or the error.
    pub(crate) fn receive(self, response: &mut dyn ArrivingResponse) -> Result<usize, Error> {
        self.send(|_, handler| Fetcher::receive(response, handler))
    }

    /// As [`receive`](Self::receive), for the response that `exchange` checks.
    pub(crate) fn send(
        self,
        exchange: impl FnOnce(&FetchRequest, &mut ResponseHandler) -> Result<Absence, Error>,
    ) -> Result<usize, Error> {
        let mut handler = ResponseHandler::new(&self.partitions, self.context, None);
        let result = exchange(&self.request, &mut handler);
        handler.finish(&result);
        result.map(|_| self.partitions.lock().take_failed().len())
    }
}

/// A response that needs no connection.
pub(crate) struct ReplayedResponse<'a> {
    body: Reader<'a>,
    decoder: FetchDecoder,
    pub(crate) absence: Absence,
    /// Replaces the usual size of a part.
    pub(crate) part_size: Option<usize>,
    /// Runs after the fetcher has checked a part. Receives whether it has split that off.
    pub(crate) on_part: Box<dyn FnMut(bool) + 'a>,
    /// The bytes of the last part.
    part: Option<usize>,
}

impl<'a> ReplayedResponse<'a> {
    /// Reads the header. A message set may have `most` bytes.
    pub(crate) fn new(version: i16, most: usize, mut body: Reader<'a>) -> Result<Self, Error> {
        let decoder = FetchRequest::default().begin_response(version, most, &mut body);
        Ok(Self {
            decoder: decoder.map_err(|_| Error::Closed)?,
            body,
            absence: Absence::Unexpected,
            part_size: None,
            on_part: Box::new(|_| {}),
            part: None,
        })
    }
}

impl ArrivingResponse for ReplayedResponse<'_> {
    fn next_partition(&mut self) -> Result<Option<ArrivingPartition>, Error> {
        let next = self.decoder.next_partition(&mut self.body);
        next.map_err(|_| Error::Closed)
    }

    fn read_part(&mut self, set: &mut ArrivingSet) -> Result<bool, Error> {
        match self.part {
            Some(size) => (self.on_part)(set.received().len() < size),
            None => set.part_size = set.part_size.map(|usual| self.part_size.unwrap_or(usual)),
        }
        let is_part = self.decoder.read_part(&mut self.body, set, || false);
        let is_part = is_part.map_err(|_| Error::Closed)?;
        self.part = is_part.then(|| set.received().len());
        Ok(is_part)
    }

    fn absence(&self) -> Absence {
        self.absence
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
        quiet_leaders: Arc::default(),
    }
}
