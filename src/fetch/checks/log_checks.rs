//! Checks that a fetcher reads the right log from the right leader.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{TopicId, TopicPartition, topic_names};
use crate::config::GroupCoordination;
use crate::error::Error;
use crate::fetch::checks::lookups::{Lookups, Wanted};
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::{Failures, FetchFailure};
use crate::net::Confirmation;
use crate::net::cluster::cluster_view::ClusterView;
use crate::partition::LookupTicket;
use crate::queue::PartitionTopicInfo;
use crate::topics::{Incarnation, TopicStamp};

/// Requests the ids of the topics from their leader. Restarts the partitions of topics that were created again.
pub(super) fn check_topic_ids(wanted: &Wanted<LookupTicket>, lookups: &Lookups<'_>) -> Failures {
    let mut wanted = wanted.clone();
    wanted.retain(|(info, _)| info.with_state(|it| it.identity.id().is_some()));
    if wanted.is_empty() {
        return Failures::new();
    }
    let context = lookups.context;
    let topics = topics_of(wanted.iter().map(|(info, _)| info));
    let ids = match lookups.leader.topic_ids(topics.clone()) {
        Err(Error::UnsupportedVersion { .. }) => Ok(vec![Some(Ok(None)); wanted.len()]),
        response => response.map(|ids| {
            let topics = wanted
                .iter()
                .map(|(info, _)| info.topic_partition().topic());
            topics.map(|topic| ids.get(topic).copied()).collect()
        }),
    };
    let confirmed = LazyCell::new(|| {
        context
            .metadata
            .confirm(&topics, Confirmation::Required, lookups.stop)
    });
    let mut restarted = Vec::new();
    let failures = lookups.apply(&wanted, ids, |info, ticket, id| {
        let id = id.ok_or("left out of the response with topic ids")?;
        let id = id.map_err(|code| context.broker_failure(code, format!("no topic id: {code}")))?;
        let id = confirmed_id(info, id, || &confirmed)?;
        if info.with_state(|state| state.on_topic_id(ticket, id)) {
            restarted.push(Arc::clone(info));
        }
        Ok(())
    });
    if !restarted.is_empty() {
        context.metadata.request_refresh();
        context.on_jumps(&restarted);
    }
    failures
}

/// Returns the leader's `id`, unless it would restart the partition and the confirmed view has another one.
///
/// A leader that is cut off from its cluster still reports the id of a deleted topic.
fn confirmed_id<'a>(
    info: &Arc<PartitionTopicInfo>,
    id: Option<TopicId>,
    confirmed: impl FnOnce() -> &'a Result<Arc<ClusterView>, Error>,
) -> Result<Option<TopicId>, FetchFailure> {
    let (ours, epoch) = info.with_state(|it| (it.identity.id(), it.leaders.epoch()));
    if epoch.is_none() || !TopicStamp::differ(ours, id) {
        return Ok(id);
    }
    let topic = info.topic_partition().topic();
    let is_same = |other| TopicStamp::from(other).compare(id.into()) == Incarnation::Same;
    match confirmed() {
        Ok(view) if is_same(view.topic_id(topic)) => Ok(id),
        Ok(_) => Err(FetchFailure::of_election(
            "the leader has an outdated topic id",
        )),
        Err(error) => Err(FetchFailure::of_election(error.chain())),
    }
}

/// Confirms the leaders with a second broker. Returns the partitions that their fetcher's broker may have lost.
///
/// A leader that is cut off from its cluster has a short log, in which valid offsets are out of range.
pub(super) fn check_leaders(wanted: &Wanted<LookupTicket>, lookups: &Lookups<'_>) -> Failures {
    let (context, broker) = (lookups.context, lookups.broker);
    let infos: Vec<_> = wanted
        .iter()
        .map(|(info, _)| info)
        .filter(|it| is_confirmable(it, context))
        .collect();
    if infos.is_empty() {
        return Failures::new();
    }
    let topics = topics_of(infos.iter().copied());
    // An early end of the log harms only a partition that has a position.
    let confirmation = if wanted.iter().any(|(_, ticket)| ticket.offset.is_some()) {
        Confirmation::Required
    } else {
        Confirmation::IfReachable
    };
    let view = context
        .metadata
        .confirm(&topics, confirmation, lookups.stop);
    let failure = |info: &Arc<PartitionTopicInfo>| {
        let failure = FetchFailure::of_election(match &view {
            Ok(view) if !has_moved(info, broker, view) => return None,
            Ok(_) => String::from("the partition has a newer leader"),
            Err(error) => error.chain(),
        });
        Some((Arc::clone(info), failure))
    };
    infos.into_iter().filter_map(failure).collect()
}

/// Whether newer metadata is recognisable: by its leader epoch, or because ZooKeeper lists no broker that is cut off.
pub(crate) fn is_confirmable(info: &Arc<PartitionTopicInfo>, context: &FetchContext) -> bool {
    let topic = info.topic_partition().topic();
    info.with_state(|it| it.leaders.epoch().is_some())
        || context.config().group_coordination() == GroupCoordination::ZooKeeper
            && context.metadata.view().topic(topic).is_some()
}

/// Whether `view` has another leader or topic than the partition is fetched from, at `broker`.
pub(crate) fn has_moved(info: &Arc<PartitionTopicInfo>, broker: i32, view: &ClusterView) -> bool {
    let partition = info.topic_partition();
    let (epoch, id) = info.with_state(|it| (it.leaders.epoch(), it.identity.id()));
    TopicStamp::differ(id, view.topic_id(partition.topic()))
        || match epoch.zip(view.leader_epoch(partition)) {
            Some((ours, theirs)) => ours != theirs,
            None => view.leader(partition).is_some_and(|it| it.id != broker),
        }
}

/// Returns the leader epochs that the metadata must have reached.
pub(crate) fn known_epochs(infos: &[Arc<PartitionTopicInfo>]) -> BTreeMap<TopicPartition, i32> {
    let known = |info: &Arc<PartitionTopicInfo>| {
        let epoch = info.with_state(|it| it.leaders.highest_epoch())?;
        Some((info.topic_partition().clone(), epoch))
    };
    infos.iter().filter_map(known).collect()
}

pub(crate) fn topics_of<'a>(
    infos: impl Iterator<Item = &'a Arc<PartitionTopicInfo>>,
) -> Vec<String> {
    topic_names(infos.map(|it| it.topic_partition()))
}
