//! Reads partitions that the application chooses, without joining the group.

use std::collections::BTreeSet;
use std::sync::Arc;

use crossbeam_channel::{Receiver, select};

use crate::cluster::TopicPartition;
use crate::consumer::connector::MemberThreads;
use crate::consumer::connector_parts::ConnectorParts;
use crate::context::Context;
use crate::coordination::{ConsumerThreadId, check_topic, unknown_topic};
use crate::error::Error;
use crate::group::{ConnectorState, StateCell, ThreadPartition};
use crate::offsets::GroupSession;
use crate::stream::StreamQueues;
use crate::thread::{ShutdownableThread, StopSignal};
use crate::zk::{SessionEvent, ZkEvent};

/// A valid choice of partitions.
pub(crate) struct ChosenPartitions {
    /// Sorted.
    partitions: Vec<TopicPartition>,
    streams: usize,
}

impl ChosenPartitions {
    pub(crate) fn new(
        partitions: impl IntoIterator<Item = TopicPartition>,
        streams: usize,
    ) -> Result<Self, Error> {
        let refused = |reason| Error::InvalidArgument {
            name: "partitions",
            reason,
        };
        let mut chosen = BTreeSet::new();
        for partition in partitions {
            check_topic(partition.topic())?;
            if partition.partition() < 0 {
                return Err(refused(format!(
                    "{partition} has a negative partition number"
                )));
            }
            if let Some(twice) = chosen.replace(partition) {
                return Err(refused(format!("{twice} is listed twice")));
            }
        }
        if chosen.is_empty() {
            return Err(refused(String::from("the list is empty")));
        }
        if streams == 0 {
            return Err(refused(String::from("no streams; request at least one")));
        }
        Ok(Self {
            partitions: chosen.into_iter().collect(),
            streams,
        })
    }

    /// Reads the stored offsets, and starts to fetch.
    pub(crate) fn start(
        &self,
        parts: &ConnectorParts,
        zk_events: Option<Receiver<ZkEvent>>,
    ) -> Result<MemberThreads, Error> {
        let stop = parts.closing.signal();
        self.check_existence(&*parts.session, &stop)
            .map_err(|error| parts.metadata.or_denied(error, &stop))?;
        let queues = StreamQueues::of_all_topics(self.streams, &parts.context.config);
        let delivery = parts.delivery(queues);
        let threads = delivery
            .start(&self.threads(&parts.member_id), None, &BTreeSet::new())
            .and_then(|()| start_threads(parts, zk_events));
        match threads {
            Ok((session_events, auto_commit)) => Ok(MemberThreads {
                delivery,
                session_events,
                auto_commit,
            }),
            Err(error) => {
                delivery.lose();
                parts.state.set(ConnectorState::Created);
                Err(error)
            }
        }
    }

    /// Fails if a partition does not exist, because that is usually a typing error.
    fn check_existence(&self, session: &dyn GroupSession, stop: &StopSignal) -> Result<(), Error> {
        let topics: BTreeSet<&str> = self.partitions.iter().map(|it| it.topic()).collect();
        let topics: Vec<String> = topics.into_iter().map(String::from).collect();
        let existing = session.partitions(&topics, stop)?;
        for partition in &self.partitions {
            let topic = partition.topic();
            let of_topic = existing.partitions.get(topic);
            if of_topic.is_some_and(|numbers| numbers.contains(&partition.partition())) {
                continue;
            }
            if existing.missing.iter().any(|name| name == topic) {
                return Err(unknown_topic(topic, &session.topics(stop)?));
            }
            let unusable = existing.unusable.iter().find(|(name, _)| name == topic);
            let reason = match unusable {
                Some((_, reason)) => format!("the partitions of {topic} cannot be read: {reason}"),
                None => {
                    let last = of_topic.and_then(|numbers| numbers.last());
                    let last = last.map(|last| format!("; the last partition is {last}"));
                    format!("{partition} does not exist{}", last.unwrap_or_default())
                }
            };
            return Err(Error::InvalidArgument {
                name: "partitions",
                reason,
            });
        }
        Ok(())
    }

    /// Assigns the partitions to the streams in turn.
    fn threads(&self, member: &str) -> Vec<ThreadPartition> {
        let in_turn = (0..self.streams).cycle();
        let partitions = self.partitions.iter().cloned().zip(in_turn);
        partitions
            .map(|(partition, number)| (partition, ConsumerThreadId::new(member, number)))
            .collect()
    }
}

fn start_threads(
    parts: &ConnectorParts,
    zk_events: Option<Receiver<ZkEvent>>,
) -> Result<(Option<ShutdownableThread>, Option<ShutdownableThread>), Error> {
    let auto_commit = parts.start_auto_commit()?;
    let owned = parts.committer.owned();
    let consuming = ConnectorState::Consuming {
        generation: owned.generation,
        partitions: owned.partitions.len(),
    };
    // Set this before `session-events` starts, which may set a newer state.
    parts.state.set(consuming.clone());
    let Some(zk_events) = zk_events else {
        return Ok((None, auto_commit));
    };
    let session = SessionEvents {
        context: parts.context.clone(),
        zk_events,
        consuming,
        state: Arc::clone(&parts.state),
    };
    let session_events =
        ShutdownableThread::start("session-events", move |stop| session.run(&stop))?;
    Ok((Some(session_events), auto_commit))
}

/// Reports changes of the ZooKeeper session. The partitions do not depend on it, because they have no owner nodes.
struct SessionEvents {
    context: Context,
    zk_events: Receiver<ZkEvent>,
    consuming: ConnectorState,
    state: Arc<StateCell>,
}

impl SessionEvents {
    /// The body of the thread `session-events`.
    fn run(&self, stop: &StopSignal) {
        loop {
            let event = select! {
                recv(self.zk_events) -> event => event.ok(),
                recv(stop.receiver()) -> _ => None,
            };
            match event {
                Some(ZkEvent::Session(event)) => self.note(&event),
                Some(_) => {}
                None => return,
            }
        }
    }

    fn note(&self, event: &SessionEvent) {
        match event {
            SessionEvent::Disconnected => {
                self.context.stats.zookeeper_disconnects.increment();
                self.state.set(ConnectorState::Disconnected);
            }
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                self.state.set(self.consuming.clone());
            }
            SessionEvent::Expired | SessionEvent::LoginFailed { .. } => {}
        }
        self.context.events.send(event.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(partitions: &[(&str, i32)], streams: usize) -> String {
        let partitions = partitions
            .iter()
            .map(|(topic, partition)| TopicPartition::new(*topic, *partition));
        match ChosenPartitions::new(partitions, streams) {
            Err(error) => error.to_string(),
            Ok(_) => panic!("taken"),
        }
    }

    #[test]
    fn rejects_an_invalid_choice_of_partitions() {
        for (partitions, streams, part) in [
            (&[][..], 1, "the list is empty"),
            (&[("orders", 0)], 0, "no stream"),
            (&[("orders", -1)], 1, "orders/-1"),
            (&[("or/ders", 0)], 1, "`or/ders`"),
            (
                &[("orders", 0), ("orders", 0)],
                1,
                "orders/0 is listed twice",
            ),
        ] {
            let refusal = refusal(partitions, streams);
            assert!(refusal.contains(part), "{refusal}");
        }
    }

    #[test]
    fn assigns_partitions_to_streams_in_turn() {
        let partitions = (0..3).rev().map(|it| TopicPartition::new("orders", it));
        let chosen = ChosenPartitions::new(partitions, 2).unwrap();
        let threads = chosen.threads("m");
        let threads: Vec<String> = threads
            .iter()
            .map(|(partition, thread)| format!("{partition} {thread}"))
            .collect();
        assert_eq!(threads, ["orders/0 m-0", "orders/1 m-1", "orders/2 m-0"]);
    }
}
