//! Throttles the requests that produce and fetch messages.

use std::time::Duration;

use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::protocol::{FetchRequest, FetchResponse, MessageSet, ProduceRequest, ProduceResponse};

/// The longest time that a response can contain.
const LONGEST: Duration = Duration::from_millis(i32::MAX.unsigned_abs() as u64);

impl RequestHandler {
    pub(super) fn fetch_within_quota(
        &self,
        request: &FetchRequest,
        context: &RequestContext<'_>,
    ) -> FetchResponse {
        let mut response = self.fetch(request, context);
        let sets = response.partitions.iter().map(|it| &it.message_set);
        response.throttle_time = self
            .throttle(sets, true, context)
            .or(response.throttle_time);
        response
    }

    pub(super) fn produce_within_quota(
        &self,
        request: &ProduceRequest,
        context: &RequestContext<'_>,
    ) -> ProduceResponse {
        let mut response = self.produce(request, context);
        let sets = request.partitions.iter().map(|it| &it.message_set);
        response.throttle_time = self.throttle(sets, request.has_response(), context);
        response
    }

    /// Delays the response or the next request by the time that `sets` take. `None` without a quota.
    fn throttle<'a>(
        &self,
        sets: impl Iterator<Item = &'a MessageSet>,
        has_response: bool,
        context: &RequestContext<'_>,
    ) -> Option<Duration> {
        let rate = self.faults.quota()?;
        let bytes = u64::try_from(sets.map(MessageSet::len).sum::<usize>()).unwrap_or(u64::MAX);
        let time = (Duration::from_secs(bytes) / rate.get()).min(LONGEST);
        if self.behaviour().mutes_over_quota && has_response {
            context.muted.set(time);
        } else {
            context.stop.wait(time);
        }
        Some(time)
    }
}
