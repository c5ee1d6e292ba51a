//! Starts and stops the delivery of partitions, however they were assigned.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::context::Context;
use crate::coordination::ConsumerThreadId;
use crate::error::Error;
use crate::events::Event;
use crate::fetch::{Fetchers, PartitionTopicInfo};
use crate::group::connector_state::ConnectorState;
use crate::group::listener_calls::ListenerCalls;
use crate::offsets::{Committer, GroupSession, OwnedPartitions, StartingPositions};
use crate::stream::{Drain, StreamQueues};
use crate::thread::StopSignal;

/// A partition of this member, and the thread that reads it.
pub(crate) type ThreadPartition = (TopicPartition, ConsumerThreadId);

/// Fetches the partitions of this member into the queues of its streams, and commits them at the end.
pub(crate) struct Delivery {
    pub(crate) context: Context,
    pub(crate) queues: StreamQueues,
    pub(crate) fetchers: Arc<dyn Fetchers>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) listener: Arc<ListenerCalls>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) session: Arc<dyn GroupSession>,
    /// Stopped when a shutdown begins.
    pub(crate) stop: StopSignal,
}

impl Delivery {
    pub(crate) fn owned(&self) -> Arc<OwnedPartitions> {
        self.committer.owned()
    }

    /// Returns the state of a connector that consumes the owned partitions.
    pub(crate) fn consuming_state(&self) -> ConnectorState {
        let owned = self.owned();
        ConnectorState::Consuming {
            generation: owned.generation,
            partitions: owned.partitions.len(),
        }
    }

    /// Counts and reports a successful rebalance.
    pub(super) fn report_rebalance(&self, took: Duration) {
        let owned = self.owned();
        self.context.stats.rebalance_micros.add_micros(took);
        self.context.stats.rebalances.increment();
        self.context.events.send(Event::RebalanceFinished {
            generation: owned.generation,
            owned: owned.partitions.keys().cloned().collect(),
            took,
        });
    }

    /// Starts to fetch partitions at their stored offsets, as a new generation.
    ///
    /// `session` is the claim to the partitions. Without one, the listener is not called.
    ///
    /// Stored offsets of `renewed_topics` are invalid. After an error, call [`lose`](Self::lose).
    pub(crate) fn start(
        &self,
        partitions: &[ThreadPartition],
        session: Option<i64>,
        renewed_topics: &BTreeSet<String>,
    ) -> Result<(), Error> {
        let mut shares = Vec::with_capacity(partitions.len());
        for (partition, thread) in partitions {
            // Without a queue, another process has changed our registration. The next attempt restores it.
            let queue = self.queues.of(partition.topic(), thread).cloned();
            let queue = queue.ok_or(Error::GroupChanged)?;
            shares.push((partition.clone(), thread.clone(), queue));
        }
        let starting = StartingPositions {
            context: &self.context,
            committer: &self.committer,
            session,
            renewed_topics,
            stop: &self.stop,
        };
        self.committer.publish(starting.read(shares)?);
        let owned = self.owned();
        self.listener.assign(&owned, &self.stop)?;
        // The session may have ended during a slow call of the listener.
        if !self.is_leased(&owned) {
            return Err(Error::SessionExpired);
        }
        self.fetchers.start(owned.infos().cloned().collect())?;
        // With `stop.at.end`, a stream without partitions ends.
        self.queues.all().for_each(|queue| queue.nudge());
        Ok(())
    }

    /// Stops the delivery, commits, and releases all partitions.
    ///
    /// Waits for messages in flight and calls the listener before the commit. No other member can own the
    /// partitions yet, because the claim still holds. Fails at a shutdown, or if the session is lost.
    pub(crate) fn revoke(&self) -> Result<(), Error> {
        self.stop(PartitionTopicInfo::drain);
        self.committer.reset_recreated(&self.stop);
        self.await_consumption(|| self.stop.is_stopped());
        if self.stop.is_stopped() {
            return Err(Error::Closed);
        }
        let owned = self.owned();
        if !self.is_leased(&owned) {
            self.context.stats.sessions_lost.increment();
            self.context.events.send(Event::LeaseEnded);
            self.lose();
            return Err(Error::SessionExpired);
        }
        owned.infos().for_each(|info| info.revoke());
        // A shutdown must not cut these commits short, because it finds nothing left to commit.
        let stop = self.session.cancel_signal();
        let is_ready = self.listener.revoke(&owned, &stop);
        if is_ready && self.context.config.auto_commit_enable() {
            let attempts = self.context.config.commit_attempts();
            self.committer.commit_and_withdraw(attempts, &stop);
        } else {
            self.committer.withdraw();
        }
        Ok(())
    }

    /// Releases all partitions without a commit, because other members may own them.
    pub(crate) fn lose(&self) {
        self.stop(PartitionTopicInfo::revoke);
        let lost = self.owned();
        self.committer.withdraw();
        self.listener.lose(&lost, &self.stop);
    }

    /// Waits until no message is in flight, `is_over`, or the session is lost.
    pub(crate) fn await_consumption(&self, is_over: impl Fn() -> bool) {
        let owned = self.owned();
        let is_over = || is_over() || !self.is_leased(&owned);
        if self.drain.wait(self.queues.all(), is_over) {
            self.context.events.send(Event::DrainTimedOut);
        }
    }

    /// Returns whether no other member can own the partitions.
    pub(crate) fn is_leased(&self, owned: &OwnedPartitions) -> bool {
        owned.session.is_none_or(|it| self.session.is_leased(it))
    }

    /// Stops the fetchers and drops queued messages, after `stop` was called for each partition.
    pub(crate) fn stop(&self, stop: impl Fn(&PartitionTopicInfo)) {
        self.owned().infos().for_each(|info| stop(info));
        self.fetchers.stop();
        self.queues.all().for_each(|queue| queue.clear());
    }
}
