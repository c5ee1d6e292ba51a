//! Watches a connector from a separate thread, while the other threads of the run join the group and read.
//!
//! The watcher passes each event to the command, and updates the terminal. It also interrupts the join: the first
//! rebalance can wait for other members, and the thread that is blocked in it would not notice Ctrl-C.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::{ConnectorState, Event, PartitionStats};
use kafka_zk_consumer::{ConsumerConnector, for_kzc};

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::session::wait_report::WaitReport;
use crate::cli::settings::Settings;
use crate::cli::terminal::message_progress::MessageProgress;

/// Longest wait for an event before the watching thread checks everything else.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// Longest wait after the join, if nothing on the terminal needs an update. The shutdown ends it too.
const MAX_IDLE_WAIT: Duration = Duration::from_secs(1);

/// Time that a run gets to request its partitions and their ends, even with a shorter `consumer.timeout.ms`.
const MIN_START_TIMEOUT: Duration = Duration::from_secs(5);

const NO_ENDS: &str = "stopped before the end: timed out while requesting the partitions and the ends of the logs; \
                       check the brokers, or raise --timeout-ms or consumer.timeout.ms";

/// The state that the watching thread shares with the main thread.
pub(crate) struct RunWatcher<'a> {
    connector: &'a ConsumerConnector,
    settings: &'a Settings,
    ending: &'a Ending,
    progress: &'a MessageProgress,
    is_joining: AtomicBool,
    is_shutting_down: AtomicBool,
}

impl<'a> RunWatcher<'a> {
    pub(crate) fn new(
        connector: &'a ConsumerConnector,
        settings: &'a Settings,
        ending: &'a Ending,
        progress: &'a MessageProgress,
    ) -> Self {
        Self {
            connector,
            settings,
            ending,
            progress,
            is_joining: AtomicBool::new(true),
            is_shutting_down: AtomicBool::new(false),
        }
    }

    /// Reads events until the connector is shut down. Returns the failure of the last commit.
    pub(crate) fn watch(&self, on_event: impl Fn(&Event)) -> Option<Event> {
        let events = self.connector.events();
        let mut began = Instant::now();
        let mut failed_commit = None;
        let mut wait_report = WaitReport::new(self.settings);
        loop {
            // Read the state before the queue. Otherwise we could return without the last events of the shutdown.
            let is_shut_down = self.connector.state() == ConnectorState::ShutDown;
            wait_report.update(self.connector);
            let is_idle =
                !self.is_joining() && !self.progress.is_shown() && !wait_report.is_awaited();
            let timeout = if is_idle { MAX_IDLE_WAIT } else { MAX_WAIT };
            if let Some(event) = events.next_timeout(timeout) {
                on_event(&event);
                let is_failure = matches!(
                    event,
                    Event::CommitFailed { .. } | Event::ShutdownIncomplete { .. }
                );
                if is_failure && self.is_shutting_down.load(Ordering::SeqCst) {
                    failed_commit = Some(event);
                }
            } else if is_shut_down {
                return failed_commit;
            }
            if self.progress.is_shown() {
                self.progress.set_remaining(self.unread());
            }
            // The wait for a recent window is no stall, so the time for the start counts from its end.
            if for_kzc::awaits_late_messages(self.connector) {
                began = Instant::now();
            }
            if self.is_start_overdue(began.elapsed()) {
                self.ending.fail(ExitError::Runtime(NO_ENDS.into()));
            }
            if self.ending.is_due() && self.is_joining() {
                self.connector.shutdown();
            }
        }
    }

    /// Records that the join has succeeded or failed. From now on, the streams' threads notice the end of the run.
    pub(crate) fn after_join(&self) {
        self.is_joining.store(false, Ordering::SeqCst);
    }

    /// Records that the shutdown begins, so that no later commit can repair a failed one.
    pub(crate) fn before_shutdown(&self) {
        self.is_shutting_down.store(true, Ordering::SeqCst);
    }

    fn is_joining(&self) -> bool {
        self.is_joining.load(Ordering::SeqCst)
    }

    /// Returns whether a run has timed out before its first assignment, when no stream measures the time yet.
    fn is_start_overdue(&self, elapsed: Duration) -> bool {
        let config = &self.settings.config;
        let Some(timeout) = config.consumer_timeout() else {
            return false;
        };
        // A service in a group has its own limit for the join.
        (config.stop_at_end() || !self.settings.has_group)
            && elapsed >= timeout.max(MIN_START_TIMEOUT)
            && self.is_joining()
            && self.connector.state() == ConnectorState::Created
    }

    /// Returns the number of offsets left in the job, or without one up to the ends of the logs.
    fn unread(&self) -> u64 {
        let stats = self.connector.stats();
        let partitions = stats.partitions.iter();
        let lags = partitions.filter_map(PartitionStats::consumed_lag);
        stats.remaining.unwrap_or_else(|| lags.sum())
    }
}
