//! Appends to the logs of the brokers without a connection.

use std::time::Duration;

use crate::cluster::{BrokerAddress, TopicPartition};
use crate::embedded::broker::control::cluster_state::{ClusterState, SharedState};
use crate::embedded::broker::log::append_rules::AppendSource;
use crate::embedded::broker::requests::produce::{append_set, replication};
use crate::error::{Error, ErrorCode};
use crate::protocol::{MessageSet, RequiredAcks};
use crate::thread::Stopper;

/// Longest wait for the replicas of one partition.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(10);

/// Appends the sets that `sets` returns to their leaders, and waits for the replicas.
///
/// Returns the first offset of the last set.
/// The state cannot change between `sets` and the appends. A failed append does not prevent the others.
pub(crate) fn append(
    shared: &SharedState,
    source: AppendSource,
    acks: RequiredAcks,
    sets: impl FnOnce(&mut ClusterState) -> Result<Vec<(TopicPartition, MessageSet)>, Error>,
) -> Result<i64, Error> {
    let appends = shared.change(|state| {
        let appends = sets(state)?.into_iter().map(|(tp, set)| {
            let appended = running_leader(state, &tp).and_then(|leader| {
                Ok((leader, append_set(state, leader, &tp, &set, acks, source)?))
            });
            (tp, appended)
        });
        Ok::<Vec<_>, Error>(appends.collect())
    })?;
    let stop = Stopper::new();
    let mut first_offset = 0;
    for (tp, appended) in appends {
        let replicated = appended.and_then(|(leader, appended)| {
            let check = |state: &_| replication(state, leader, &tp, appended, acks);
            shared.wait_for(REPLICATION_TIMEOUT, &stop.signal(), check)
        });
        first_offset = replicated.map_err(|code| error(shared, tp, code))?;
    }
    Ok(first_offset)
}

fn error(shared: &SharedState, topic_partition: TopicPartition, code: ErrorCode) -> Error {
    let address = shared.read(|state| {
        let leader = state.partition(&topic_partition)?.leader?;
        Some(state.brokers.get(&leader)?.address.clone())
    });
    Error::Partition {
        address: address.unwrap_or_else(|| BrokerAddress::new("embedded", 0)),
        api: "Produce",
        topic_partition,
        code,
    }
}

fn running_leader(state: &ClusterState, tp: &TopicPartition) -> Result<i32, ErrorCode> {
    let leader = state.partition(tp).and_then(|partition| partition.leader);
    let running = leader.filter(|leader| state.is_running(*leader));
    running.ok_or(ErrorCode::LeaderNotAvailable)
}
