//! Compares each member with the assignment that follows from the registrations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use crate::config::{LONG_WAIT, RoundRobinVersion};
use crate::coordination::{
    AssignmentContext, ConsumerThreadId, PartitionAssignor, RangeAssignor, RoundRobinAssignor,
    TopicCount,
};
use crate::monitoring::ConnectorState;
use crate::offsets::OwnedPartitions;
use crate::queue::PartitionTopicInfo;
use crate::tests::handover_checker::history::{History, NAMES, PARTITIONS};
use crate::tests::handover_checker::program::Ledger;
use crate::tests::kit::*;
use crate::zk::tests::in_memory::Server;

/// The time for a few requests, after which a member must have acted.
const SOON: Duration = millis(600);

/// The default of `rebalance.backoff.ms`, and so the wait if a member is not patient.
const USUAL_WAIT: Duration = seconds(2);

/// The registered members at one time.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Registered {
    members: [bool; NAMES.len()],
    has_unmarked: bool,
}

impl Registered {
    pub(super) fn read(server: &Server) -> Self {
        let exists = |name| server.node(&id_path(name)).is_some();
        Self {
            members: NAMES.map(exists),
            has_unmarked: exists("jvm"),
        }
    }

    /// Returns the thread of each partition. `None` if the members cannot agree on an assignment.
    pub(super) fn assignment(
        self,
        history: &History,
    ) -> Option<BTreeMap<TopicPartition, ConsumerThreadId>> {
        if history.is_round_robin && self.has_unmarked {
            return None;
        }
        let subscription =
            |it| TopicCount::fixed([(TOPIC.to_owned(), history.streams(it))]).unwrap();
        let present = (0..NAMES.len()).filter(|it| self.members[*it]);
        let members =
            Vec::from_iter(present.map(|it| (format!("{GROUP}_{}", NAMES[it]), subscription(it))));
        let topics = [(TOPIC.to_owned(), Vec::from_iter(0..PARTITIONS))];
        let input =
            AssignmentContext::new(topics, members.iter().map(|(id, it)| (id.as_str(), it)));
        let assignment = if history.is_round_robin {
            RoundRobinAssignor::new(RoundRobinVersion::V0_8_2).assign(&input)
        } else {
            RangeAssignor.assign(&input)
        };
        Some(assignment.ok()?.owners)
    }
}

/// One running member, and what the checks have seen of it.
pub(super) struct Watched {
    pub(super) connector: ConsumerConnector,
    /// The index of its name, and the number of its start in the history.
    pub(super) index: usize,
    pub(super) start: usize,
    /// The last partitions that it has owned, each with the number of the first registrations that can have stopped it.
    seen: BTreeMap<i32, (Arc<PartitionTopicInfo>, usize)>,
    /// Since when each condition that must not last has held, by its rule and partition.
    since: BTreeMap<(&'static str, i32), Instant>,
}

/// What one check of a member depends on.
pub(super) struct Facts<'a> {
    pub(super) history: &'a History,
    pub(super) cluster: &'a SimulatedCluster,
    /// Each change of the registrations, with its time.
    pub(super) registered: &'a [(Instant, Registered)],
    /// Whether no fault can delay a member.
    pub(super) is_calm: bool,
}

impl Watched {
    pub(super) fn new(connector: ConsumerConnector, index: usize, start: usize) -> Self {
        Self {
            connector,
            index,
            start,
            seen: BTreeMap::new(),
            since: BTreeMap::new(),
        }
    }

    pub(super) fn owned(&self) -> Arc<OwnedPartitions> {
        self.connector.core.delivery.owned()
    }

    /// Returns the first broken rule.
    pub(super) fn check(
        &mut self,
        facts: &Facts<'_>,
        ledger: &parking_lot::Mutex<Ledger>,
    ) -> Result<(), String> {
        let owned = self.owned();
        let delivery = Arc::clone(&self.connector.core.delivery);
        let is_leased = owned
            .session
            .is_some_and(|it| delivery.session.is_leased(it));
        let delivers = owned.infos().any(|it| !it.is_revoking());
        self.forbid("lease", 0, delivers && !is_leased, millis(200))?;
        let is_consuming = matches!(self.connector.state(), ConnectorState::Consuming { .. });
        self.forbid("state", 0, is_consuming && owned.has_leaving(), millis(1))?;

        if facts.history.programs[self.index].has_listener
            || owned.generation == 0
            || !facts.is_calm
        {
            self.seen.clear();
            self.since
                .retain(|(rule, _), _| ["lease", "state"].contains(rule));
            return Ok(());
        }
        for partition in 0..PARTITIONS {
            self.check_stay(partition, &owned, facts)?;
            let is_running = ledger.lock().is_running(partition, self.start);
            self.check_handover(partition, &owned, is_running, facts)?;
        }
        Ok(())
    }

    /// Fails if a partition has stopped, although all assignments since its start have given it to the same stream.
    fn check_stay(
        &mut self,
        partition: i32,
        owned: &OwnedPartitions,
        facts: &Facts<'_>,
    ) -> Result<(), String> {
        if let Some((info, first)) = self.seen.get(&partition)
            && info.is_revoking()
        {
            let assignments = facts.registered[*first..]
                .iter()
                .filter_map(|it| it.1.assignment(facts.history));
            let mut threads =
                Vec::from_iter(assignments.map(|mut it| it.remove(&orders(partition))));
            threads.dedup();
            if threads.len() == 1 {
                return Err(format!(
                    "stay: {} has stopped partition {partition}",
                    NAMES[self.index]
                ));
            }
            self.seen.remove(&partition);
        }
        if let Some(info) = owned
            .info(&orders(partition))
            .filter(|it| !it.is_revoking())
        {
            // The attempt that has started the partition can have read older registrations.
            let is_known = |it: &(Instant, Registered)| {
                it.0 + SOON < now() && it.1.assignment(facts.history).is_some()
            };
            let first = facts.registered.iter().rposition(is_known).unwrap_or(0);
            self.seen
                .entry(partition)
                .or_insert_with(|| (Arc::clone(info), first));
        }
        Ok(())
    }

    /// Checks the rules `release` and `start`.
    fn check_handover(
        &mut self,
        partition: i32,
        owned: &OwnedPartitions,
        is_running: bool,
        facts: &Facts<'_>,
    ) -> Result<(), String> {
        let member = format!("{GROUP}_{}", NAMES[self.index]);
        let present = facts.registered.last().unwrap().1;
        let assignment = present.assignment(facts.history);
        let is_assigned = assignment.as_ref().map(|it| {
            it.get(&orders(partition))
                .is_some_and(|it| it.member() == member)
        });
        let owner = node(facts.cluster, &owner_path(partition));
        let has_node = owner.as_ref().is_some_and(|it| it.starts_with(&member));
        let info = owned.info(&orders(partition));
        let stopped_at = info.and_then(|it| it.stopped_at());
        let delivers = info.is_some() && stopped_at.is_none();

        let wait = if present.has_unmarked {
            USUAL_WAIT
        } else {
            LONG_WAIT
        };
        let may_wait = is_running && stopped_at.is_some_and(|it| now() < it + wait);
        let is_unwanted = !delivers || is_assigned == Some(false);
        self.forbid(
            "release",
            partition,
            has_node && is_unwanted && !may_wait,
            SOON,
        )?;
        let is_free = is_assigned == Some(true) && owner.is_none();
        self.forbid("start", partition, is_free, SOON)
    }

    /// Fails once a condition `holds` at all checks for the time of `limit`.
    fn forbid(
        &mut self,
        rule: &'static str,
        partition: i32,
        holds: bool,
        limit: Duration,
    ) -> Result<(), String> {
        if !holds {
            self.since.remove(&(rule, partition));
        } else if *self.since.entry((rule, partition)).or_insert_with(now) + limit <= now() {
            let (name, state) = (NAMES[self.index], self.connector.state());
            return Err(format!(
                "{rule}: {name} is late with partition {partition}, and is {state}"
            ));
        }
        Ok(())
    }
}
