//! Checks that a fetcher reads the right log from the right leader.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{TopicId, TopicPartition, topic_names};
use crate::config::GroupCoordination;
use crate::error::Error;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::{ELECTION_TIME, Failures, FetchFailure};
use crate::fetch::leader_connection::LeaderConnection;
use crate::net::Confirmation;
use crate::net::cluster::cluster_view::ClusterView;
use crate::partition::LookupTicket;
use crate::queue::PartitionTopicInfo;
use crate::thread::StopSignal;
use crate::topics::{Incarnation, TopicStamp};

type Positions = [(Arc<PartitionTopicInfo>, LookupTicket)];

/// Requests the ids of the topics from their leader. Restarts the partitions of topics that were created again.
pub(super) fn check_topic_ids(
    wanted: &Positions,
    leader: &dyn LeaderConnection,
    context: &FetchContext,
    stop: &StopSignal,
) -> Failures {
    let has_id =
        |(info, _): &&(Arc<PartitionTopicInfo>, _)| info.update(|it| it.identity.id().is_some());
    let wanted: Vec<_> = wanted.iter().filter(has_id).collect();
    if wanted.is_empty() {
        return Failures::new();
    }
    let ids = leader.topic_ids(topics_of(wanted.iter().map(|(info, _)| info)));
    let (mut failures, mut restarted) = (Failures::new(), Vec::new());
    let confirmed = OnceCell::new();
    let confirm = || {
        let topics = topics_of(wanted.iter().map(|(info, _)| info));
        context
            .metadata
            .confirm(&topics, Confirmation::Required, stop)
    };
    for (info, ticket) in &wanted {
        let id: Result<Option<TopicId>, FetchFailure> = match &ids {
            Ok(ids) => match ids.get(info.topic_partition().topic()) {
                Some(id) => {
                    id.map_err(|code| context.refusal(code, format!("no topic id: {code}")))
                }
                None => Err("left out of the response with topic ids".into()),
            },
            Err(Error::UnsupportedVersion { .. }) => Ok(None),
            Err(error) => {
                context.metadata.request_refresh();
                Err(error.chain().into())
            }
        };
        let id = id.and_then(|id| confirmed_id(info, id, || confirmed.get_or_init(confirm)));
        match id.map(|id| info.update(|state| state.on_topic_id(*ticket, id))) {
            Ok(true) => restarted.push(info),
            Ok(false) => {}
            Err(failure) => failures.push((Arc::clone(info), failure)),
        }
    }
    if !restarted.is_empty() {
        context.metadata.request_refresh();
        context.on_jumps(restarted);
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
    let (ours, epoch) = info.update(|it| (it.identity.id(), it.leaders.epoch()));
    if epoch.is_none() || !TopicStamp::differ(ours, id) {
        return Ok(id);
    }
    let topic = info.topic_partition().topic();
    let is_same = |other| TopicStamp::from(other).compare(id.into()) == Incarnation::Same;
    let mut failure = FetchFailure::from(match confirmed() {
        Ok(view) if is_same(view.topic(topic).and_then(|it| it.id)) => return Ok(id),
        Ok(_) => String::from("the leader has an outdated topic id"),
        Err(error) => error.chain(),
    });
    failure.report_delay = ELECTION_TIME;
    Err(failure)
}

/// Confirms the leaders with a second broker. Returns the partitions that their fetcher's broker may have lost.
///
/// A leader that is cut off from its cluster has a short log, in which valid offsets are out of range.
pub(super) fn check_leaders(
    wanted: &Positions,
    broker: i32,
    context: &FetchContext,
    stop: &StopSignal,
) -> Failures {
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
    let view = context.metadata.confirm(&topics, confirmation, stop);
    let failure = |info: &Arc<PartitionTopicInfo>| {
        let mut failure = FetchFailure::from(match &view {
            Ok(view) if !has_moved(info, broker, view) => return None,
            Ok(_) => String::from("the partition has a newer leader"),
            Err(error) => error.chain(),
        });
        failure.report_delay = ELECTION_TIME;
        Some((Arc::clone(info), failure))
    };
    infos.into_iter().filter_map(failure).collect()
}

/// Whether newer metadata is recognisable: by its leader epoch, or because ZooKeeper lists no broker that is cut off.
pub(crate) fn is_confirmable(info: &Arc<PartitionTopicInfo>, context: &FetchContext) -> bool {
    let topic = info.topic_partition().topic();
    info.update(|it| it.leaders.epoch().is_some())
        || context.config().group_coordination() == GroupCoordination::ZooKeeper
            && context.metadata.view().topic(topic).is_some()
}

/// Whether `view` has another leader or topic than the partition is fetched from, at `broker`.
pub(crate) fn has_moved(info: &Arc<PartitionTopicInfo>, broker: i32, view: &ClusterView) -> bool {
    let of = info.topic_partition();
    let (epoch, id) = info.update(|it| (it.leaders.epoch(), it.identity.id()));
    TopicStamp::differ(id, view.topic(of.topic()).and_then(|it| it.id))
        || match epoch.zip(view.leader_epoch(of)) {
            Some((ours, theirs)) => ours != theirs,
            None => view.leader(of).is_some_and(|it| it.id != broker),
        }
}

/// Returns the leader epochs that the metadata must have reached.
pub(crate) fn known_epochs(infos: &[Arc<PartitionTopicInfo>]) -> BTreeMap<TopicPartition, i32> {
    let known = |info: &Arc<PartitionTopicInfo>| {
        let epoch = info.update(|it| it.leaders.highest_epoch())?;
        Some((info.topic_partition().clone(), epoch))
    };
    infos.iter().filter_map(known).collect()
}

pub(crate) fn topics_of<'a>(
    infos: impl Iterator<Item = &'a Arc<PartitionTopicInfo>>,
) -> Vec<String> {
    topic_names(infos.map(|it| it.topic_partition()))
}
