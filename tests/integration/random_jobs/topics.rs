//! The cluster of a round. Records each change in the logs.

use std::ops::Range;
use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster, TransactionId};
use kafka_zk_consumer::protocol::NewMessage;

use crate::kit::old_logs::{OldCluster, Past};
use crate::kit::{Coordinators, GROUP, offset_path, quick_cluster};
use crate::random_jobs::Tick;
use crate::random_jobs::log::{FUTURE, Log, Message, NO_TIME};
use crate::random_jobs::plan::{Change, Place};
use crate::support::{BrokerConnection, LIMIT, wait_for};

/// Messages of a batch. A fetch returns about two batches, so a blocked worker has not fetched the rest of its log.
const BATCH: usize = 8;

const DAY: Duration = Duration::from_hours(24);

pub(super) struct Topics {
    /// `None` if the offsets are in ZooKeeper.
    coordinator: Option<BrokerConnection>,
    cluster: EmbeddedCluster,
    pub(super) logs: Vec<Log>,
    transaction: Option<TransactionId>,
    /// The transaction with offsets of the group.
    holder: Option<TransactionId>,
}

impl Topics {
    pub(super) fn start(has_zookeeper: bool) -> Self {
        let version = if has_zookeeper {
            BrokerVersion::V2_3
        } else {
            BrokerVersion::V4_4
        };
        let builder = quick_cluster().version(version).offsets_topic(1, 1);
        Self::on(builder.start().unwrap(), has_zookeeper)
    }

    /// Each broker of the cluster gets a replica of each partition.
    pub(super) fn on(cluster: EmbeddedCluster, has_zookeeper: bool) -> Self {
        Self {
            coordinator: (!has_zookeeper).then(|| cluster.open()),
            cluster,
            logs: Vec::new(),
            transaction: None,
            holder: None,
        }
    }

    /// Returns the option with which `kzc` finds the cluster.
    pub(super) fn address(&self) -> [String; 2] {
        match self.coordinator {
            Some(_) => [
                "--bootstrap-server".into(),
                self.cluster.servers().join(","),
            ],
            None => ["--zookeeper".into(), self.cluster.connect_string()],
        }
    }

    pub(super) fn apply(&mut self, change: &Change, now: Tick) {
        match change.clone() {
            Change::Create(topic, partitions) => {
                let replicas = self.cluster.bootstrap().len();
                self.cluster
                    .create_topic(topic, partitions, replicas)
                    .unwrap();
                for partition in 0..partitions {
                    let log = Log::new(self.logs.len(), (topic, partition), now);
                    self.logs.push(log);
                }
            }
            Change::Delete(topic) => {
                self.cluster.delete_topic(topic).unwrap();
                for log in self.logs.iter_mut().filter(|it| it.place.0 == topic) {
                    log.deleted.get_or_insert(now);
                }
            }
            Change::AddPartition(topic) => self.add_partition(topic, now),
            Change::Age(place, past) => self.age(place, past, now),
            Change::Write(place, times) => self.write(place, times, None, now),
            Change::WriteInTransaction(place, times) => {
                let begin = || self.cluster.begin_transaction().unwrap();
                self.transaction = Some(self.transaction.unwrap_or_else(begin));
                self.write(place, times, self.transaction, now);
            }
            Change::WriteFutureMessage(place) => self.write(place, FUTURE..FUTURE + 1, None, now),
            Change::CommitTransaction => self.end_transaction(false, now),
            Change::AbortTransaction => self.end_transaction(true, now),
            Change::HoldOffset(place) => {
                let begin = || self.cluster.begin_transaction().unwrap();
                let id = *self.holder.get_or_insert_with(begin);
                let end = existing(&mut self.logs, place).end;
                self.cluster
                    .commit_offset_in_transaction(id, GROUP, place.0, place.1, end)
                    .unwrap();
            }
            Change::AbortHeldOffsets => {
                if let Some(id) = self.holder.take() {
                    self.cluster.abort_transaction(id).unwrap();
                }
            }
            Change::MoveStart(place, percent) => self.move_start(place, percent, now),
            Change::Compact(place, choice) => self.compact(place, choice, now),
            Change::Truncate(place, choice) => self.truncate(place, choice, now),
            Change::MoveLeader((topic, partition), broker) => {
                self.cluster.move_leader(topic, partition, broker).unwrap();
            }
            Change::PassDays(days) => self.cluster.age_offsets(DAY * days).unwrap(),
        }
    }

    /// Reads the offsets of the group. Returns whether one has changed.
    pub(super) fn observe(&mut self, now: Tick) -> bool {
        let mut has_changed = false;
        for log in self.logs.iter_mut().filter(|it| it.deleted.is_none()) {
            let offset = match &mut self.coordinator {
                Some(connection) => offset_on_broker(&self.cluster, connection, log.place),
                None => offset_in_zookeeper(&self.cluster, log.place),
            };
            if offset != log.commit_at(now) {
                log.commits.push((now, offset));
                has_changed = true;
            }
        }
        has_changed
    }

    fn age(&mut self, place: Place, past: Past, now: Tick) {
        let (log, partition) = (
            existing(&mut self.logs, place),
            TopicPartition::new(place.0, place.1),
        );
        let old = self.cluster.fill(&partition, past, |it| log.value(it));
        log.starts.push((now, old.start));
        log.end = old.end;
        log.has_blind_file = matches!(past, Past::Compacted | Past::Upgraded);
        for (offset, time) in old.messages {
            log.messages.push(Message {
                offset,
                value: log.value(offset),
                time: time.unwrap_or(NO_TIME),
                written: now,
                decided: Some(now),
                is_aborted: false,
                is_compacted: false,
            });
        }
    }

    fn write(&mut self, place: Place, times: Range<i64>, id: Option<TransactionId>, now: Tick) {
        let log = existing(&mut self.logs, place);
        for times in Vec::from_iter(times).chunks(BATCH) {
            let values = Vec::from_iter((log.end..).take(BATCH).map(|it| log.value(it)));
            let batch = values.iter().zip(times).map(|(value, time)| NewMessage {
                value: Some(value.as_bytes()),
                timestamp: Some(*time),
                ..NewMessage::default()
            });
            let (cluster, (topic, partition)) = (&self.cluster, place);
            let first = match id {
                Some(id) => cluster.produce_in_transaction(id, topic, partition, batch),
                None => cluster.produce_messages(topic, partition, batch),
            };
            assert_eq!(first.unwrap(), log.end);
            for &time in times {
                log.messages.push(Message {
                    offset: log.end,
                    value: log.value(log.end),
                    time,
                    written: now,
                    decided: id.is_none().then_some(now),
                    is_aborted: false,
                    is_compacted: false,
                });
                log.end += 1;
            }
        }
    }

    fn end_transaction(&mut self, aborts: bool, now: Tick) {
        match self.transaction.take() {
            Some(id) if aborts => self.cluster.abort_transaction(id).unwrap(),
            Some(id) => self.cluster.commit_transaction(id).unwrap(),
            None => {}
        }
        for log in self.logs.iter_mut().filter(|it| it.deleted.is_none()) {
            // The marker takes an offset.
            log.end += i64::from(log.first_open_at(now).is_some());
            for message in log.messages.iter_mut().filter(|it| it.decided.is_none()) {
                (message.decided, message.is_aborted) = (Some(now), aborts);
            }
        }
    }

    /// Stops before an open transaction.
    fn move_start(&mut self, place: Place, percent: i64, now: Tick) {
        let log = existing(&mut self.logs, place);
        let end = log.first_open_at(now).map_or(log.end, |it| it.offset);
        let start = log.start_at(now);
        let start = start + (end - start) * percent / 100;
        self.cluster.set_log_start(place.0, place.1, start).unwrap();
        log.starts.push((now, start));
    }

    fn add_partition(&mut self, topic: &'static str, now: Tick) {
        let logs = self.logs.iter();
        let count = logs.filter(|it| it.place.0 == topic && it.deleted.is_none());
        let count = i32::try_from(count.count()).unwrap();
        self.cluster.add_partitions(topic, count + 1).unwrap();
        self.logs
            .push(Log::new(self.logs.len(), (topic, count), now));
    }

    fn compact(&mut self, place: Place, choice: usize, now: Tick) {
        let log = existing(&mut self.logs, place);
        if let Some(offsets) = log.plain_write(choice, now) {
            for message in &mut log.messages {
                message.is_compacted |= offsets.contains(&message.offset);
            }
            self.cluster.compact(place.0, place.1, offsets).unwrap();
        }
    }

    /// Does nothing to a log with an open transaction.
    fn truncate(&mut self, place: Place, choice: usize, now: Tick) {
        let id = self.logs.len();
        let log = existing(&mut self.logs, place);
        if let (Some(offsets), None) = (log.plain_write(choice, now), log.first_open_at(now)) {
            self.cluster
                .truncate(place.0, place.1, offsets.start)
                .unwrap();
            let rest = log.truncate(offsets.start, id, now);
            self.logs.push(rest);
        }
    }
}

fn existing(logs: &mut [Log], place: Place) -> &mut Log {
    logs.iter_mut().rfind(|it| it.place == place).unwrap()
}

fn offset_on_broker(
    cluster: &EmbeddedCluster,
    connection: &mut BrokerConnection,
    (topic, partition): Place,
) -> Option<i64> {
    wait_for(LIMIT, "the offsets of the group", || {
        let offsets = connection.offsets_in_kafka(GROUP, topic, partition + 1);
        // After a timeout, the next read would get the late response.
        let offsets = offsets.inspect_err(|_| *connection = cluster.open());
        offsets.ok()?.pop()
    })
}

fn offset_in_zookeeper(cluster: &EmbeddedCluster, (topic, partition): Place) -> Option<i64> {
    let session = cluster.zookeeper().local_session();
    let (bytes, _) = session.get(&offset_path(GROUP, topic, partition)).ok()?;
    String::from_utf8(bytes).unwrap().parse().ok()
}
