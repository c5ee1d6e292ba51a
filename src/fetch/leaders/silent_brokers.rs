//! Finds new leaders for the partitions of brokers that have stopped responding, and reports quotas.
//!
//! A hung broker would otherwise keep its partitions until the socket times out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::Broker;
use crate::events::Event;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::record_cause;
use crate::fetch::fetcher_thread::FetcherThread;
use crate::net::FIRST_BYTE_TIMEOUT;
use crate::queue::PartitionTopicInfo;
use crate::sync;
use crate::thread::StopSignal;

/// How long a broker may send nothing after the response was due.
const TOLERANCE: Duration = Duration::from_secs(3);
const _: () = assert!(FIRST_BYTE_TIMEOUT.as_millis() < TOLERANCE.as_millis());

/// The time between two checks. Each check requests the leaders of a silent broker's partitions.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a silence or a quota must have been over before the next one is reported.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// Watches the fetchers for silent brokers.
///
/// A fetch continues while the partition still has the same leader: the link may be slow, and brokers up to 1.1 delay a
/// response to enforce a quota.
pub(super) struct SilentBrokers {
    next_check: Instant,
    /// When each broker was last found silent.
    last_silent: BTreeMap<i32, Instant>,
    /// When the last throttle time of each broker ends.
    last_throttled: BTreeMap<i32, Instant>,
}

impl SilentBrokers {
    pub(super) fn new() -> Self {
        Self {
            next_check: sync::now() + CHECK_INTERVAL,
            last_silent: BTreeMap::new(),
            last_throttled: BTreeMap::new(),
        }
    }

    /// Passes partitions that have moved from a silent broker to the leader finder.
    pub(super) fn check<'a>(
        &mut self,
        fetchers: impl Iterator<Item = &'a FetcherThread> + Clone,
        context: &FetchContext,
        stop: &StopSignal,
    ) {
        if sync::now() < self.next_check {
            return;
        }
        for (broker, time) in fetchers
            .clone()
            .filter_map(FetcherThread::take_throttle_time)
        {
            self.report_quota(broker, time, context);
        }
        let mut silent: BTreeMap<Broker, Vec<_>> = BTreeMap::new();
        for (broker, infos) in fetchers.filter_map(|it| it.silent_for(TOLERANCE)) {
            silent.entry(broker.clone()).or_default().extend(infos);
        }
        if !silent.is_empty() {
            self.report(&silent, context);
            move_partitions(&silent, context, stop);
        }
        self.next_check = sync::now() + CHECK_INTERVAL;
    }

    fn report_quota(&mut self, broker: &Broker, time: Duration, context: &FetchContext) {
        let last = self.last_throttled.insert(broker.id, sync::now() + time);
        if last.is_none_or(|last| sync::now() - last > REPORT_INTERVAL) {
            let broker = broker.clone();
            context.report(Event::Throttled { broker, time });
        }
    }

    fn report(
        &mut self,
        silent: &BTreeMap<Broker, Vec<Arc<PartitionTopicInfo>>>,
        context: &FetchContext,
    ) {
        let now = sync::now();
        for (broker, infos) in silent {
            let cause = format!("broker {} does not respond", broker.address);
            infos.iter().for_each(|it| record_cause(it, &cause, false));
            let last = self.last_silent.insert(broker.id, now);
            if last.is_none_or(|last| now - last > REPORT_INTERVAL) {
                let partitions = infos.iter().map(|info| info.topic_partition().clone());
                context.report(Event::BrokerSilent {
                    broker: broker.clone(),
                    partitions: partitions.collect(),
                });
            }
        }
    }
}

fn move_partitions(
    silent: &BTreeMap<Broker, Vec<Arc<PartitionTopicInfo>>>,
    context: &FetchContext,
    stop: &StopSignal,
) {
    for broker in silent.keys() {
        context.metadata.put_last(broker.id);
    }
    context.metadata.request_refresh();
    let infos = silent.values().flatten();
    let partitions: Vec<_> = infos.map(|info| info.topic_partition().clone()).collect();
    let view = match context.metadata.view_of(&partitions, stop) {
        Ok(view) => view,
        Err(error) => {
            debug!("leaders of silent brokers: {}", error.chain());
            return;
        }
    };
    for (broker, infos) in silent {
        let moved = infos.iter().filter(|info| {
            let leader = view.leader(info.topic_partition());
            leader.is_some_and(|leader| leader != broker)
        });
        context.leaderless.add(moved.cloned());
    }
}
