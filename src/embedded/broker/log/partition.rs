//! A partition with the logs of all its replicas.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use crate::cluster::TopicId;
use crate::embedded::broker::log::append_rules::AppendRules;
use crate::embedded::broker::log::partition_store::PartitionStore;
use crate::embedded::broker::log::replica_log::ReplicaLog;
use crate::error::ErrorCode;
use crate::protocol::MessageSet;
use crate::sync;

/// A partition: its leader, its replicas and their logs.
///
/// An append copies the messages to all followers that keep up, under the lock of the state. The other followers get
/// them when they restart or replicate again.
#[derive(Clone, Debug)]
pub(crate) struct Partition {
    /// Ids of the brokers, the preferred leader first.
    pub(crate) replicas: Vec<i32>,
    pub(crate) leader: Option<i32>,
    pub(crate) leader_epoch: i32,
    /// Set in the first partition of a topic. A data folder does not store it.
    pub(crate) topic_id: Option<TopicId>,
    term: u64,
    led_since: Instant,
    pub(crate) isr: Vec<i32>,
    /// The log of each replica, by broker id.
    logs: BTreeMap<i32, ReplicaLog>,
    /// The offset after the last message that all replicas in sync have.
    pub(crate) high_watermark: i64,
    pub(crate) store: Option<PartitionStore>,
    /// The offset before which messages are only in tiered storage.
    pub(crate) local_start: i64,
    /// How long a read of tiered storage takes.
    pub(crate) remote_read_time: Duration,
    /// Whether this is the copy of an isolated broker, whose high watermark never rises.
    is_isolated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appended {
    /// Offset of the first message; `None` for an empty set.
    pub(crate) base_offset: Option<i64>,
    /// The offset after the last message.
    pub(crate) log_end: i64,
    /// The new timestamp of the messages, in milliseconds since 1970. `None` if they kept their own.
    pub(crate) log_append_time: Option<i64>,
    /// The term of the leader that has stored them.
    pub(crate) term: u64,
}

impl Partition {
    /// Creates a partition in which every replica has a copy of `log`.
    pub(crate) fn with_log(
        replicas: Vec<i32>,
        log: ReplicaLog,
        is_up: impl Fn(i32) -> bool,
    ) -> Self {
        let isr: Vec<i32> = replicas.iter().copied().filter(|id| is_up(*id)).collect();
        Self {
            logs: replicas.iter().map(|id| (*id, log.clone())).collect(),
            replicas,
            leader: isr.first().copied(),
            leader_epoch: 0,
            topic_id: None,
            term: 1,
            led_since: sync::now(),
            isr,
            high_watermark: log.log_end(),
            store: None,
            local_start: 0,
            remote_read_time: Duration::ZERO,
            is_isolated: false,
        }
    }

    /// Detaches a copy from the files and the followers of the partition.
    pub(crate) fn isolate(&mut self) {
        self.store = None;
        self.is_isolated = true;
    }

    /// Writes the log to its files, if there are any. Must be called after every change.
    pub(crate) fn save(&mut self) -> io::Result<()> {
        let broker = self.leader.or_else(|| self.isr.first().copied());
        let log = broker.and_then(|broker| self.logs.get(&broker));
        match self.store.as_mut().zip(log) {
            Some((store, log)) => store.save(log),
            None => Ok(()),
        }
    }

    pub(crate) fn term(&self) -> (u64, Instant) {
        (self.term, self.led_since)
    }

    pub(crate) fn log(&self, broker: i32) -> Option<&ReplicaLog> {
        self.logs.get(&broker)
    }

    /// Returns the log of the leader, or of a replica in sync if there is no leader.
    pub(crate) fn leading_log(&self) -> Option<&ReplicaLog> {
        let broker = self.leader.or_else(|| self.isr.first().copied());
        broker.and_then(|broker| self.logs.get(&broker))
    }

    /// Returns the number of replicas in sync that have all messages before `offset`.
    pub(crate) fn replicas_with(&self, offset: i64) -> usize {
        let in_sync = self.isr.iter().filter_map(|id| self.logs.get(id));
        in_sync.filter(|log| log.log_end() >= offset).count()
    }

    /// Fails if a client expects another leader epoch (KIP-320).
    pub(crate) fn check_epoch(&self, expected: Option<i32>) -> Result<(), ErrorCode> {
        match expected {
            Some(epoch) if epoch < self.leader_epoch => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > self.leader_epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// Returns the log of `broker`, or an error code if it is not the leader.
    pub(crate) fn led_by(&self, broker: i32) -> Result<&ReplicaLog, ErrorCode> {
        let log = self.logs.get(&broker);
        let log = log.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if self.leader == Some(broker) {
            Ok(log)
        } else {
            Err(ErrorCode::NotLeaderOrFollower)
        }
    }

    /// Appends to the logs of the leader, which must be `broker`, and of the followers that keep up.
    pub(crate) fn append(
        &mut self,
        broker: i32,
        set: &MessageSet,
        rules: &AppendRules,
        keeps_up: impl Fn(i32) -> bool,
    ) -> Result<Appended, ErrorCode> {
        let base_offset = self.led_by(broker)?.log_end();
        let mut assigned = rules.assign(set, base_offset)?;
        if assigned.entries.is_empty() {
            return Ok(Appended {
                term: self.term,
                base_offset: None,
                log_end: base_offset,
                log_append_time: None,
            });
        }
        for entry in &mut assigned.entries {
            entry.set_leader_epoch(self.leader_epoch);
        }
        let log = self.logs.get_mut(&broker);
        let log = log.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        log.append(&assigned.entries, assigned.log_end);
        self.replicate(keeps_up);
        self.save().map_err(|error| {
            error!("cannot save a produced set: {error}");
            ErrorCode::UnknownServerError
        })?;
        Ok(Appended {
            term: self.term,
            base_offset: Some(base_offset),
            log_end: assigned.log_end,
            log_append_time: rules.log_append_time,
        })
    }

    /// Copies missing messages to the followers that keep up. Returns `true` if the replicas in sync changed.
    pub(crate) fn replicate(&mut self, keeps_up: impl Fn(i32) -> bool) -> bool {
        // The leader's log leaves the map while the others change. A clone would slow each append as the log grows.
        let Some((leader_id, leader)) = self.leader.and_then(|id| self.logs.remove_entry(&id))
        else {
            return false;
        };
        let mut isr = Vec::new();
        for id in &self.replicas {
            let is_leader = *id == leader_id;
            if !is_leader && keeps_up(*id) {
                let log = self.logs.entry(*id).or_insert_with(|| leader.clone());
                if self.isr.contains(id) {
                    follow(log, &leader);
                } else {
                    // It may have messages that the leader lacks.
                    leader.clone_into(log);
                }
            }
            if is_leader || keeps_up(*id) || self.isr.contains(id) {
                isr.push(*id);
            }
        }
        self.logs.insert(leader_id, leader);
        let has_changed = isr != self.isr;
        if has_changed {
            self.isr = isr;
            self.leader_epoch = self.leader_epoch.saturating_add(1);
        }
        self.raise_high_watermark();
        has_changed
    }

    /// Removes `broker` from the replicas in sync, and elects a new leader if it led. Returns `true` after a change.
    ///
    /// As in Kafka 0.8.2.2 with `unclean.leader.election.enable=false`: the last replica in sync is never removed, and
    /// while it is down the partition has no leader.
    pub(crate) fn remove_from_isr(&mut self, broker: i32, is_up: impl Fn(i32) -> bool) -> bool {
        let was_in_sync = self.isr.contains(&broker);
        if was_in_sync && self.isr.len() > 1 {
            self.isr.retain(|id| *id != broker);
        }
        let has_lost_leader = self.leader == Some(broker);
        if has_lost_leader {
            self.leader = None;
            self.elect(is_up);
        } else if was_in_sync {
            self.leader_epoch = self.leader_epoch.saturating_add(1);
            self.raise_high_watermark();
        }
        was_in_sync || has_lost_leader
    }

    /// Elects a replica in sync, if there is no leader. Returns `true` after an election.
    pub(crate) fn elect(&mut self, is_up: impl Fn(i32) -> bool) -> bool {
        if self.leader.is_some() {
            return false;
        }
        // No replica was running when the partition was created. All have the same log, so any of them can lead.
        if self.isr.is_empty() {
            return self.elect_uncleanly(is_up);
        }
        self.leader_epoch = self.leader_epoch.saturating_add(1);
        let mut candidates = self.replicas.iter().copied();
        let elected = candidates.find(|id| self.isr.contains(id) && is_up(*id));
        if let Some(leader) = elected {
            self.set_leader(leader);
        }
        elected.is_some()
    }

    /// Elects any replica, if there is no leader. Returns `true` after an election.
    ///
    /// As in Kafka 0.8.2.2 with `unclean.leader.election.enable=true`: messages that the new leader lacks are lost.
    pub(crate) fn elect_uncleanly(&mut self, is_up: impl Fn(i32) -> bool) -> bool {
        if self.leader.is_some() {
            return false;
        }
        let elected = self.replicas.iter().copied().find(|id| is_up(*id));
        if let Some(leader) = elected {
            self.leader_epoch = self.leader_epoch.saturating_add(1);
            self.isr = vec![leader];
            self.set_leader(leader);
        }
        elected.is_some()
    }

    /// Makes `broker` the leader, with a log up to `log_end`. Returns `false` if it has no replica.
    pub(crate) fn force_leader(&mut self, broker: i32, log_end: i64) -> bool {
        if !self.replicas.contains(&broker) {
            return false;
        }
        self.truncate(log_end.max(0));
        self.leader = None;
        self.elect_uncleanly(|id| id == broker)
    }

    /// Makes `broker` the leader. Returns `false` if it is not in sync.
    pub(crate) fn move_leader(&mut self, broker: i32) -> bool {
        if !self.isr.contains(&broker) {
            return false;
        }
        if self.leader != Some(broker) {
            self.leader_epoch = self.leader_epoch.saturating_add(1);
            self.set_leader(broker);
        }
        true
    }

    pub(crate) fn truncate(&mut self, offset: i64) {
        self.lose_end(offset);
        self.leader_epoch = self.leader_epoch.saturating_add(1);
    }

    /// Deletes all messages from `offset` on, and keeps the leader epoch.
    pub(crate) fn lose_end(&mut self, offset: i64) {
        self.logs.values_mut().for_each(|log| log.truncate(offset));
        self.high_watermark = self.high_watermark.min(offset);
        self.local_start = self.local_start.min(offset);
    }

    pub(crate) fn set_log_start(&mut self, offset: i64) {
        let logs = self.logs.values_mut();
        logs.for_each(|log| log.set_log_start(offset));
        self.high_watermark = self.high_watermark.max(offset);
    }

    pub(crate) fn compact(&mut self, offsets: &Range<i64>) {
        if let Some(store) = &mut self.store {
            store.invalidate();
        }
        self.logs.values_mut().for_each(|log| log.compact(offsets));
    }

    pub(crate) fn set_file_times(&mut self, time: SystemTime) {
        let logs = self.logs.values_mut();
        logs.for_each(|log| log.set_file_times(time));
    }

    /// Returns how long a read at `offset` takes. `None` if the offset is not in tiered storage.
    pub(crate) fn remote_read_time(&self, offset: i64) -> Option<Duration> {
        let is_remote = (self.leading_log()?.log_start()..self.local_start).contains(&offset);
        is_remote.then_some(self.remote_read_time)
    }

    /// Deletes old segments of all replicas. See [`ReplicaLog::retain`].
    pub(crate) fn retain(&mut self, min_bytes: Option<usize>, oldest: Option<SystemTime>) {
        let logs = self.logs.values_mut();
        logs.for_each(|log| log.retain(min_bytes, oldest));
        let log_start = self.leading_log().map_or(0, ReplicaLog::log_start);
        self.high_watermark = self.high_watermark.max(log_start);
    }

    /// Damages the leader's copy of a message. Returns `false` if there is no message at `offset`.
    pub(crate) fn corrupt(&mut self, offset: i64) -> bool {
        if let Some(store) = &mut self.store {
            store.invalidate();
        }
        let log = self.leader.and_then(|id| self.logs.get_mut(&id));
        log.is_some_and(|log| log.corrupt(offset))
    }

    fn set_leader(&mut self, broker: i32) {
        self.leader = Some(broker);
        self.term = self.term.saturating_add(1);
        self.led_since = sync::now();
        if let Some(log) = self.logs.get(&broker) {
            let within = self.high_watermark.min(log.log_end());
            self.high_watermark = within.max(log.log_start());
        }
        // As in Kafka, followers truncate to the high watermark, and copy the rest from the new leader.
        for (id, log) in &mut self.logs {
            if *id != broker && self.isr.contains(id) {
                log.truncate(self.high_watermark);
            }
        }
        self.raise_high_watermark();
    }

    fn raise_high_watermark(&mut self) {
        if self.leader.is_none() || self.is_isolated {
            return;
        }
        let in_sync = self.isr.iter().filter_map(|id| self.logs.get(id));
        if let Some(end) = in_sync.map(ReplicaLog::log_end).min() {
            self.high_watermark = self.high_watermark.max(end);
        }
    }
}

/// Copies missing messages from the log of the leader, and truncates `log` to its end.
fn follow(log: &mut ReplicaLog, leader: &ReplicaLog) {
    log.truncate(leader.log_end());
    if log.log_end() < leader.log_start() {
        log.set_log_start(leader.log_start());
    }
    let first_missing = log.log_end();
    let missing = leader.entries_from(first_missing);
    if !missing.is_empty() || first_missing < leader.log_end() {
        log.append(&missing, leader.log_end());
        // Entries that the leader has deleted may have begun or ended transactions.
        log.copy_transactions(leader, first_missing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::broker::log::append_rules::AppendSource;
    use crate::embedded::broker::log::replica_log::{Oversize, StoredEntry};
    use crate::embedded::broker::log::transaction_batch::{
        FIRST_PRODUCER_ID, TransactionMarker, transactional,
    };
    use crate::protocol::{MessageFormat, MessageSetBuilder, NewMessage};

    const RULES: AppendRules = AppendRules {
        max_bytes: 100,
        format: MessageFormat::V0,
        newest_format: MessageFormat::V0,
        has_zstd: false,
        is_before_0_10: true,
        source: AppendSource::Producer,
        log_append_time: None,
    };

    fn set(value: String) -> MessageSet {
        let mut builder = MessageSetBuilder::new();
        builder.message(0, None, Some(value.as_bytes())).unwrap();
        builder.build().unwrap()
    }

    fn partition() -> Partition {
        Partition::with_log(vec![1, 2, 3], ReplicaLog::starting_at(0, 1000), |_| true)
    }

    fn append(partition: &mut Partition, broker: i32, keeping_up: &[i32]) -> Appended {
        let keeps_up = |id| keeping_up.contains(&id);
        partition
            .append(broker, &set(format!("of {broker}")), &RULES, keeps_up)
            .unwrap()
    }

    #[test]
    fn replicated_messages_survive_the_death_of_two_leaders() {
        let mut partition = partition();
        append(&mut partition, 1, &[1, 2, 3]);
        assert!(partition.remove_from_isr(1, |id| id != 1));
        assert_eq!(
            (partition.leader, &partition.isr[..]),
            (Some(2), &[2, 3][..])
        );
        append(&mut partition, 2, &[2, 3]);
        assert!(partition.remove_from_isr(2, |id| id == 3));
        assert_eq!((partition.leader, &partition.isr[..]), (Some(3), &[3][..]));
        assert_eq!(partition.high_watermark, 2);
        assert_eq!(partition.led_by(3).unwrap().log_end(), 2);
        assert_eq!(partition.leader_epoch, 2);
    }

    #[test]
    fn a_slow_follower_holds_back_the_high_watermark() {
        let mut partition = partition();
        append(&mut partition, 1, &[1, 2]);
        assert_eq!(partition.high_watermark, 0);
        assert_eq!(partition.replicas_with(1), 2);
        assert!(!partition.replicate(|_| true), "it stayed in sync");
        assert_eq!(partition.high_watermark, 1);
    }

    #[test]
    fn the_next_leader_reuses_offsets_of_unreplicated_messages() {
        let mut partition = partition();
        append(&mut partition, 1, &[1]);
        partition.remove_from_isr(1, |id| id != 1);
        assert_eq!(partition.led_by(2).unwrap().log_end(), 0);
        append(&mut partition, 2, &[2, 3]);
        append(&mut partition, 2, &[2, 3]);
        assert!(
            partition.replicate(|_| true),
            "the old leader is in sync again"
        );
        assert_eq!(&partition.isr[..], [1, 2, 3]);
        assert_eq!(partition.log(1).unwrap().log_end(), 2);
        let read = |id| {
            let log = partition.log(id).unwrap();
            log.read(0, 1000, None, Oversize::Cut).unwrap().concat()
        };
        assert_eq!(read(1), read(2));
    }

    #[test]
    fn a_slow_follower_gets_the_transactions_of_deleted_entries() {
        let mut messages = transactional(FIRST_PRODUCER_ID);
        messages.add(0, &NewMessage::default()).unwrap();
        let marker = TransactionMarker::Abort.encode(FIRST_PRODUCER_ID, 0);
        let sets = [messages.build().unwrap(), marker.unwrap()];
        for log_start in 0..7 {
            // Three aborted transactions and an open one. The follower 2 stops after the first.
            let mut partition = partition();
            for (offset, set) in (0..7_i64).zip(sets.iter().cycle()) {
                let bytes = [&offset.to_be_bytes()[..], &set.as_bytes()[8..]].concat();
                let entry = StoredEntry {
                    last_offset: offset,
                    bytes: bytes.into(),
                };
                partition
                    .logs
                    .get_mut(&1)
                    .unwrap()
                    .append(&[entry], offset + 1);
                partition.replicate(|id| id != 2 || offset < 2);
            }
            partition.set_log_start(log_start);
            partition.replicate(|_| true);
            let index = partition.log(2).unwrap().transactions();
            let aborted = index.aborted_from(0).into_iter().map(|it| it.first_offset);
            assert_eq!(Vec::from_iter(aborted), [0, 2, 4], "start {log_start}");
            assert_eq!(index.first_unstable(7), Some(6), "start {log_start}");
        }
    }

    #[test]
    fn only_a_replica_in_sync_is_elected() {
        let mut partition = partition();
        partition.remove_from_isr(1, |id| id != 1);
        partition.remove_from_isr(2, |id| id == 3);
        assert!(partition.remove_from_isr(3, |_| false));
        assert_eq!((partition.leader, &partition.isr[..]), (None, &[3][..]));
        assert!(!partition.elect(|id| id == 1), "it is not in sync");
        assert!(partition.elect(|id| id == 3));
        let code = partition.led_by(1).unwrap_err();
        assert_eq!(code, ErrorCode::NotLeaderOrFollower);
        let code = partition.led_by(7).unwrap_err();
        assert_eq!(code, ErrorCode::UnknownTopicOrPartition);
    }

    #[test]
    fn leadership_moves_only_to_a_replica_in_sync() {
        let mut partition = partition();
        append(&mut partition, 1, &[1, 2, 3]);
        partition.remove_from_isr(3, |id| id != 3);
        assert!(!partition.move_leader(3));
        assert!(partition.move_leader(2));
        assert_eq!((partition.leader, partition.high_watermark), (Some(2), 1));
    }

    #[test]
    fn damages_only_the_replica_of_the_leader() {
        let mut partition = partition();
        append(&mut partition, 1, &[1, 2, 3]);
        assert!(partition.corrupt(0));
        assert!(!partition.corrupt(1));
        let read = |id| {
            let log = partition.log(id).unwrap();
            log.read(0, 100, None, Oversize::Cut).unwrap().concat()
        };
        assert_ne!(read(1), read(2));
        assert_eq!(read(2), read(3));
    }
}
