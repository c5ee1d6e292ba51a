//! Passes the responses of a fetcher to the rule of its broker.
//!
//! The [`ScalingRule`] decides whether a distant broker gets *further* fetchers after its first one. For each fetch,
//! a fetcher calls `begin`, then `on_chunk` for each piece that goes into a queue, and then `on_response`.
//! For example, three chunks of 1 MiB arrive in 300 ms for one waiting stream, and 500 MiB remain in several
//! partitions. The rule then wants more connections, so the meter wakes the leader finder, which starts the fetchers.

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
    /// `false` for the first fetcher of the broker.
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
        let mut rules = self.0.lock();
        let now = sync::now();
        let rule = rules.entry(broker).or_insert_with(|| ScalingRule::new(now));
        change(rule, now)
    }
}

impl LoadMeter {
    /// Whether the fetcher must send no request, because its partitions are about to move.
    pub(crate) fn delays_fetch(&self) -> bool {
        self.rules
            .update(self.broker, |rule, now| rule.delays_fetch(now))
    }

    /// Starts to measure a fetch, and returns the meter for its response. `None` if the broker is near.
    ///
    /// The rule decides only between responses, so this can lower `request.max_bytes` to get an early decision.
    pub(crate) fn begin(&self, request: &mut FetchRequest) -> Option<&Self> {
        // With a short round trip, the CPU is the limit, and further fetchers would cost speed.
        if self.consumer.is_near() {
            return None;
        }
        self.bytes.set(0);
        let limit = self.rules.update(self.broker, ScalingRule::on_request);
        // Several fetchers cannot share one partition, so an early decision would be useless for it.
        let is_divisible = request.partitions.len() > 1;
        // The broker can delay a response that has less than `min_bytes`, so the limit must stay well above that.
        if let Some(limit) = limit.and_then(|it| i32::try_from(it).ok())
            && is_divisible
            && request.min_bytes < limit / 2
        {
            request.max_bytes = request.max_bytes.min(limit);
        }
        Some(self)
    }

    /// Records a chunk that is not in its queue yet.
    pub(crate) fn on_chunk(&self, chunk: &Chunk) {
        let queue = chunk.info.queue();
        let bytes = chunk.message_set.len();
        let messages = chunk.next.abs_diff(chunk.ticket.offset);
        let is_awaited = queue.stream_pace() == StreamPace::Waiting;
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        self.rules.update(self.broker, |rule, _| {
            rule.on_chunk(queue.id(), bytes, messages, is_awaited)
        });
    }

    /// Records the end of a response, and wakes the leader finder if the broker needs further fetchers.
    pub(crate) fn on_response(&self, took: Duration, partitions: &sync::Mutex<FetcherPartitions>) {
        let rules = &self.rules;
        if self.consumer.is_throttled() {
            rules.update(self.broker, ScalingRule::on_throttle);
            return;
        }
        let bytes = self.bytes.get();
        let is_bottleneck =
            rules.update(self.broker, |rule, now| rule.on_response(bytes, took, now));
        // The broker can have proved near since `begin`. Its distance is the shortest round trip of all connections
        // of the pool, and any of them can measure a shorter one during our request.
        if !is_bottleneck || self.consumer.is_near() {
            return;
        }
        let partitions = partitions.lock().all();
        let backlog = BrokerBacklog::of(&partitions);
        let needs_connections = rules.update(self.broker, |rule, _| rule.on_backlog(backlog));
        if needs_connections {
            self.leaderless.nudge();
        }
    }

    /// Records that a further fetcher has failed. The leader finder then returns all partitions to the first one.
    pub(crate) fn on_lost(&self) {
        self.rules
            .update(self.broker, |rule, now| rule.end(ScalingEnd::Lost, now));
        self.leaderless.nudge();
    }
}
