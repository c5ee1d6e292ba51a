//! Finds the leaders of partitions, and assigns the partitions to fetchers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use crate::cluster::{Broker, TopicPartition};
use crate::error::Error;
use crate::events::{Event, ReportedReasons};
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetcher_manager::FetcherManager;
use crate::fetch::leaderless_partitions::ELECTION_TIME;
use crate::fetch::partition_topic_info::{PartitionTopicInfo, REPORT_INTERVAL};
use crate::fetch::silent_brokers::{CHECK_INTERVAL, SilentBrokers};
use crate::net::ClusterView;
use crate::thread::StopSignal;

/// The body of the `leader-finder` thread.
pub(super) struct LeaderFinder {
    manager: Arc<FetcherManager>,
    context: FetchContext,
    /// All partitions of the generation.
    infos: Vec<Arc<PartitionTopicInfo>>,
}

impl LeaderFinder {
    pub(super) fn new(
        manager: Arc<FetcherManager>,
        context: FetchContext,
        infos: Vec<Arc<PartitionTopicInfo>>,
    ) -> Self {
        Self {
            manager,
            context,
            infos,
        }
    }

    /// Looks up the leaders of waiting partitions once per `refresh.leader.backoff.ms`.
    ///
    /// Also checks for silent brokers, and repeats reports.
    pub(super) fn run(&self, stop: &StopSignal) {
        let mut reported = ReportedReasons::default();
        let mut silent = SilentBrokers::new();
        while !stop.is_stopped() {
            silent.check(&self.manager, &self.context, stop);
            self.repeat_reports();
            if !self.context.leaderless.wait(CHECK_INTERVAL, stop) {
                continue;
            }
            let wanted = self.context.leaderless.snapshot();
            self.context.stats().leader_lookups.increment();
            match self.look_up(&wanted, stop) {
                Ok(()) => reported = ReportedReasons::default(),
                Err(_) if stop.is_stopped() => return,
                Err(error) => {
                    self.context.stats().leader_lookup_failures.increment();
                    let reason = error.chain();
                    if reported.is_new(&reason) {
                        let event = Event::LeaderLookupFailed { reason };
                        self.context.report(event);
                    }
                }
            }
            self.manager.shut_down_idle();
            if !stop.pause(self.context.config().refresh_leader_backoff()) {
                return;
            }
        }
    }

    /// Reports partitions that wait for the application, each once a minute.
    fn repeat_reports(&self) {
        let now = Instant::now();
        let reports = self.infos.iter().flat_map(|info| info.reports().due(now));
        reports.for_each(|event| self.context.report(event));
        let is_due = |sent| now.saturating_duration_since(sent) >= REPORT_INTERVAL;
        let is_unread =
            |info: &&Arc<PartitionTopicInfo>| info.queue().dropped().is_some_and(is_due);
        let unread: Vec<_> = self.infos.iter().filter(is_unread).collect();
        if !unread.is_empty() {
            unread.iter().for_each(|info| info.queue().set_dropped(now));
            let partitions = unread.iter().map(|info| info.topic_partition().clone());
            let partitions = partitions.collect();
            self.context.report(Event::StreamDropped { partitions });
        }
    }

    /// Looks up the leaders once. A partition that fails waits for the next round, without delaying the others.
    fn look_up(&self, wanted: &[Arc<PartitionTopicInfo>], stop: &StopSignal) -> Result<(), Error> {
        let partitions: Vec<TopicPartition> = wanted
            .iter()
            .map(|info| info.topic_partition().clone())
            .collect();
        let view = self.context.metadata.view_of(&partitions, stop)?;
        let mut placed: BTreeMap<Broker, Vec<TopicPartition>> = BTreeMap::new();
        let mut leaderless: BTreeMap<String, Vec<TopicPartition>> = BTreeMap::new();
        let mut outcome = Ok(());
        for info in wanted {
            if stop.is_stopped() {
                return Ok(());
            }
            let topic_partition = info.topic_partition();
            let Some(broker) = view.leader(topic_partition) else {
                let reason = why_leaderless(&self.context, &view, topic_partition);
                let failures = &self.context.leaderless;
                if failures.record_failure(topic_partition, &reason, ELECTION_TIME) {
                    let partitions = leaderless.entry(reason).or_default();
                    partitions.push(topic_partition.clone());
                }
                continue;
            };
            if !self.context.leaderless.remove(info) {
                continue;
            }
            match self
                .manager
                .place(info, broker, view.broker_version(broker.id))
            {
                // The fetcher reports it once a request succeeds.
                Ok(()) if self.context.leaderless.has_failed(topic_partition) => {}
                Ok(()) => placed
                    .entry(broker.clone())
                    .or_default()
                    .push(topic_partition.clone()),
                Err(error) => {
                    self.context.leaderless.add([Arc::clone(info)]);
                    outcome = Err(error);
                }
            }
        }
        for (broker, partitions) in placed {
            self.context
                .report(Event::FetchingFrom { broker, partitions });
        }
        for (reason, partitions) in leaderless {
            self.context.report(Event::NoLeader { partitions, reason });
        }
        outcome
    }
}

/// Describes why a partition has no known leader.
fn why_leaderless(
    context: &FetchContext,
    view: &ClusterView,
    topic_partition: &TopicPartition,
) -> String {
    let Some(topic) = view.topic(topic_partition.topic()) else {
        return String::from("the topic is deleted, or no broker lists it");
    };
    let is_listed = topic.partitions.contains_key(&topic_partition.partition());
    match (is_listed, topic.error) {
        (false, Some(code)) => {
            let hint = context.authorization_hint(code, topic_partition.topic());
            format!("the brokers report {code} for the topic{hint}")
        }
        (false, None) => String::from("the brokers do not know the partition"),
        (true, _) => String::from("the brokers report no leader, or one without an address"),
    }
}
