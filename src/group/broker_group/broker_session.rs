//! The session of a member with its coordinator.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, bounded};

use crate::config::ConsumerConfig;
use crate::context::Context;
use crate::error::Error;
use crate::group::broker_group::membership::Membership;
use crate::net::{
    BrokerDirectory, CallEnd, ClusterMetadata, Confirmation, CoordinatorDoubts, Generation,
    GroupChannel,
};
use crate::offsets::GroupSession;
use crate::sync::{self, Mutex};
use crate::thread::{ShutdownableThread, StopSignal, Stopper};
use crate::topics::Sightings;
use crate::zk::SHUTDOWN_GRACE;

/// The pause before the first heartbeat after a cooperative assignment. It doubles up to `heartbeat.interval.ms`.
///
/// A partition that moves has no reader until all members have noticed the generation that follows its release.
const HURRIED_PAUSE: Duration = Duration::from_millis(100);

/// Owns the threads that renew the lease, which must outlast `on_revoke` and the last commit of a shutdown.
pub(crate) struct BrokerSession {
    pub(super) membership: Arc<Membership>,
    pub(super) metadata: Arc<ClusterMetadata>,
    heartbeat: Mutex<Option<ShutdownableThread>>,
    /// A separate thread, because a silent broker must not delay the heartbeats.
    coordinator_check: Mutex<Option<ShutdownableThread>>,
    /// The last join during which the member has read on.
    join: Mutex<Option<ShutdownableThread>>,
    requests_cancelled: Stopper,
    limit_timer: Mutex<Option<ShutdownableThread>>,
    /// When that timer stops `requests_cancelled`.
    deadline: Arc<Mutex<Instant>>,
}

impl BrokerSession {
    pub(crate) fn start(
        context: &Context,
        directory: Arc<dyn BrokerDirectory>,
        metadata: Arc<ClusterMetadata>,
    ) -> Result<Self, Error> {
        let channel = GroupChannel::new(directory, context);
        let membership = Arc::new(Membership::new(context.clone(), channel));
        let (shared, config) = (Arc::clone(&membership), Arc::clone(&context.config));
        let heartbeat =
            ShutdownableThread::start_vital("heartbeat", &context.failure, move |stop| {
                send_heartbeats(&shared, &config, &stop);
            })?;
        let (shared, config) = (Arc::clone(&membership), Arc::clone(&context.config));
        let coordinator_check =
            ShutdownableThread::start_vital("coordinator-check", &context.failure, move |stop| {
                confirm_coordinators(&shared, &config, &stop);
            })?;
        Ok(Self {
            membership,
            metadata,
            heartbeat: Mutex::new(Some(heartbeat)),
            coordinator_check: Mutex::new(Some(coordinator_check)),
            join: Mutex::default(),
            requests_cancelled: Stopper::new(),
            limit_timer: Mutex::default(),
            deadline: Arc::new(Mutex::new(sync::now())),
        })
    }

    /// Runs `join` in a thread that lasts until the session closes. Returns the channel of its result.
    ///
    /// A shutdown must not cancel the join, because the last commit would then name an old generation.
    pub(super) fn join_in_background<T: Send + 'static>(
        &self,
        context: &Context,
        join: impl FnOnce(&StopSignal) -> T + Send + 'static,
    ) -> Result<Receiver<T>, Error> {
        let (sender, result) = bounded(1);
        let body = move |stop| _ = sender.try_send(join(&stop));
        let thread = ShutdownableThread::start_vital("join", &context.failure, body)?;
        replace(&self.join, Some(thread));
        Ok(result)
    }
}

impl GroupSession for BrokerSession {
    fn id(&self) -> Option<i64> {
        self.membership.session_id()
    }

    fn is_leased(&self, id: i64) -> bool {
        self.membership.is_leased(id)
    }

    fn generation(&self, id: i64) -> Option<Generation> {
        self.membership.generation(id)
    }

    fn coordinator_doubts(&self) -> Arc<CoordinatorDoubts> {
        self.membership.doubts()
    }

    fn on_commit_error(&self, id: i64, sent: &Generation, error: &Error) -> bool {
        self.membership.on_commit_error(id, sent, error)
    }

    fn confirm_alone(&self, _group: &str, stop: &StopSignal) -> Result<(), Error> {
        // The coordinator rejects a heartbeat once another member has begun to join.
        let id = self.id().ok_or(Error::GroupChanged)?;
        self.membership.heartbeat(id, stop)
    }

    fn topics(&self, stop: &StopSignal) -> Result<Vec<String>, Error> {
        let all = self
            .metadata
            .sightings(None, Confirmation::IfReachable, &CallEnd::at(stop))?;
        Ok(all.into_keys().collect())
    }

    fn partitions(&self, topics: &[String], stop: &StopSignal) -> Result<Sightings, Error> {
        // A wrong id discards stored offsets. A member needs a second broker for its lease anyway.
        let confirmation = match self.id() {
            Some(_) => Confirmation::Required,
            None => Confirmation::IfReachable,
        };
        self.metadata
            .sightings(Some(topics), confirmation, &CallEnd::at(stop))
    }

    fn start_limit(&self, when: Instant) {
        *self.deadline.lock() = when;
        let (cancel, deadline) = (self.requests_cancelled.clone(), Arc::clone(&self.deadline));
        let timer = ShutdownableThread::start("shutdown-timer", move |stop| {
            let deadline = || *deadline.lock();
            while !cancel.signal().is_stopped() && stop.wait_until(deadline()) {
                if deadline() <= sync::now() {
                    cancel.stop();
                }
            }
        });
        // Without the timer, the calls still end at their socket timeouts.
        replace(&self.limit_timer, timer.ok());
    }

    fn on_progress(&self) {
        *self.deadline.lock() = sync::now() + SHUTDOWN_GRACE;
    }

    fn lift_limit(&self) {
        replace(&self.limit_timer, None);
    }

    fn requests_cancelled(&self) -> StopSignal {
        self.requests_cancelled.signal()
    }

    fn close(&self) {
        self.lift_limit();
        self.requests_cancelled.stop();
        replace(&self.join, None);
        replace(&self.heartbeat, None);
        replace(&self.coordinator_check, None);
        self.membership.leave();
    }
}

/// Replaces a thread, and joins the old one without holding the lock.
fn replace(slot: &Mutex<Option<ShutdownableThread>>, next: Option<ShutdownableThread>) {
    let before = mem::replace(&mut *slot.lock(), next);
    drop(before);
}

fn send_heartbeats(membership: &Arc<Membership>, config: &ConsumerConfig, stop: &StopSignal) {
    let mut interval = config.heartbeat_interval();
    let mut pause = interval;
    loop {
        let hurry =
            sync::receive_or_stop(&membership.hurries, &[stop.receiver()], sync::now() + pause);
        if stop.is_stopped() {
            return;
        }
        if hurry.is_ok() {
            interval = HURRIED_PAUSE;
            pause = pause.min(interval);
            continue;
        }
        interval = config.heartbeat_interval().min(interval.saturating_mul(2));
        pause = interval;
        if let Some(id) = membership.session_id()
            && membership.heartbeat(id, stop).is_err()
            && !membership.is_connected()
        {
            pause = pause.min(config.refresh_leader_backoff());
        }
    }
}

fn confirm_coordinators(membership: &Membership, config: &ConsumerConfig, stop: &StopSignal) {
    let pause = config
        .heartbeat_interval()
        .min(config.heartbeat_lease() / 12);
    while stop.wait(pause) {
        if let Err(error) = membership.confirm_coordinator(stop) {
            debug!("{}", error.chain());
        }
    }
}
