//! Reports which partitions have got a fetcher, and why the others have no leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{Broker, TopicPartition};
use crate::error::ErrorCode;
use crate::events::Event;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::{ELECTION_TIME, record_cause};
use crate::net::cluster::cluster_view::ClusterView;
use crate::queue::PartitionTopicInfo;

/// Collects the results of one search for leaders, so that each broker or reason gets one event.
#[derive(Default)]
pub(super) struct LeaderEvents {
    added: BTreeMap<Broker, Vec<TopicPartition>>,
    /// The partitions without a leader, by reason.
    missing: BTreeMap<String, Vec<TopicPartition>>,
}

impl LeaderEvents {
    /// Records that the fetcher of `leader` has got the partition.
    pub(super) fn record_added(
        &mut self,
        partition: &TopicPartition,
        leader: &Broker,
        context: &FetchContext,
    ) {
        // After a failure, this leader may fail again, and we would announce it at each retry. So the fetcher sends
        // the event instead, once a request has succeeded.
        if !context.leaderless.has_failed(partition) {
            let partitions = self.added.entry(leader.clone()).or_default();
            partitions.push(partition.clone());
        }
    }

    /// Records why `view` has no leader for the partition, and stores the reason in the partition too.
    pub(super) fn record_no_leader(
        &mut self,
        info: &Arc<PartitionTopicInfo>,
        view: &ClusterView,
        context: &FetchContext,
    ) {
        let (partition, leaderless) = (info.topic_partition(), &context.leaderless);
        let error = view.topic(partition.topic()).and_then(|it| it.error);
        let is_denial = error == Some(ErrorCode::TopicAuthorizationFailed);
        let reason = why_leaderless(context, view, partition);
        record_cause(info, &reason, is_denial);
        // A missing leader is normal during an election, so we report it only if it lasts, and each reason once.
        if leaderless.record_failure(partition, &reason, ELECTION_TIME) {
            let partitions = self.missing.entry(reason).or_default();
            partitions.push(partition.clone());
        }
    }

    pub(super) fn send(self, context: &FetchContext) {
        for (broker, mut partitions) in self.added {
            partitions.sort();
            context.report(Event::FetchingFrom { broker, partitions });
        }
        for (reason, mut partitions) in self.missing {
            partitions.sort();
            context.report(Event::NoLeader { partitions, reason });
        }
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
        (false, Some(code @ ErrorCode::UnknownTopicOrPartition)) => {
            let hint = context.metadata.unknown_topic_hint();
            format!("the brokers report {code} for the topic{hint}")
        }
        (false, Some(code)) => {
            let hint = context.authorization_hint(code, topic_partition.topic());
            format!("the brokers report {code} for the topic{hint}")
        }
        (false, None) => String::from("the brokers do not know the partition"),
        (true, _) => String::from("the brokers report no leader, or one without an address"),
    }
}
