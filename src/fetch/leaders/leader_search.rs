//! Searches in the background for new leaders that no failed fetch would reveal.
//!
//! A search has one of two causes:
//!
//! - A leader is *quiet*: it responds without messages. It may be cut off from its cluster, and not know its successor.
//!   If the search names another leader, the leader finder confirms that itself, and moves the partition.
//! - A request for the lag has failed. No fetch notices that the leader of a paused partition has moved.
//!
//! Most searches find nothing new, so they must not disturb a member that works. They run in their own thread, where a
//! hung broker delays nothing. They also have their own view of the cluster, because a denied or missing topic in the
//! member's view can start a rebalance.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::{Broker, TopicPartition};
use crate::error::Error;
use crate::fetch::checks::{is_confirmable, topics_of};
use crate::fetch::fetch_context::FetchContext;
use crate::net::cluster::cluster_view::ClusterView;
use crate::net::{ClusterMetadata, Confirmation, ProtocolVersion};
use crate::queue::PartitionTopicInfo;
use crate::sync;
use crate::thread::{ShutdownableThread, StopSignal};

/// The shortest time between two searches for the successor of a quiet leader.
const MIN_QUIET_INTERVAL: Duration = Duration::from_secs(10);

/// A response has all partitions of the member's topics, so that interval grows with them, from 1,000 on.
const QUIET_INTERVAL_PER_PARTITION: Duration = Duration::from_millis(10);

/// The shortest time between the starts of two searches for the lag.
const MIN_LAG_INTERVAL: Duration = Duration::from_secs(5);

/// The time without requests after a rejected login or TLS handshake.
///
/// More attempts could lock the account, and each lengthens the pause that the fetchers must await before a login.
const BACKOFF_AFTER_REJECTION: Duration = Duration::from_mins(5);

/// Starts the searches of one leader finder, and owns their thread, `leader-search`.
///
/// The thread uses the stop signal of the leader finder, so a whole rebalance or a shutdown cancels its request at once.
pub(super) struct LeaderSearch {
    leaders: Arc<SearchedLeaders>,
    thread: Option<ShutdownableThread>,
    /// The version of the last view that `take_result` has returned.
    taken_version: u64,
}

/// The results and the clocks of the searches. They outlive an assignment, so a rebalance restarts no wait.
pub(crate) struct SearchedLeaders {
    member_metadata: Arc<ClusterMetadata>,
    own_metadata: ClusterMetadata,
    /// `metadata.max.age.ms`.
    max_interval: Duration,
    state: Mutex<SearchState>,
}

struct SearchState {
    /// The result of the last successful search.
    found: Arc<ClusterView>,
    /// The member's view before that search. A leader that the member has learned since then replaces the found one.
    member_view: Arc<ClusterView>,
    /// The result of the last search for a quiet leader, unless that has failed. It expires at `next_quiet_search`.
    quiet_result: Option<Arc<ClusterView>>,
    next_quiet_search: Instant,
    /// Whether a request for the lag has missed its leader since the last search began.
    is_doubted: bool,
    next_lag_search: Instant,
    /// The end of the backoff of searches and lookups, after a leader has rejected a request for the lag.
    backoff_until: Instant,
    /// The end of the backoff after a rejected search. The lookups continue, because their leaders may still accept us.
    search_backoff_until: Instant,
}

#[derive(Clone, Copy)]
enum SearchCause {
    QuietLeader,
    Lag,
}

impl LeaderSearch {
    pub(super) fn new(leaders: Arc<SearchedLeaders>) -> Self {
        Self {
            leaders,
            thread: None,
            taken_version: 0,
        }
    }

    /// Starts a search if one is due, and does not wait for it. The leader finder calls it about once a second.
    pub(super) fn start_if_due(
        &mut self,
        infos: &[Arc<PartitionTopicInfo>],
        context: &FetchContext,
        stop: &StopSignal,
    ) {
        let has_quiet_leader = context.quiet_leaders.take_any();
        self.thread.take_if(|it| it.is_finished());
        if self.thread.is_some() {
            return;
        }
        let now = sync::now();
        let due = self.leaders.state.lock().due(has_quiet_leader, now);
        let Some(cause) = due else { return };
        if matches!(cause, SearchCause::QuietLeader) && !can_follow_successor(infos, context) {
            // That check can lock every partition, so we do not repeat it each second.
            let next = now + MIN_QUIET_INTERVAL;
            self.leaders.state.lock().end_quiet_search(None, next);
            return;
        }
        self.leaders.state.lock().begin_search(now);
        let leaders = Arc::clone(&self.leaders);
        let topics = topics_of(infos.iter());
        let stop = stop.clone();
        let body = move |_| match cause {
            SearchCause::QuietLeader => leaders.search_for_successors(&topics, &stop),
            SearchCause::Lag => {
                leaders.search(&topics, &stop);
            }
        };
        // If the system has no thread left, the cause recurs.
        self.thread = ShutdownableThread::start("leader-search", body).ok();
    }

    /// Returns the result of a recent search for a quiet leader, once.
    ///
    /// The next leader finder gets it again, because it can have other partitions, or follow a cancelled confirmation.
    pub(super) fn take_result(&mut self) -> Option<Arc<ClusterView>> {
        let now = sync::now();
        let state = self.leaders.state.lock();
        let result = state.quiet_result.as_ref()?;
        if now >= state.next_quiet_search || result.version() == self.taken_version {
            return None;
        }
        self.taken_version = result.version();
        Some(Arc::clone(result))
    }

    /// Makes [`take_result`](Self::take_result) return the last result again.
    pub(super) fn repeat_result(&mut self) {
        self.taken_version = 0;
    }
}

impl SearchedLeaders {
    pub(crate) fn new(context: &FetchContext) -> Arc<Self> {
        let own_metadata = context.metadata.for_background();
        // Otherwise the topics of all earlier assignments would stay in the view.
        own_metadata.keep_only(BTreeSet::new());
        Arc::new(Self {
            member_metadata: Arc::clone(&context.metadata),
            own_metadata,
            max_interval: context.config().metadata_max_age(),
            state: Mutex::new(SearchState::new(sync::now())),
        })
    }

    /// Returns the latest known leader of a partition, and its version. Sends no request.
    pub(super) fn leader(&self, partition: &TopicPartition) -> Option<(Broker, ProtocolVersion)> {
        let present = self.member_metadata.view();
        let state = self.state.lock();
        let is_unchanged = present.leader(partition) == state.member_view.leader(partition)
            && present.leader_epoch(partition) == state.member_view.leader_epoch(partition);
        let view = if is_unchanged && state.found.topic(partition.topic()).is_some() {
            &state.found
        } else {
            &present
        };
        let leader = view.leader(partition)?;
        Some((leader.clone(), view.broker_version(leader.id)))
    }

    /// Requests a search for the lag, because a leader is unknown or may have moved.
    pub(super) fn doubt(&self) {
        self.state.lock().is_doubted = true;
    }

    /// Records that a whole request for the ends of logs has failed at `leader`.
    pub(super) fn on_failed_lookup(&self, leader: &Broker, error: &Error) {
        let level = if error.is_rejection() {
            self.state.lock().backoff_until = sync::now() + BACKOFF_AFTER_REJECTION;
            log::Level::Warn
        } else {
            log::Level::Debug
        };
        log!(level, "the lag is not renewed: {}", error.chain());
        self.own_metadata.put_last(leader.id);
        self.doubt();
    }

    /// Whether the lag must start no request, because a broker has rejected one recently.
    pub(super) fn is_backing_off(&self) -> bool {
        sync::now() < self.state.lock().backoff_until
    }

    fn search_for_successors(&self, topics: &[String], stop: &StopSignal) {
        let result = self.search(topics, stop);
        // A cancelled search stays due, so that the next assignment repeats it at once.
        if result.is_none() && stop.is_stopped() {
            return;
        }
        // While one of our topics is marked for deletion, which can last forever, a response has the whole cluster.
        let ours = self.member_metadata.view().count_partitions(topics);
        let partitions = ours.max(self.own_metadata.response_partitions());
        let next = sync::now() + quiet_interval(partitions, self.max_interval);
        self.state.lock().end_quiet_search(result, next);
    }

    /// Requests the leaders of `topics`. After a failure, the known ones stay, and the member works without a warning.
    fn search(&self, topics: &[String], stop: &StopSignal) -> Option<Arc<ClusterView>> {
        let member_view = self.member_metadata.view();
        // A former leader that is cut off would name itself, so one response is not enough.
        match self
            .own_metadata
            .confirm(topics, Confirmation::IfReachable, stop)
        {
            Ok(found) => {
                let mut state = self.state.lock();
                state.found = Arc::clone(&found);
                state.member_view = member_view;
                Some(found)
            }
            Err(error) => {
                if error.is_rejection() {
                    self.state.lock().search_backoff_until = sync::now() + BACKOFF_AFTER_REJECTION;
                }
                debug!("cannot search for leaders: {}", error.chain());
                None
            }
        }
    }
}

impl SearchState {
    fn new(now: Instant) -> Self {
        Self {
            found: Arc::default(),
            member_view: Arc::default(),
            quiet_result: None,
            next_quiet_search: now,
            is_doubted: false,
            next_lag_search: now,
            backoff_until: now,
            search_backoff_until: now,
        }
    }

    /// Returns the cause of the search that is due. A quiet leader comes first, because its search serves the lag too.
    fn due(&self, has_quiet_leader: bool, now: Instant) -> Option<SearchCause> {
        if now < self.backoff_until.max(self.search_backoff_until) {
            None
        } else if has_quiet_leader && now >= self.next_quiet_search {
            Some(SearchCause::QuietLeader)
        } else if self.is_doubted && now >= self.next_lag_search {
            Some(SearchCause::Lag)
        } else {
            None
        }
    }

    fn begin_search(&mut self, now: Instant) {
        if self.is_doubted {
            self.is_doubted = false;
            self.next_lag_search = now + MIN_LAG_INTERVAL;
        }
    }

    fn end_quiet_search(&mut self, result: Option<Arc<ClusterView>>, next: Instant) {
        self.quiet_result = result;
        self.next_quiet_search = next;
    }
}

/// Whether a leader can have a successor, and the leader finder would move a partition there.
fn can_follow_successor(infos: &[Arc<PartitionTopicInfo>], context: &FetchContext) -> bool {
    context.metadata.view().has_several_brokers()
        && infos.iter().any(|it| is_confirmable(it, context))
}

/// Returns the time between two searches for a quiet leader, whose responses have this many partitions.
fn quiet_interval(partitions: usize, max_interval: Duration) -> Duration {
    let interval = QUIET_INTERVAL_PER_PARTITION * u32::try_from(partitions).unwrap_or(u32::MAX);
    interval.min(max_interval).max(MIN_QUIET_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_grows_with_the_partitions_up_to_the_age() {
        for (partitions, max_age, expected) in [
            (1, 300, 10),
            (1000, 300, 10),
            (10_000, 300, 100),
            (usize::MAX, 300, 300),
            (10_000, 0, 10),
        ] {
            let interval = quiet_interval(partitions, Duration::from_secs(max_age));
            assert_eq!(interval.as_secs(), expected, "{partitions}, {max_age} s");
        }
    }
}
