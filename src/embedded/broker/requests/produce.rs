//! Responses to produce requests.

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::log::append_rules::AppendSource;
use crate::embedded::broker::log::partition::Appended;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::{
    MessageFormat, MessageSet, OuterEntries, ProducePartition, ProduceRequest, ProduceResponse,
    ProducedPartition, RequiredAcks,
};
use crate::sync::unix_millis;

impl RequestHandler {
    /// Appends the messages of a request, and waits for the replicas that it requires.
    pub(crate) fn produce(
        &self,
        request: &ProduceRequest,
        context: &RequestContext<'_>,
    ) -> ProduceResponse {
        let append = |wanted| self.append(wanted, request.acks, context);
        let appends = Vec::from_iter(request.partitions.iter().map(append));
        let partitions = self
            .shared
            .wait_for(request.timeout, context.stop, |state| {
                let (mut outcomes, mut is_complete) = (Vec::new(), true);
                for (wanted, appended) in request.partitions.iter().zip(&appends) {
                    let tp = &wanted.topic_partition;
                    let replicated =
                        appended.and_then(|it| is_replicated(state, self.id, tp, it, request.acks));
                    let is_late = replicated == Ok(false);
                    is_complete &= !is_late;
                    outcomes.push(ProducedPartition {
                        topic_partition: tp.clone(),
                        error: replicated
                            .err()
                            .or(is_late.then_some(ErrorCode::RequestTimedOut)),
                        base_offset: appended.ok().and_then(|it| it.base_offset),
                        log_append_time: appended.ok().and_then(|it| it.log_append_time),
                    });
                }
                if is_complete {
                    Ok(outcomes)
                } else {
                    Err(outcomes)
                }
            });
        ProduceResponse {
            partitions,
            throttle_time: None,
        }
    }

    fn append(
        &self,
        wanted: &ProducePartition,
        acks: RequiredAcks,
        context: &RequestContext<'_>,
    ) -> Result<Appended, ErrorCode> {
        context.check()?;
        self.authorize(AccessRight::DescribeTopic, wanted.topic_partition.topic())?;
        if matches!(acks, RequiredAcks::Replicas(_)) && !self.behaviour().counts_acks {
            return Err(ErrorCode::InvalidRequiredAcks);
        }
        if wanted.topic_partition.topic() == OFFSETS_TOPIC {
            return Err(ErrorCode::InvalidTopic);
        }
        if context.version >= 3 && !is_one_batch(&wanted.message_set) {
            return Err(ErrorCode::CorruptMessage);
        }
        self.append_set(&wanted.topic_partition, &wanted.message_set, acks)
    }

    /// Appends a message set to any topic, even an internal one. In Kafka 0.9.0: `ReplicaManager.appendMessages`.
    #[doc(alias = "ReplicaManager.appendMessages")]
    pub(super) fn append_set(
        &self,
        tp: &TopicPartition,
        set: &MessageSet,
        acks: RequiredAcks,
    ) -> Result<Appended, ErrorCode> {
        self.shared
            .change(|state| append_set(state, self.id, tp, set, acks, AppendSource::Producer))
    }
}

/// Appends a message set to a partition that `broker` leads.
pub(crate) fn append_set(
    state: &mut ClusterState,
    broker: i32,
    tp: &TopicPartition,
    set: &MessageSet,
    acks: RequiredAcks,
    source: AppendSource,
) -> Result<Appended, ErrorCode> {
    check(state, tp, set, acks)?;
    let rules = state.append_rules(broker, source, unix_millis());
    let appended = state.change_partition(tp, |partition, keeps_up| {
        partition.append(broker, set, &rules, keeps_up)
    });
    appended.unwrap_or(Err(ErrorCode::UnknownTopicOrPartition))
}

/// Checks an append for `wait_for`. The outcome is its first offset or an error, and is final inside `Ok`.
///
/// In Kafka 0.9.0: the wait of `ReplicaManager.appendMessages`.
pub(crate) fn replication(
    state: &ClusterState,
    broker: i32,
    tp: &TopicPartition,
    appended: Appended,
    acks: RequiredAcks,
) -> Result<Result<i64, ErrorCode>, Result<i64, ErrorCode>> {
    match is_replicated(state, broker, tp, appended, acks) {
        Ok(true) => Ok(Ok(appended.base_offset.unwrap_or(appended.log_end))),
        Ok(false) => Err(Err(ErrorCode::RequestTimedOut)),
        Err(code) => Ok(Err(code)),
    }
}

/// Returns whether the replicas that `acks` requires have the appended messages.
fn is_replicated(
    state: &ClusterState,
    broker: i32,
    tp: &TopicPartition,
    Appended { log_end, term, .. }: Appended,
    acks: RequiredAcks,
) -> Result<bool, ErrorCode> {
    if matches!(acks, RequiredAcks::None | RequiredAcks::Leader) {
        return Ok(true);
    }
    let partition = state.known(tp)?;
    // Fails after a change of leader, which can lose the messages.
    partition.led_by(broker)?;
    if partition.term().0 != term {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    Ok(match acks {
        RequiredAcks::Replicas(replicas) => usize::try_from(replicas)
            .is_ok_and(|replicas| partition.replicas_with(log_end) >= replicas),
        _ => partition.high_watermark >= log_end,
    })
}

fn check(
    state: &ClusterState,
    tp: &TopicPartition,
    set: &MessageSet,
    acks: RequiredAcks,
) -> Result<(), ErrorCode> {
    let partition = state.known(tp)?;
    let settings = &state.settings;
    if acks == RequiredAcks::All && partition.isr.len() < settings.min_insync_replicas {
        return Err(ErrorCode::NotEnoughReplicas);
    }
    let fits = set.len() <= state.segment_bytes(tp.topic());
    fits.then_some(()).ok_or(ErrorCode::RecordListTooLarge)
}

/// As in Kafka 0.11: from version 3 on, a request contains one record batch per partition.
fn is_one_batch(set: &MessageSet) -> bool {
    let mut entries = OuterEntries::new(set.as_bytes());
    let first = entries.next();
    first.is_some_and(|entry| entry.magic() == MessageFormat::V2.magic())
        && entries.rest().is_empty()
}
