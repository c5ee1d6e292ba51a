//! One membership in a group, from the connection to ZooKeeper to the last commit.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use kafka_zk_consumer::{
    AutoOffsetReset, BatchLimits, ConnectorState, ConsumerConnector, Error, Event, GroupAdmin,
    GroupCoordination, MessageStream, PartitionStats, TopicFilter, TopicPartition,
};

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::message_progress::MessageProgress;
use crate::cli::settings::Settings;
use crate::cli::status_line::print_status;

/// Longest wait for an event before the watching thread checks everything else.
const SLICE: Duration = Duration::from_millis(50);

const UNCOMMITTED: &str = "the last commit may have failed, so the next run can repeat messages";

/// Topics or partition to read, and the number of streams.
#[derive(Debug)]
pub(crate) enum Subscription {
    Topic(String, usize),
    Filter(TopicFilter, usize),
    /// One partition, without the group.
    Partition(TopicPartition),
}

impl Subscription {
    /// Joins the group.
    pub(crate) fn join(&self, connector: &ConsumerConnector) -> Result<Vec<MessageStream>, Error> {
        match self {
            Self::Topic(topic, streams) => {
                let made = connector.create_message_streams([(topic.as_str(), *streams)])?;
                Ok(made.into_values().flatten().collect())
            }
            Self::Filter(filter, streams) => {
                connector.create_message_streams_by_filter(filter, *streams)
            }
            Self::Partition(partition) => {
                connector.create_message_streams_for([partition.clone()], 1)
            }
        }
    }
}

/// A connector and the state of its run.
struct ConnectorRun<'a> {
    connector: ConsumerConnector,
    settings: &'a Settings,
    ending: &'a Ending,
    progress: &'a MessageProgress,
    /// Joining is over. From then on, the threads of the streams notice the end of the run.
    joined: AtomicBool,
    closing: AtomicBool,
}

/// Joins the group, reads each stream in its own thread, and leaves the group.
///
/// Deletes a temporary group. `join` creates the streams.
pub(crate) fn run(
    settings: &Settings,
    join: impl FnOnce(&ConsumerConnector) -> Result<Vec<MessageStream>, Error>,
    ending: &Ending,
    progress: &MessageProgress,
    read: impl Fn(&ConsumerConnector, usize, &mut MessageStream) + Sync,
) -> Result<(), ExitError> {
    let connector = ConsumerConnector::connect(settings.config.clone())
        .map_err(|error| ExitError::library(&error))?;
    ending.defer_signals();
    let session = ConnectorRun {
        connector,
        settings,
        ending,
        progress,
        joined: AtomicBool::new(false),
        closing: AtomicBool::new(false),
    };
    let uncommitted = thread::scope(|scope| {
        let watch = scope.spawn(|| session.watch());
        let streams = session.join_and_read(join, &read);
        session.closing.store(true, Ordering::SeqCst);
        session.connector.shutdown();
        drop(streams);
        watch.join().unwrap_or_default()
    });
    let is_in_kafka = settings.config.group_coordination() == GroupCoordination::Kafka;
    match uncommitted {
        // The brokers delete the group after `offsets.retention.minutes`.
        _ if settings.is_temporary && is_in_kafka => {}
        // ZooKeeper is usually down, and deleting the group would wait for the connection timeout.
        Some(Event::ShutdownIncomplete { .. }) if settings.is_temporary => {
            log::warn!("temporary group {} stays", settings.config.group_id());
        }
        _ if settings.is_temporary => delete(settings),
        // The library has logged the cause.
        Some(_) => ending.fail(ExitError::Runtime(UNCOMMITTED.into())),
        None => {}
    }
    ending.outcome()
}

impl ConnectorRun<'_> {
    /// Returns the streams, which must exist until the shutdown. Empty if joining failed.
    fn join_and_read(
        &self,
        join: impl FnOnce(&ConsumerConnector) -> Result<Vec<MessageStream>, Error>,
        read: &(impl Fn(&ConsumerConnector, usize, &mut MessageStream) + Sync),
    ) -> Vec<MessageStream> {
        let made = join(&self.connector);
        self.joined.store(true, Ordering::SeqCst);
        let mut streams = match made {
            Ok(streams) => streams,
            Err(error) => {
                // After the end of the run, the error comes from the watching thread, which closed the connector.
                if !self.ending.is_due() {
                    let failure = ExitError::library(&error);
                    self.ending.fail(failure);
                }
                return Vec::new();
            }
        };
        thread::scope(|scope| {
            for (number, stream) in streams.iter_mut().enumerate() {
                let thread = thread::Builder::new().name(format!("stream-{number}"));
                let body = move || {
                    read(&self.connector, number, stream);
                    // Consumes the last batch. Otherwise the shutdown would wait for it, and the next run repeat it.
                    let _ = stream.next_batch(BatchLimits {
                        messages: Some(0),
                        ..BatchLimits::default()
                    });
                };
                if let Err(error) = thread.spawn_scoped(scope, body) {
                    let failure = ExitError::runtime("starting a thread for a stream", &error);
                    return self.ending.fail(failure);
                }
            }
        });
        streams
    }

    /// Reads events until the connector is closed. Returns the failure of the last commit.
    fn watch(&self) -> Option<Event> {
        let events = self.connector.events();
        let mut uncommitted = None;
        let mut wait_report = WaitReport::new(self.settings);
        let mut rebalance_report = RebalanceReport::default();
        loop {
            let closed = self.connector.state() == ConnectorState::ShutDown;
            match events.next_timeout(SLICE) {
                Some(event) => {
                    let last = self.closing.load(Ordering::SeqCst);
                    // Both events mean that the last offsets may not be committed.
                    let failed = matches!(
                        event,
                        Event::CommitFailed { .. } | Event::ShutdownIncomplete { .. }
                    );
                    if last && failed {
                        uncommitted = Some(event);
                    }
                }
                None if closed => return uncommitted,
                None => {}
            }
            wait_report.update(&self.connector, self.settings);
            if self.settings.config.group_coordination() == GroupCoordination::Kafka {
                rebalance_report.update(self.connector.state());
            }
            if self.progress.is_shown() {
                self.progress.set_left(self.unread());
            }
            if self.ending.is_due() && !self.joined.load(Ordering::SeqCst) {
                // Ends the first rebalance, which can wait for other members.
                self.connector.shutdown();
            }
        }
    }

    /// Returns the number of messages between the positions and the ends of the logs.
    fn unread(&self) -> u64 {
        let partitions = self.connector.stats().partitions;
        let of_partition = |it: &PartitionStats| {
            let left = it.high_watermark?.saturating_sub(it.consumed?);
            u64::try_from(left).ok()
        };
        partitions.iter().filter_map(of_partition).sum()
    }
}

fn delete(settings: &Settings) {
    let group = settings.config.group_id();
    match GroupAdmin::connect(&settings.config).and_then(|admin| admin.delete(group, None)) {
        Ok(()) => log::info!("temporary group {group} deleted"),
        Err(error) => log::warn!("temporary group {group} stays: {}", error.chain()),
    }
}

/// Duration of a slow rebalance. By default, a usual one takes about 3 seconds.
const SLOW_REBALANCE: Duration = Duration::from_secs(5);

/// Reports a slow rebalance in a group that a broker coordinates.
#[derive(Default)]
struct RebalanceReport {
    state: Option<ConnectorState>,
    /// `None` outside a rebalance, and after its report.
    due: Option<Instant>,
}

impl RebalanceReport {
    fn update(&mut self, state: ConnectorState) {
        if self.state.as_ref() != Some(&state) {
            let is_rebalancing = matches!(
                state,
                ConnectorState::Rebalancing {
                    failed_attempts: 0,
                    ..
                }
            );
            self.due = is_rebalancing.then(|| Instant::now() + SLOW_REBALANCE);
            self.state = Some(state);
        } else if self.due.take_if(|due| *due <= Instant::now()).is_some() {
            log::warn!(
                "still rebalancing: the coordinator may be waiting for all members to rejoin, \
                 and for a crashed one until its session.timeout.ms has passed"
            );
        }
    }
}

/// Time without a message before the report.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// Reports once that all partitions were read to the end before the first message arrived.
#[derive(Debug)]
pub(crate) struct WaitReport {
    is_due: bool,
    /// Start of the wait. `None` while there is something to read.
    since: Option<Instant>,
}

impl WaitReport {
    /// Reports only runs without an end, and only on a terminal.
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            is_due: !settings.config.stop_at_end() && io::stderr().is_terminal(),
            since: None,
        }
    }

    pub(crate) fn update(&mut self, connector: &ConsumerConnector, settings: &Settings) {
        if !self.is_due {
            return;
        }
        let stats = connector.stats();
        let is_at_end =
            |it: &PartitionStats| it.high_watermark.is_some() && it.consumed == it.high_watermark;
        if stats.messages > 0 {
            self.is_due = false;
        } else if stats.partitions.is_empty() || !stats.partitions.iter().all(is_at_end) {
            self.since = None;
        } else if self.since.get_or_insert_with(Instant::now).elapsed() >= REPORT_DELAY {
            self.is_due = false;
            let reason = reason(settings, &stats.partitions);
            print_status(&format!("kzc: waiting for new messages{reason}"));
        }
    }
}

fn reason(settings: &Settings, partitions: &[PartitionStats]) -> String {
    let config = &settings.config;
    let has_offsets =
        config.auto_commit_enable() || partitions.iter().any(|it| it.committed.is_some());
    if partitions.iter().all(|it| it.consumed == Some(0)) {
        String::from("; there are none yet")
    } else if has_offsets && !settings.is_temporary {
        format!(
            "; group {} has offsets, where it continues\n\
             kzc: to read old messages, use --from-beginning with another --group",
            config.group_id()
        )
    } else if config.auto_offset_reset() == AutoOffsetReset::Largest {
        String::from("; --from-beginning also reads old ones")
    } else {
        String::new()
    }
}
