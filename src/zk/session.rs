//! The current ZooKeeper session, its connection, and its lease.
//!
//! A *session* owns the ephemeral nodes of a member, and so its partitions. A *link* is one connection to one server.
//! The session survives a broken link if the client reaches any server within the session timeout. The *supervisor*, on
//! the thread `zk-session`, opens the links, and records each change here with `publish`, `withdraw` and `expire`. A
//! *call* is a blocking operation of another thread, which waits in `link` for a connection to send its requests.
//!
//! Sessions are expired by the *leader* of the ZooKeeper servers, and a client learns of that only when it reconnects.
//! Kafka 0.8 waits for that event in `ZKSessionExpireListener`, so it can still read a partition that has a new owner.
//! We deliver messages only during a *lease*, the time for which the session is certainly alive. Each *contact*, a
//! request that has reached the leader, renews the lease. The supervisor sends such requests as a heartbeat.
//!
//! Read `lease_ends`, `contact` and `link` first, and skip the options of `Caller`.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use async_executor::Executor;
use crossbeam_channel::Receiver;

use crate::config::ConnectString;
use crate::error::Error;
use crate::sync::{self, Condvar, Mutex};
use crate::thread::{StopSignal, Stopper};
use crate::zk::bell::Bell;
use crate::zk::config::ZkConfig;
use crate::zk::event::ZkEvent;
use crate::zk::event_queue::EventQueue;
use crate::zk::link::Link;
use crate::zk::shutdown_limit::ShutdownLimit;
use crate::zk::watches::Watches;

/// How long a failed call waits for another link before it uses the same one again.
const SAME_LINK_AFTER: Duration = Duration::from_millis(200);

/// The state that the calls, on any thread, share with the supervisor on `zk-session`.
pub(super) struct ZkSession {
    pub(super) config: ZkConfig,
    pub(super) connect: ConnectString,
    /// Runs the async tasks of the client on `zk-session`.
    pub(super) executor: Arc<Executor<'static>>,
    pub(super) events: Arc<EventQueue>,
    pub(super) watches: Arc<Watches>,
    /// The signal from [`ZkClient::close`](crate::zk::ZkClient::close) for the supervisor to close the session and end.
    pub(super) closing: Bell,
    /// The time limit of a shutdown, at which the supervisor calls `cancel`.
    pub(super) shutdown_limit: ShutdownLimit,
    /// Whether `whoAmI`, a request that verifies our login, has failed, as before ZooKeeper 3.7. Later links skip it.
    #[cfg(feature = "security")]
    pub(super) lacks_who_am_i: std::sync::atomic::AtomicBool,
    /// The number of calls in progress, on all threads.
    pub(super) running_calls: AtomicUsize,
    /// Passes `cancel` on to waits outside this client, such as for a commit to a broker.
    requests_cancelled: Stopper,
    state: Mutex<LinkState>,
    /// Notified when the link or session changes, and on cancel.
    changed: Condvar,
}

struct LinkState {
    /// `None` while disconnected.
    link: Option<Arc<dyn Link>>,
    /// `None` until the first session, and after a session expired until the next one.
    session: Option<i64>,
    /// The timeout that the server has granted, or the configured one before the first link.
    session_timeout: Duration,
    /// When the request of the last contact was sent. The leader received it later, so it is safe to count from here.
    last_contact: Instant,
    /// When the last response to a contact arrived. The supervisor replaces a link that is silent for too long.
    last_response: Instant,
    cancelled: bool,
}

impl LinkState {
    /// Returns the time until which the session is certainly alive.
    ///
    /// The other servers, the followers, report their clients' activity to the leader only twice per `tickTime` (a
    /// server setting). So the leader may count from an earlier request, and we keep a quarter in reserve.
    fn lease_ends(&self) -> Instant {
        self.last_contact + self.session_timeout * 3 / 4
    }
}

/// The limits of the calls through one `ZkClient`. Several such handles share a session, each with its own limits.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) stop: StopSignal,
    /// Whether a call stops waiting for a link when the lease ends.
    pub(super) within_lease: bool,
    /// Whether a call fails at once if there is no link.
    pub(super) needs_link: bool,
    /// Whether responses extend the time limit of a shutdown, so that a long commit can finish.
    pub(super) is_progress: bool,
    /// The only session in which calls may write. `None`: the session at the time of the call.
    pub(super) session: Option<i64>,
    /// The limit of each call. `None`: the longer of the session and connection timeouts.
    pub(super) timeout: Option<Duration>,
}

/// How often a call without a link checks whether its caller was stopped.
const CALLER_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Why a call ended without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AbortReason {
    Deadline,
    Cancelled,
    /// The session of the call has expired.
    Expired,
}

impl ZkSession {
    /// Creates the state before the first link. Also returns the receiver of the events.
    pub(super) fn new(config: ZkConfig) -> Result<(Arc<Self>, Receiver<ZkEvent>), Error> {
        let connect = ConnectString::parse(&config.connect)?;
        let executor = Arc::new(Executor::new());
        let (events, receiver) = EventQueue::new();
        let state = LinkState {
            link: None,
            session: None,
            session_timeout: config.session_timeout,
            last_contact: sync::now(),
            last_response: sync::now(),
            cancelled: false,
        };
        let session = Self {
            config,
            connect,
            watches: Watches::new(Arc::clone(&executor), Arc::clone(&events)),
            executor,
            events,
            closing: Bell::default(),
            shutdown_limit: ShutdownLimit::default(),
            #[cfg(feature = "security")]
            lacks_who_am_i: false.into(),
            running_calls: AtomicUsize::new(0),
            requests_cancelled: Stopper::new(),
            state: Mutex::new(state),
            changed: Condvar::new(),
        };
        Ok((Arc::new(session), receiver))
    }

    pub(super) fn id(&self) -> Option<i64> {
        self.state.lock().session
    }

    pub(super) fn timeout(&self) -> Duration {
        self.state.lock().session_timeout
    }

    pub(super) fn is_connected(&self) -> bool {
        self.state.lock().link.is_some()
    }

    pub(super) fn lease_ends(&self) -> Instant {
        self.state.lock().lease_ends()
    }

    pub(super) fn last_contact(&self) -> Instant {
        self.state.lock().last_contact
    }

    /// Makes waiting and later calls fail. The session stays open.
    pub(super) fn cancel(&self) {
        self.state.lock().cancelled = true;
        self.requests_cancelled.stop();
        self.changed.notify_all();
    }

    pub(super) fn requests_cancelled(&self) -> StopSignal {
        self.requests_cancelled.signal()
    }

    /// Waits for a link over which a call can send its requests.
    ///
    /// `failed` is the number (`generation`) of the link on which the call has just failed. The supervisor may be about
    /// to replace that link, so we return it again only after `SAME_LINK_AFTER`.
    ///
    /// A call that names a `session` fails once that has expired, because its partitions may have another owner.
    pub(super) fn link(
        &self,
        failed: Option<u64>,
        session: Option<i64>,
        deadline: Instant,
        caller: &Caller,
    ) -> Result<Arc<dyn Link>, AbortReason> {
        let reuse_at = deadline.min(sync::now() + SAME_LINK_AFTER);
        let mut state = self.state.lock();
        loop {
            if state.cancelled || caller.stop.is_stopped() {
                return Err(AbortReason::Cancelled);
            }
            if session.is_some() && session != state.session {
                return Err(AbortReason::Expired);
            }
            let now = sync::now();
            let mut until = deadline;
            if let Some(link) = &state.link {
                if Some(link.generation()) != failed || now >= reuse_at {
                    return Ok(Arc::clone(link));
                }
                until = reuse_at;
            }
            let lease_ends = state.lease_ends();
            let is_unlinked = caller.needs_link && state.link.is_none();
            if now >= deadline || is_unlinked || (caller.within_lease && now >= lease_ends) {
                return Err(AbortReason::Deadline);
            }
            if caller.within_lease {
                until = until.min(lease_ends);
            }
            // A condition variable cannot wait for the caller's stop signal.
            let next_check = now + CALLER_CHECK_INTERVAL;
            self.changed.wait_until(&mut state, until.min(next_check));
        }
    }

    pub(super) fn last_response(&self) -> Instant {
        self.state.lock().last_response
    }

    /// Renews the lease after a successful request that was sent at `sent`.
    ///
    /// Only writes and `sync`, ZooKeeper's request to catch up with the leader, count. A read proves nothing, because a
    /// follower serves it without the leader. A leader that is cut off from its followers still responds to `sync`
    /// until it steps down. The lease holds even then, because the next leader gives each session a whole new timeout.
    pub(super) fn contact(&self, session: i64, sent: Instant) {
        let mut state = self.state.lock();
        if state.session == Some(session) {
            state.last_contact = state.last_contact.max(sent);
            state.last_response = sync::now();
        }
    }

    /// Makes a new link available to calls. Its session has this `timeout`, and was alive at `opened`.
    pub(super) fn publish(&self, link: Arc<dyn Link>, timeout: Duration, opened: Instant) {
        let mut state = self.state.lock();
        state.session_timeout = timeout;
        state.session = Some(link.session());
        state.last_contact = state.last_contact.max(opened);
        state.last_response = sync::now();
        state.link = Some(link);
        drop(state);
        self.changed.notify_all();
    }

    /// Removes a link that is broken or about to be closed.
    pub(super) fn withdraw(&self) {
        let link = self.state.lock().link.take();
        self.changed.notify_all();
        drop(link);
    }

    /// Ends the session and its lease.
    pub(super) fn expire(&self) {
        let mut state = self.state.lock();
        state.session = None;
        // The lease is computed from `last_contact`, so we end it by moving that time a whole timeout into the past.
        let ended = sync::now().checked_sub(state.session_timeout);
        state.last_contact =
            ended.map_or(state.last_contact, |ended| state.last_contact.min(ended));
        drop(state);
        self.changed.notify_all();
    }
}
