//! Passes the responses of a fetcher to the rule of its broker.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::fetch::leaders::LeaderlessPartitions;
use crate::fetch::request::FetcherPartitions;
use crate::fetch::scaling::backlog::BrokerBacklog;
use crate::fetch::scaling::scaling_rule::{ScalingEnd, ScalingRule};
use crate::net::SimpleConsumer;
use crate::protocol::FetchRequest;
use crate::queue::{Chunk, StreamPace};
use crate::sync;

/// The rule of each broker. Clones share them, so that the pause after a failure outlasts a rebalance.
#[derive(Clone, Default)]
pub(crate) struct ScalingRules(Arc<Mutex<BTreeMap<i32, ScalingRule>>>);

/// The access of one fetcher to its rule.
pub(crate) struct LoadMeter {
    pub(super) rules: ScalingRules,
    pub(super) broker: i32,
    pub(super) consumer: Arc<SimpleConsumer>,
    /// Wakes the leader finder.
    pub(super) leaderless: Arc<LeaderlessPartitions>,
    pub(crate) is_further: bool,
    /// The bytes of the current response.
    pub(super) bytes: Cell<usize>,
}

impl ScalingRules {
    /// Calls `change` with the rule of a broker and the time.
    pub(super) fn update<T>(
        &self,
        broker: i32,
        change: impl FnOnce(&mut ScalingRule, Instant) -> T,
    ) -> T {
        let (mut rules, now) = (self.0.lock(), sync::now());
        change(
            rules.entry(broker).or_insert_with(|| ScalingRule::new(now)),
            now,
        )
    }
}

impl LoadMeter {
    /// Whether the fetcher must send no request, because its partitions are about to move.
    pub(crate) fn delays_fetch(&self) -> bool {
        self.rules
            .update(self.broker, |rule, now| rule.delays_fetch(now))
    }

    /// Limits the size of the response. Returns `None` for a near broker, whose responses are not measured.
    pub(crate) fn begin(&self, request: &mut FetchRequest) -> Option<&Self> {
        // The cores are the limit then, and further fetchers would cost speed.
        if self.consumer.is_near() {
            return None;
        }
        self.bytes.set(0);
        let limit = self.rules.update(self.broker, ScalingRule::on_request);
        if let Some(limit) = limit.and_then(|it| i32::try_from(it).ok())
            && request.partitions.len() > 1
            && request.min_bytes < limit / 2
        {
            request.max_bytes = request.max_bytes.min(limit);
        }
        Some(self)
    }

    /// Records a chunk that is not in its queue yet.
    pub(crate) fn on_chunk(&self, chunk: &Chunk) {
        let (queue, bytes) = (chunk.info.queue(), chunk.message_set.len());
        let messages = chunk.next.abs_diff(chunk.ticket.offset);
        let is_awaited = queue.stream_pace() == StreamPace::Waiting;
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        self.rules.update(self.broker, |rule, _| {
            rule.on_chunk(queue.id(), bytes, messages, is_awaited)
        });
    }

    pub(crate) fn on_response(&self, took: Duration, partitions: &sync::Mutex<FetcherPartitions>) {
        let (rules, bytes) = (&self.rules, self.bytes.get());
        if self.consumer.is_throttled() {
            rules.update(self.broker, ScalingRule::on_throttle);
        } else if rules.update(self.broker, |rule, now| rule.on_response(bytes, took, now))
            && !self.consumer.is_near()
        {
            let partitions = partitions.lock().all();
            let backlog = BrokerBacklog::of(&partitions);
            if rules.update(self.broker, |rule, _| rule.on_backlog(backlog)) {
                self.leaderless.nudge();
            }
        }
    }

    /// Makes the leader finder return all partitions of the broker to its first fetcher.
    pub(crate) fn on_lost(&self) {
        self.rules
            .update(self.broker, |rule, now| rule.end(ScalingEnd::Lost, now));
        self.leaderless.nudge();
    }
}
