//! A fetch request that is ready to be sent, and its outcome.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::requested_partitions::{RequestedPartition, RequestedPartitions};
use crate::fetch::response_sink::{PartitionResults, ResponseSink};
use crate::net::Absence;
use crate::protocol::{FetchRequest, FetchSink};

/// A request with reserved room for its response.
#[must_use = "the room stays reserved until the request is sent"]
pub(crate) struct PendingFetch<'a> {
    request: FetchRequest,
    requested: HashSet<*const PartitionTopicInfo>,
    awaited: &'a RequestedPartitions,
    idle_pause: Option<Duration>,
}

/// The result of a request. Its messages are already in the queues.
pub(crate) struct FetchOutcome {
    /// The partitions of the request, by the address of their infos.
    pub(super) requested: HashSet<*const PartitionTopicInfo>,
    pub(super) partitions: PartitionResults,
    pub(super) error: Option<Error>,
    /// The pause after an empty response, which must not start a busy loop.
    pub(super) idle_pause: Duration,
}

impl<'a> PendingFetch<'a> {
    pub(super) fn new(
        request: FetchRequest,
        partitions: Vec<RequestedPartition>,
        awaited: &'a RequestedPartitions,
        idle_pause: Option<Duration>,
    ) -> Self {
        let requested = partitions.iter().map(|it| Arc::as_ptr(&it.info)).collect();
        awaited.set(partitions);
        Self {
            request,
            requested,
            awaited,
            idle_pause,
        }
    }

    /// Sends the request through `exchange`, and queues the messages of the response.
    pub(crate) fn send(
        mut self,
        context: &FetchContext,
        exchange: impl FnOnce(&mut FetchRequest, &mut dyn FetchSink) -> Result<Absence, Error>,
    ) -> FetchOutcome {
        context.stats().fetch_requests.increment();
        let mut sink = ResponseSink::new(self.awaited, context);
        let begin = Instant::now();
        let result = exchange(&mut self.request, &mut sink);
        context.stats().fetch_micros.add_micros(begin.elapsed());
        let unused_wait = self.request.max_wait.saturating_sub(begin.elapsed());
        FetchOutcome {
            requested: self.requested,
            partitions: sink.finish(result.as_ref().ok().copied()),
            error: result.err(),
            idle_pause: self.idle_pause.unwrap_or(unused_wait),
        }
    }
}
