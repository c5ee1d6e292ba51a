//! A member of a group, and one attempt to rebalance.

mod assigning;
mod ending;
mod unclaimed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::config::PartitionAssignmentStrategy;
use crate::context::Context;
use crate::coordination::{
    Assignment, BrokerRegistry, Claim, GroupRegistry, PartitionAssignor, RangeAssignor,
    RoundRobinAssignor, TopicCount, TopicRegistry, epoch_millis,
};
use crate::error::Error;
use crate::events::Event;
use crate::fetch::Successor;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::member::ending::EarlierMembers;
use crate::thread::StopSignal;
use crate::zk::ZkClient;

/// Maximum number of deleted topics to remember. Any number of them can pass a filter over time.
const MAX_MISSING_TOPICS: usize = 10_000;

/// A member of a group, with everything that a rebalance needs.
///
/// Used by the thread that creates the streams, and then by the thread `rebalance`.
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) context: Context,
    pub(crate) topic_count: TopicCount,
    /// Its calls also end at `stop`.
    pub(crate) zk: Arc<ZkClient>,
    pub(crate) brokers: BrokerRegistry,
    pub(crate) topics: TopicRegistry,
    pub(crate) group: GroupRegistry,
    pub(crate) assignor: Box<dyn PartitionAssignor>,
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) stop: StopSignal,
    /// Partitions whose owner nodes this member may hold, including those of failed attempts. The release skips
    /// nodes of other sessions.
    pub(crate) claimed: BTreeSet<TopicPartition>,
    /// The topics of this member at the last assignment, in order. With a filter, the topics that passed it.
    pub(crate) passing: Vec<String>,
    /// The ZooKeeper transactions that created the topics, as of the last assignment.
    pub(crate) created: BTreeMap<String, i64>,
    /// Topics that were deleted since the last assignment, and may exist again. Their stored offsets are invalid.
    pub(crate) renewed: BTreeSet<String>,
    /// Problems that the last assignment found. Each is reported once, not by every rebalance.
    pub(crate) found: Vec<Event>,
    /// `None` before the first attempt, and without `stop.at.end`.
    pub(crate) earlier: Option<EarlierMembers>,
    /// Unread partitions that this member has released and no other one has claimed, with `stop.at.end`.
    pub(crate) unclaimed: BTreeSet<TopicPartition>,
    /// When the streams stop waiting for `unclaimed`. `None` if they do not wait.
    pub(crate) claims_deadline: Option<Instant>,
}

/// The result of a successful attempt to rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rebalanced {
    /// There is a new generation, and fetching has started.
    Changed,
    /// The member keeps its partitions, and fetching has not stopped.
    Unchanged,
    /// No broker is registered. The first one that registers triggers the next attempt (KAFKA-969).
    NoBrokers,
}

impl Member {
    /// Creates a member that is not registered yet. Sends no request.
    pub(crate) fn new(
        id: String,
        topic_count: TopicCount,
        zk: &ZkClient,
        delivery: Arc<Delivery>,
    ) -> Self {
        let (context, stop) = (delivery.context.clone(), delivery.stop.clone());
        let config = &context.config;
        // A rebalance must stop the delivery when the lease ends, so it must not wait for longer.
        let zk = zk.observing(&stop).within_lease();
        Self {
            id,
            topic_count,
            brokers: BrokerRegistry::new(Arc::clone(&zk)),
            topics: TopicRegistry::new(Arc::clone(&zk)),
            group: GroupRegistry::new(Arc::clone(&zk), config.group_id()),
            zk,
            assignor: match config.partition_assignment_strategy() {
                PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
                PartitionAssignmentStrategy::RoundRobin => {
                    Box::new(RoundRobinAssignor::new(config.round_robin_version()))
                }
            },
            context,
            delivery,
            stop,
            claimed: BTreeSet::new(),
            passing: Vec::new(),
            created: BTreeMap::new(),
            renewed: BTreeSet::new(),
            found: Vec::new(),
            earlier: None,
            unclaimed: BTreeSet::new(),
            claims_deadline: None,
        }
    }

    /// Makes one attempt to rebalance. Sets watches before it reads the state, so that no change is missed.
    pub(crate) fn rebalance(&mut self) -> Result<Rebalanced, Error> {
        let session = self.zk.session_id().ok_or(Error::SessionExpired)?;
        self.ensure_registered()?;
        let members = self.group.watch_members()?;
        self.record_earlier_members(&members);
        if self.brokers.is_empty()? && self.brokers.watch()? {
            self.await_first_assignment()?;
            return Ok(Rebalanced::NoBrokers);
        }
        let assignment = self.assign(&members)?;
        self.end_renewed_topics();
        self.check_partitions(&assignment)?;
        if self.owns_already(&self.share(&assignment), session)? {
            self.await_partitions(&assignment, &[]);
            self.settle_renewed();
            return Ok(Rebalanced::Unchanged);
        }
        self.delivery.revoke()?;
        self.release_claimed()?;
        // A stream may have ended before the revocation. None can end from here to the start.
        let mine = self.share(&assignment);
        self.await_claims(&mine);
        self.start(&assignment, &mine, session)
            .inspect_err(|_| self.record_unstarted(&mine))?;
        self.await_partitions(&assignment, &[]);
        self.settle_renewed();
        Ok(Rebalanced::Changed)
    }

    /// Claims the partitions and starts their delivery.
    fn start(
        &mut self,
        assignment: &Assignment,
        mine: &[ThreadPartition],
        session: i64,
    ) -> Result<(), Error> {
        self.claim(mine)?;
        // Before the revocation, this could end a stream that is about to get more partitions.
        self.await_partitions(assignment, mine);
        self.delivery.start(mine, Some(session), &self.renewed)
    }

    /// Registers the member, unless its node exists and is unchanged.
    fn ensure_registered(&self) -> Result<(), Error> {
        if self.group.is_registered(&self.id, &self.topic_count)? {
            return Ok(());
        }
        let registration = self.topic_count.registration(epoch_millis());
        self.group.register(&self.id, &registration, &self.stop)?;
        self.context.events.send(Event::Registered {
            member: self.id.clone(),
        });
        Ok(())
    }

    /// Returns whether the member owns exactly these partitions in this session, including the owner nodes.
    fn owns_already(&self, mine: &[ThreadPartition], session: i64) -> Result<bool, Error> {
        let owned = self.delivery.owned();
        let is_renewed = |partition: &TopicPartition| self.renewed.contains(partition.topic());
        if owned.generation == 0
            || owned.session != Some(session)
            || owned.threads() != mine
            || owned.partitions.keys().any(is_renewed)
        {
            return Ok(false);
        }
        Ok(self.first_lost_node()?.is_none())
    }

    /// Forgets the renewed topics after an assignment.
    ///
    /// Keeps missing topics, because they may be created again.
    fn settle_renewed(&mut self) {
        self.renewed
            .retain(|topic| !self.created.contains_key(topic));
        while self.renewed.len() > MAX_MISSING_TOPICS {
            self.renewed.pop_first();
        }
    }

    /// Returns the first owner node of this member that is missing or names another thread.
    fn first_lost_node(&self) -> Result<Option<String>, Error> {
        // Check twice, because one response may be damaged.
        match self.find_lost_node()? {
            None => Ok(None),
            Some(_) => self.find_lost_node(),
        }
    }

    fn find_lost_node(&self) -> Result<Option<String>, Error> {
        let owned = self.delivery.owned();
        let topics: BTreeSet<&str> = owned.partitions.keys().map(TopicPartition::topic).collect();
        let topics: Vec<String> = topics.into_iter().map(str::to_owned).collect();
        let owners = self.group.owners(&topics)?;
        let lost = owned.threads().into_iter().find(|(partition, thread)| {
            !owners
                .get(partition)
                .is_some_and(|owner| owner.is_mine && owner.thread == thread.as_str())
        });
        Ok(lost.map(|(partition, _)| self.group.owner_path(&partition)))
    }

    /// Returns the first missing node of this member. Called between rebalances.
    pub(crate) fn first_missing_node(&self) -> Result<Option<String>, Error> {
        if !self.group.is_registered(&self.id, &self.topic_count)? {
            return Ok(Some(format!("{}/{}", self.group.members_path(), self.id)));
        }
        self.first_lost_node()
    }

    /// Marks partitions of deleted topics, whose offsets must not be committed for the next topic of that name.
    fn end_renewed_topics(&self) {
        for info in self.delivery.owned().infos() {
            let topic = info.topic_partition().topic();
            if self.renewed.contains(topic) {
                info.commits()
                    .end_topic(if self.created.contains_key(topic) {
                        Successor::Exists
                    } else {
                        Successor::Missing
                    });
            }
        }
    }

    /// Deletes every owner node that this session may hold.
    pub(crate) fn release_claimed(&mut self) -> Result<(), Error> {
        let claimed: Vec<TopicPartition> = self.claimed.iter().cloned().collect();
        let mut outcome = Ok(());
        for (partition, released) in claimed.iter().zip(self.group.release(&claimed)) {
            match released {
                Ok(_) => {
                    self.claimed.remove(partition);
                }
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// Creates the owner nodes. After a failure, deletes them again.
    fn claim(&mut self, mine: &[ThreadPartition]) -> Result<(), Error> {
        let mut outcome = Ok(());
        for ((partition, _), claim) in mine.iter().zip(self.group.claim(mine)) {
            let refused = match claim {
                Claim::Created | Claim::AlreadyMine => None,
                Claim::Conflict { owner } => Some(Error::OwnershipConflict {
                    path: self.group.owner_path(partition),
                    owner,
                }),
                Claim::Failed(error) => Some(error),
            };
            if !matches!(refused, Some(Error::OwnershipConflict { .. })) {
                self.claimed.insert(partition.clone());
            }
            if let (Ok(()), Some(error)) = (&outcome, refused) {
                outcome = Err(error);
            }
        }
        if outcome.is_err() {
            // `claimed` keeps the nodes that cannot be deleted now.
            let _ = self.release_claimed();
        }
        outcome
    }
}
