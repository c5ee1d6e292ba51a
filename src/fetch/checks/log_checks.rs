//! Checks that a fetcher reads the right log from the right leader.
//!
//! Suppose that a broker rejects our offset 100, because its log ends at 40. In two cases, `auto.offset.reset` would
//! skip or repeat messages:
//!
//! - The broker is cut off from its cluster, and a new leader has the offsets from 40 on. `check_leaders` detects
//!   that, usually by the *leader epoch*, a number that rises with each election.
//! - The topic was deleted and created again, so all 40 messages are new. `check_topic_ids` detects that by the topic's
//!   id. It also runs without a rejection, as after a change of leader, because a new log can have an offset 100 too.
//!
//! A broker that is cut off still serves its old metadata. So we *confirm* the metadata with a second broker.
//! Only a reader without ZooKeeper, on brokers before Kafka 2.4, resets an out-of-range offset at once.
//! Both checks return the partitions that have failed, which the fetcher hands back to the leader finder.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{TopicId, TopicPartition, topic_names};
use crate::config::GroupCoordination;
use crate::error::{Error, ErrorCode};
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
    let reported = request_ids(&wanted, &topics, lookups);
    // A confirmation costs requests and is rarely needed. So the first partition that needs it requests it for all.
    let mut confirmed_view = None;
    let mut restarted = Vec::new();
    // The closure handles one partition, and its error fails only that one. A failed request fails all.
    let failures = lookups.apply(&wanted, reported, |info, ticket, reported| {
        let id = match reported {
            ReportedId::Id(id) => id,
            ReportedId::Rejected(code) => {
                return Err(context.broker_failure(code, format!("no topic id: {code}")));
            }
            ReportedId::LeftOut => return Err("left out of the response with topic ids".into()),
        };
        if needs_confirmation(info, id) {
            let view = confirmed_view.get_or_insert_with(|| {
                context
                    .metadata
                    .confirm(&topics, Confirmation::Required, lookups.stop)
            });
            require_same_id(info, id, view).map_err(FetchFailure::of_election)?;
        }
        let has_restarted = info.with_state(|state| state.on_topic_id(ticket, id));
        if has_restarted {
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

/// The leader's response for one topic.
#[derive(Clone, Copy)]
enum ReportedId {
    /// `None` if the broker has no id for the topic, or is too old for ids.
    Id(Option<TopicId>),
    Rejected(ErrorCode),
    LeftOut,
}

/// Requests the ids of `topics` from the leader. Returns one result for each partition of `wanted`, in that order.
fn request_ids(
    wanted: &Wanted<LookupTicket>,
    topics: &[String],
    lookups: &Lookups<'_>,
) -> Result<Vec<ReportedId>, Error> {
    let ids = match lookups.leader.topic_ids(topics.to_vec()) {
        Err(Error::UnsupportedVersion { .. }) => {
            return Ok(vec![ReportedId::Id(None); wanted.len()]);
        }
        response => response?,
    };
    let id_of = |info: &PartitionTopicInfo| match ids.get(info.topic_partition().topic()) {
        Some(Ok(id)) => ReportedId::Id(*id),
        Some(Err(code)) => ReportedId::Rejected(*code),
        None => ReportedId::LeftOut,
    };
    Ok(wanted.iter().map(|(info, _)| id_of(info)).collect())
}

/// Whether the leader's `id` would restart the partition, and must be confirmed first.
///
/// A leader that is cut off from its cluster still reports the id of a deleted topic. Only a partition with a leader
/// epoch is confirmed. That is the normal case, because metadata has epochs from Kafka 2.4 on, and ids from 2.8 on.
fn needs_confirmation(info: &Arc<PartitionTopicInfo>, id: Option<TopicId>) -> bool {
    let (our_id, epoch) = info.with_state(|it| (it.identity.id(), it.leaders.epoch()));
    epoch.is_some() && TopicStamp::differ(our_id, id)
}

/// Fails unless the `confirmed` metadata has the same topic `id` as the leader.
fn require_same_id(
    info: &PartitionTopicInfo,
    id: Option<TopicId>,
    confirmed: &Result<Arc<ClusterView>, Error>,
) -> Result<(), String> {
    let view = confirmed.as_ref().map_err(Error::chain)?;
    let confirmed_id = TopicStamp::from(view.topic_id(info.topic_partition().topic()));
    if confirmed_id.compare(id.into()) != Incarnation::Same {
        return Err("the leader has an outdated topic id".into());
    }
    Ok(())
}

/// Confirms the leaders with a second broker. Returns the partitions that their fetcher's broker may have lost.
pub(super) fn check_leaders(wanted: &Wanted<LookupTicket>, lookups: &Lookups<'_>) -> Failures {
    let context = lookups.context;
    let infos: Vec<_> = wanted
        .iter()
        .map(|(info, _)| info)
        .filter(|it| is_confirmable(it, context))
        .collect();
    if infos.is_empty() {
        return Failures::new();
    }
    let topics = topics_of(infos.iter().copied());
    // The short log of a former leader harms only a partition that has a position to lose. If none has, we need not
    // fail when no second broker responds.
    let confirmation = if wanted.iter().any(|(_, ticket)| ticket.offset.is_some()) {
        Confirmation::Required
    } else {
        Confirmation::IfReachable
    };
    let view = context
        .metadata
        .confirm(&topics, confirmation, lookups.stop);
    let mut failures = Failures::new();
    for info in infos {
        let reason = match &view {
            Ok(view) if has_moved(info, lookups.broker, view) => {
                String::from("the partition has a newer leader")
            }
            Ok(view) if lacks_leader(info, view) => String::from("the partition has no leader"),
            Ok(_) => continue,
            Err(error) => error.chain(),
        };
        failures.push((Arc::clone(info), FetchFailure::of_election(reason)));
    }
    failures
}

/// Whether `view` has the topic, but neither a leader nor an epoch of the partition.
///
/// The successor of our broker may have died. Our broker's short log must not reset the offset then.
fn lacks_leader(info: &PartitionTopicInfo, view: &ClusterView) -> bool {
    let partition = info.topic_partition();
    view.topic(partition.topic()).is_some()
        && view.leader(partition).is_none()
        && view.leader_epoch(partition).is_none()
}

/// Whether we can distinguish current metadata of the partition from that of a broker that is cut off.
pub(crate) fn is_confirmable(info: &Arc<PartitionTopicInfo>, context: &FetchContext) -> bool {
    if info.with_state(|it| it.leaders.epoch().is_some()) {
        return true;
    }
    // Without epochs, only ZooKeeper helps. It lists no broker that is cut off, so the listed ones know the leader.
    let topic = info.topic_partition().topic();
    context.config().group_coordination() == GroupCoordination::ZooKeeper
        && context.metadata.view().topic(topic).is_some()
}

/// Whether `view` shows another topic id or another election, for a partition that we fetch from `broker`.
pub(crate) fn has_moved(info: &Arc<PartitionTopicInfo>, broker: i32, view: &ClusterView) -> bool {
    let partition = info.topic_partition();
    let (epoch, id) = info.with_state(|it| (it.leaders.epoch(), it.identity.id()));
    if TopicStamp::differ(id, view.topic_id(partition.topic())) {
        return true;
    }
    match (epoch, view.leader_epoch(partition)) {
        (Some(ours), Some(theirs)) => ours != theirs,
        _ => view.leader(partition).is_some_and(|it| it.id != broker),
    }
}

/// Returns the highest leader epoch that each partition has seen. Metadata with a lower one is outdated.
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
