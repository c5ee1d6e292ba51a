//! A member of a group, and one attempt to rebalance.

mod earlier_members;
mod group_view;
mod unclaimed;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::coordination::{
    Assignment, BrokerRegistry, Claim, GroupRegistry, TopicCount, TopicRegistry, unix_millis,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::member::earlier_members::EarlierMembers;
use crate::group::member::group_view::GroupView;
use crate::group::member::unclaimed::Unclaimed;
use crate::zk::ZkClient;

/// A member of a group, with everything that a rebalance needs.
///
/// Used by the thread that creates the streams, and then by the thread `rebalance`.
pub(crate) struct Member {
    pub(crate) id: String,
    /// Its calls also end when a shutdown begins.
    pub(crate) zk: Arc<ZkClient>,
    pub(crate) group: GroupRegistry,
    pub(crate) view: GroupView,
    pub(crate) delivery: Arc<Delivery>,
    brokers: BrokerRegistry,
    /// Partitions whose owner nodes this member may hold, including those of failed attempts. The release skips
    /// nodes of other sessions.
    claimed: BTreeSet<TopicPartition>,
    /// `None` before the first attempt, and without `stop.at.end`.
    earlier: Option<EarlierMembers>,
    /// Empty without `stop.at.end`.
    unclaimed: Unclaimed,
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
        // A rebalance must stop the delivery when the lease ends, so it must not wait for longer.
        let zk = zk.observing(&stop).within_lease();
        let topics = TopicRegistry::new(Arc::clone(&zk));
        Self {
            group: GroupRegistry::new(Arc::clone(&zk), context.config.group_id()),
            view: GroupView::new(id.clone(), topic_count, topics, context, stop),
            brokers: BrokerRegistry::new(Arc::clone(&zk)),
            id,
            zk,
            delivery,
            claimed: BTreeSet::new(),
            earlier: None,
            unclaimed: Unclaimed::default(),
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
        let assignment = self.view.assign(&self.group, &members)?;
        self.end_renewed_topics();
        self.view.check_partitions(&assignment)?;
        if self.owns_already(&self.share(&assignment), session)? {
            self.await_partitions(&assignment, &[]);
            self.view.settle_renewed();
            return Ok(Rebalanced::Unchanged);
        }
        self.delivery.revoke()?;
        // A stream may have ended before the revocation. None can end from here to the start.
        let mine = self.share(&assignment);
        // Other members get the other partitions even if this attempt fails.
        self.delivery
            .pauses
            .keep_only(mine.iter().map(|(it, _)| it));
        self.release_claimed()?;
        let timeout = self.group.crashed_member_lasts();
        self.unclaimed.await_claims(&mine, timeout, &self.delivery);
        self.start(&assignment, &mine, session)
            .inspect_err(|_| self.unclaimed.add_unstarted(&mine, &self.delivery))?;
        self.await_partitions(&assignment, &[]);
        self.view.settle_renewed();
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
        self.delivery
            .start(mine, Some(session), self.view.renewed())
    }

    /// Registers the member, unless its node exists and is unchanged.
    fn ensure_registered(&self) -> Result<(), Error> {
        if self
            .group
            .is_registered(&self.id, self.view.topic_count())?
        {
            return Ok(());
        }
        let registration = self.view.topic_count().registration(unix_millis());
        self.group
            .register(&self.id, &registration, &self.delivery.stop)?;
        self.delivery.context.events.send(Event::Registered {
            member: self.id.clone(),
        });
        Ok(())
    }

    /// Returns whether the member owns exactly these partitions in this session, including the owner nodes.
    fn owns_already(&self, mine: &[ThreadPartition], session: i64) -> Result<bool, Error> {
        let owned = self.delivery.owned();
        let is_renewed =
            |partition: &TopicPartition| self.view.renewed().contains(partition.topic());
        if owned.generation == 0
            || owned.session != Some(session)
            || owned.threads() != mine
            || owned.partitions.keys().any(is_renewed)
        {
            return Ok(false);
        }
        Ok(self.first_lost_node()?.is_none())
    }

    /// Returns the partitions to claim. Omits new ones that no stream would read.
    fn share(&self, assignment: &Assignment) -> Vec<ThreadPartition> {
        let owned = self.delivery.owned();
        let last: BTreeSet<_> = owned
            .with_former()
            .map(|info| info.topic_partition())
            .collect();
        let queues = self.delivery.queues();
        let mut mine = assignment.of_member(&self.id);
        mine.retain(|(it, _)| last.contains(it) || queues.unfinished(it.topic()).is_some());
        mine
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
        let owners = self.group.owners.read(&topics)?;
        let lost = owned.threads().into_iter().find(|(partition, thread)| {
            !owners
                .get(partition)
                .is_some_and(|owner| owner.is_mine && owner.thread == thread.as_str())
        });
        Ok(lost.map(|(partition, _)| self.group.owners.path_of(&partition)))
    }

    /// Returns the first missing node of this member. Called between rebalances.
    pub(crate) fn first_missing_node(&self) -> Result<Option<String>, Error> {
        if !self
            .group
            .is_registered(&self.id, self.view.topic_count())?
        {
            return Ok(Some(self.group.member_path(&self.id)));
        }
        self.first_lost_node()
    }

    /// Marks partitions of deleted topics, whose offsets must not be committed for the next topic of that name.
    fn end_renewed_topics(&self) {
        for info in self.delivery.owned().infos() {
            if let Some(successor) = self.view.successor(info.topic_partition().topic()) {
                info.update(|state| state.commits.end_topic(successor));
            }
        }
    }

    /// Deletes every owner node that this session may hold.
    pub(crate) fn release_claimed(&mut self) -> Result<(), Error> {
        let claimed: Vec<TopicPartition> = self.claimed.iter().cloned().collect();
        let mut outcome = Ok(());
        for (partition, released) in claimed.iter().zip(self.group.owners.release(&claimed)) {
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
        for ((partition, _), claim) in mine.iter().zip(self.group.owners.claim(mine)) {
            let refused = match claim {
                Claim::Created | Claim::AlreadyMine => None,
                Claim::Conflict { owner } => Some(Error::OwnershipConflict {
                    path: self.group.owners.path_of(partition),
                    owner,
                }),
                Claim::Failed(error) => Some(error),
            };
            if matches!(refused, Some(Error::OwnershipConflict { .. })) {
                self.delivery.pauses.forget(partition);
            } else {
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

    /// Records the other members at the first attempt to rebalance, with `stop.at.end`.
    fn record_earlier_members(&mut self, members: &[String]) {
        if self.earlier.is_none() && self.delivery.context.config.stop_at_end() {
            let others = members.iter().filter(|id| **id != self.id).cloned();
            let timeout = self.group.crashed_member_lasts();
            self.earlier = Some(EarlierMembers::new(others.collect(), timeout));
        }
    }

    /// Awaits all partitions, so that a shutdown before the first assignment reports them as incomplete.
    fn await_first_assignment(&self) -> Result<(), Error> {
        if self.delivery.context.config.stop_at_end() && self.delivery.owned().generation == 0 {
            let awaited = self.view.all_partitions()?;
            self.delivery.queues().set_awaited(&awaited);
        }
        Ok(())
    }

    /// Keeps the streams open for partitions that are `starting` or belong to earlier members.
    fn await_partitions(&self, assignment: &Assignment, starting: &[ThreadPartition]) {
        let Some(earlier) = &self.earlier else {
            return;
        };
        let awaited: Vec<TopicPartition> = earlier
            .partitions(assignment)
            .chain(starting.iter().map(|(partition, _)| partition.clone()))
            .filter(|it| self.view.passing().iter().any(|topic| topic == it.topic()))
            .collect();
        self.delivery.queues().set_awaited(&awaited);
    }

    /// Returns when the wait for earlier members ends. `None` if there are none.
    pub(crate) fn earlier_members_expiry(&self) -> Option<Instant> {
        self.earlier.as_ref()?.expiry()
    }

    /// Lets the streams end once the earlier members have outlasted a crashed one.
    pub(crate) fn trust_earlier_members(&mut self) {
        let has_expired = self.earlier.as_mut().is_some_and(EarlierMembers::expire);
        // Without an assignment, the streams also await the partitions of this member.
        if has_expired && self.delivery.owned().session.is_some() {
            self.delivery.queues().set_awaited(&[]);
        }
    }

    /// Returns whether the streams wait for other members to claim partitions.
    pub(crate) fn awaits_claims(&self) -> bool {
        self.unclaimed.is_awaited()
    }

    /// Stops waiting for partitions that other members have claimed.
    pub(crate) fn check_claims(&mut self) {
        let topics = self.view.passing();
        self.unclaimed.check(&self.group, topics, &self.delivery);
    }
}
