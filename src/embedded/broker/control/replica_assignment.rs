//! The assignment of replicas to brokers.

use std::collections::BTreeSet;

use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::partition_store::PartitionStore;
use crate::embedded::broker::log::replica_log::ReplicaLog;
use crate::error::Error;

/// Assigns the replicas of the partitions from `first` up to `partitions` to the registered brokers in turn.
pub(crate) fn spread(
    state: &ClusterState,
    partitions: i32,
    replicas: usize,
    first: usize,
) -> Result<Vec<Vec<i32>>, Error> {
    let refused = |name, reason| Err(Error::invalid_argument(name, reason));
    let brokers: Vec<i32> = state.registered().iter().map(|broker| broker.id).collect();
    if partitions < 1 {
        return refused("partitions", format!("{partitions} is less than 1"));
    }
    if replicas < 1 || replicas > brokers.len() {
        let max = brokers.len();
        return refused("replicas", format!("{replicas} is not within 1 to {max}"));
    }
    let partitions = usize::try_from(partitions).unwrap_or(0);
    let replicas_of = |number| {
        let ids = brokers.iter().copied().cycle();
        ids.skip(number).take(replicas).collect()
    };
    Ok((first..partitions)
        .map(|n| replicas_of(n % brokers.len()))
        .collect())
}

/// Assigns the replicas of the offsets topic, with at most one on each registered broker.
pub(crate) fn offsets_topic(state: &ClusterState) -> Result<Vec<Vec<i32>>, Error> {
    let settings = &state.settings;
    let replicas = settings
        .offsets_topic_replicas
        .min(state.registered().len());
    spread(state, settings.offsets_topic_partitions, replicas, 0)
}

/// Returns the assignment, unless it has unknown brokers, or a broker twice in a partition.
pub(crate) fn checked(
    state: &ClusterState,
    assignment: &[Vec<i32>],
) -> Result<Vec<Vec<i32>>, Error> {
    let is_good = |ids: &Vec<i32>| {
        let known = ids.iter().filter(|id| state.brokers.contains_key(id));
        let distinct: BTreeSet<&i32> = known.collect();
        !ids.is_empty() && distinct.len() == ids.len()
    };
    if !assignment.is_empty() && assignment.iter().all(is_good) {
        Ok(assignment.to_vec())
    } else {
        let reason = format!("{assignment:?} names unknown brokers, or one twice in a partition");
        Err(Error::invalid_argument("replicas", reason))
    }
}

/// Creates empty partitions, numbered from `first` on.
pub(crate) fn new_partitions(
    state: &ClusterState,
    topic: &str,
    first: usize,
    assignment: Vec<Vec<i32>>,
) -> Result<Vec<Partition>, Error> {
    let settings = &state.settings;
    let numbered = (first..).zip(assignment);
    let partitions = numbered.map(|(number, replicas)| {
        let log = ReplicaLog::starting_at(0, state.segment_bytes(topic));
        let mut partition = Partition::with_log(replicas, log, |id| state.is_running(id));
        if let Some(folder) = &settings.log_dir {
            let folder = folder.join(topic).join(number.to_string());
            let store = PartitionStore::create(&folder);
            let failed = |source| Error::DataFolder {
                path: folder.clone(),
                source,
            };
            partition.store = Some(store.map_err(failed)?);
            partition.save().map_err(failed)?;
        }
        Ok(partition)
    });
    partitions.collect()
}
