//! Searches jobs and resets by time, on logs with a past. There are no faults, so each result is known in advance.

use std::fmt;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::admin::{GroupAdmin, ResetTarget, TopicSelection};
use crate::cluster::OFFSETS_TOPIC;
use crate::configuration::IsolationLevel;
use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::monitoring::{Event, IncompleteReason};
use crate::protocol::OffsetTime;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::old_logs::{
    OldCluster, OldLog, PRESENT, Past, UPGRADE, system_time, timed_message,
};
use crate::tests::kit::{GROUP, TOPIC, connect, events_so_far, orders};
use crate::tests::search::search;
use crate::tests::simulator::{SimulatedCluster, simulate_seed};
use crate::{
    ConsumerConfigBuilder, ConsumerConnector, Error, MessageStream, StreamError, TopicScan,
};

#[test]
fn random_pasts_keep_the_rules() {
    search(80, OldTopic::random, |it| &mut it.runs, failure);
}

#[derive(Clone, Debug)]
struct OldTopic {
    /// Kafka 2.3 reports the times of its files, and 4.4 does not.
    version: BrokerVersion,
    /// `None` leaves the key unset.
    isolation: Option<IsolationLevel>,
    fails_on_loss: bool,
    /// Of each partition.
    pasts: Vec<Past>,
    runs: Vec<TimedRun>,
}

/// Times are in milliseconds after [`PRESENT`].
#[derive(Clone, Copy, Debug)]
enum TimedRun {
    /// A producer writes the next message, 10 ms after the last one, to this partition.
    Produce(usize),
    /// The same for a late event, which is older than all times of the runs.
    ProduceLate(usize),
    /// A job without a group, and then a scan, reads from a time, and until another one or the end.
    Window(i64, Option<i64>),
    /// A job of the group reads until a time.
    Until(i64),
    /// An operator plans to reset the group to a time.
    Rewind(i64),
}

/// What a job has done.
#[derive(Debug, Default, PartialEq, Eq)]
struct JobResult {
    is_refused: bool,
    /// The offsets of each partition.
    delivered: Vec<Vec<i64>>,
    /// The partitions with `TimeBeforeLog`, and the partitions that have failed for it.
    warned: Vec<i32>,
    failed: Vec<i32>,
    /// All other warnings and errors.
    others: Vec<String>,
}

/// A cluster, and what its logs contain.
struct OldWorld {
    topic: OldTopic,
    cluster: SimulatedCluster,
    logs: Vec<OldLog>,
    /// The offsets of the group.
    stored: Vec<i64>,
    time: i64,
}

impl OldTopic {
    fn random(random: &mut Random) -> Self {
        let pasts = Vec::from_iter((0..=random.below(3)).map(|_| pick(random, &Past::ALL)));
        let run = |_| {
            let mut times = [0; 2].map(|_| pick(random, &[-40, -30, -25, -20, -5, 0, 5, 25]));
            times.sort_unstable();
            match random.below(10) {
                0..2 => TimedRun::Produce(random.below(pasts.len())),
                2..5 => TimedRun::Window(times[0], Some(times[1])),
                5 => TimedRun::Window(times[1], None),
                6 => TimedRun::Until(times[1]),
                7 => TimedRun::Rewind(times[0]),
                _ => TimedRun::ProduceLate(random.below(pasts.len())),
            }
        };
        Self {
            runs: (0..6).map(run).collect(),
            version: pick(random, &[BrokerVersion::V2_3, BrokerVersion::V4_4]),
            isolation: pick(random, &[None, Some(IsolationLevel::ReadUncommitted)]),
            fails_on_loss: !random.is_one_in(4),
            pasts,
        }
    }
}

fn failure(topic: &OldTopic, seed: u64) -> Option<String> {
    let topic = topic.clone();
    let body = move || {
        let mut world = OldWorld::new(topic.clone());
        topic.runs.iter().find_map(|run| world.check(*run).err())
    };
    catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, body)))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
}

impl OldWorld {
    fn new(topic: OldTopic) -> Self {
        let builder = EmbeddedCluster::builder().version(topic.version);
        let cluster = SimulatedCluster::start(builder.topic(OFFSETS_TOPIC, 1, 1));
        cluster.create_old(TOPIC, topic.pasts.len().try_into().unwrap(), false);
        let fill = |(number, past): (i32, &Past)| {
            cluster.fill(&orders(number), *past, |it| it.to_string())
        };
        let logs = Vec::from_iter((0..).zip(&topic.pasts).map(fill));
        let stored = Vec::from_iter(logs.iter().map(|it| it.start));
        connect(cluster.consumer_config(GROUP))
            .commit_offsets_for((0..).map(orders).zip(stored.clone()))
            .unwrap();
        Self {
            topic,
            cluster,
            logs,
            stored,
            time: PRESENT,
        }
    }

    fn check(&mut self, run: TimedRun) -> Result<(), String> {
        match run {
            TimedRun::Produce(number) => {
                self.produce(number, self.time);
                self.time += 10;
                Ok(())
            }
            TimedRun::ProduceLate(number) => {
                // The manual states this limit of brokers before 3.0.
                let would_hide_messages = self.topic.version == BrokerVersion::V2_3
                    && self.topic.pasts[number] == Past::Compacted;
                if !would_hide_messages {
                    self.produce(number, PRESENT - 50);
                }
                Ok(())
            }
            TimedRun::Window(from, until) => {
                let (from, until) = (PRESENT + from, until.map(|it| PRESENT + it));
                compare(self.read_window(from, until), self.window(from, until))?;
                let mut right = self.window(from, until);
                // A scan only logs its events.
                right.warned.clear();
                compare(self.scan(from, until), right)
            }
            TimedRun::Until(time) => {
                let Some(ends) = self.ends(Some(PRESENT + time)) else {
                    return compare(self.read_until(PRESENT + time), JobResult::refused());
                };
                let right = self.job(&self.stored, &ends);
                (self.stored.iter_mut().zip(ends)).for_each(|(it, end)| *it = end.max(*it));
                compare(self.read_until(PRESENT + time), right)
            }
            TimedRun::Rewind(time) => {
                let admin = GroupAdmin::connect(&self.config().build().unwrap()).unwrap();
                let (all, target): ([TopicSelection; 0], _) =
                    ([], ResetTarget::Time(PRESENT + time));
                let plan = admin.plan_reset(GROUP, &all, &target, false).unwrap();
                let planned = Vec::from_iter(plan.changes.values().map(|it| it.new));
                compare(planned, self.starts(PRESENT + time, false))
            }
        }
    }

    fn produce(&mut self, number: usize, time: i64) {
        let (partition, log) = (orders(number.try_into().unwrap()), &mut self.logs[number]);
        self.cluster.append(&partition, timed_message("new", time));
        log.messages.push((log.end, Some(time)));
        log.end += 1;
    }

    fn read_window(&self, from: i64, until: Option<i64>) -> JobResult {
        let config = self.config().stop_at_time(until).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let partitions = || (0..).map(orders).take(self.logs.len());
        let Ok(mut streams) = connector.create_message_streams_for(partitions(), 1) else {
            return JobResult::refused();
        };
        let times = partitions().map(|it| (it, OffsetTime::Timestamp(from)));
        for (partition, offset) in connector.offsets_for_times(times).unwrap() {
            connector.seek(&partition, offset).unwrap();
        }
        self.read(&connector, streams.remove(0))
    }

    fn scan(&self, from: i64, until: Option<i64>) -> JobResult {
        let mut scan = TopicScan::new(TOPIC)
            .since(system_time(from))
            .fail_on_data_loss(self.topic.fails_on_loss);
        if let Some(until) = until {
            scan = scan.until(system_time(until));
        }
        match scan.open(self.config()) {
            Err(Error::InvalidArgument { name: "until", .. }) => JobResult::refused(),
            stream => self.read_stream(stream.unwrap()),
        }
    }

    fn read_until(&self, time: i64) -> JobResult {
        let connector = connect(self.config().stop_at_time(Some(time)));
        match connector.create_message_stream(TOPIC) {
            Ok(stream) => self.read(&connector, stream),
            Err(_) => JobResult::refused(),
        }
    }

    fn read_stream(&self, stream: MessageStream) -> JobResult {
        let mut result = JobResult {
            delivered: vec![Vec::new(); self.logs.len()],
            ..JobResult::default()
        };
        for message in stream {
            match &message {
                Ok(it) => {
                    result.delivered[usize::try_from(it.partition()).unwrap()].push(it.offset())
                }
                Err(
                    error @ StreamError::Incomplete {
                        topic_partition, ..
                    },
                ) if error.incomplete_reason() == Some(IncompleteReason::MissingMessages) => {
                    result.failed.push(topic_partition.partition());
                }
                Err(error) => result.others.push(error.to_string()),
            }
        }
        result.failed.sort_unstable();
        result
    }

    /// As `read_stream`, with the counters and events of the connector.
    fn read(&self, connector: &ConsumerConnector, stream: MessageStream) -> JobResult {
        let mut result = self.read_stream(stream);
        // These logs were shortened before the first run, so nothing expires after a position.
        if connector.stats().losses > 0 {
            result.others.push(String::from("a loss was counted"));
        }
        connector.shutdown();
        for event in events_so_far(connector).filter(|it| it.level() <= log::Level::Warn) {
            match event {
                Event::TimeBeforeLog {
                    topic_partition, ..
                } => result.warned.push(topic_partition.partition()),
                event => result.others.push(event.to_string()),
            }
        }
        result
    }

    fn config(&self) -> ConsumerConfigBuilder {
        let mut config = self.cluster.consumer_config(GROUP).stop_at_end(true);
        if let Some(level) = self.topic.isolation {
            config = config.isolation_level(level);
        }
        let accepts_losses = !self.topic.fails_on_loss;
        config.properties(accepts_losses.then_some(("fail.on.data.loss", "false")))
    }

    /// Returns the right result of a job without a group.
    fn window(&self, from: i64, until: Option<i64>) -> JobResult {
        let Some(ends) = self.ends(until) else {
            return JobResult::refused();
        };
        let mut right = self.job(&self.starts(from, until.is_some()), &ends);
        let has_older = |log: &OldLog| match preceding(log, from) {
            Some(None) => self.is_file_older(log, from),
            stamped => stamped.is_some(),
        };
        for (number, log) in (0..).zip(&self.logs) {
            if log.start > 0 && log.messages.first().is_none_or(|it| it.1 > Some(from)) {
                let is_quiet = log.messages.is_empty() && self.logs.iter().any(has_older);
                right.warned.push(number);
                right
                    .failed
                    .extend((self.topic.fails_on_loss && !is_quiet).then_some(number));
            }
        }
        right
    }

    fn job(&self, starts: &[i64], ends: &[i64]) -> JobResult {
        let offsets = |(log, range): (&OldLog, Range<i64>)| {
            let all = log.messages.iter().map(|it| it.0);
            all.filter(|it| range.contains(it)).collect()
        };
        let ranges = starts.iter().zip(ends).map(|(start, end)| *start..*end);
        JobResult {
            delivered: self.logs.iter().zip(ranges).map(offsets).collect(),
            ..JobResult::default()
        }
    }

    fn starts(&self, time: i64, is_window: bool) -> Vec<i64> {
        let start = |log| self.exact(log, time, is_window).unwrap_or(log.start);
        self.logs.iter().map(start).collect()
    }

    /// `None` if the job must be refused.
    fn ends(&self, time: Option<i64>) -> Option<Vec<i64>> {
        let end = |log: &OldLog| time.map_or(Some(log.end), |it| self.exact(log, it, true));
        self.logs.iter().map(end).collect()
    }

    /// Returns the offset of a time. `None` if messages without timestamps before it can be of that time.
    fn exact(&self, log: &OldLog, time: i64, is_window: bool) -> Option<i64> {
        let offset = log.offset_at(time);
        let is_omitted =
            self.topic.version == BrokerVersion::V4_4 && is_window && offset == log.end;
        (preceding(log, time) != Some(None) || self.is_file_older(log, time) || is_omitted)
            .then_some(offset)
    }

    /// Returns whether the broker reports that the last file was written before `time`.
    fn is_file_older(&self, log: &OldLog, time: i64) -> bool {
        let is_quiet = log.messages.iter().all(|it| it.1.is_none());
        self.topic.version == BrokerVersion::V2_3 && is_quiet && UPGRADE < time
    }
}

/// Returns the timestamp of the message before the offset of `time`, if there is such a message.
fn preceding(log: &OldLog, time: i64) -> Option<Option<i64>> {
    let offset = log.offset_at(time);
    log.messages.iter().rfind(|it| it.0 < offset).map(|it| it.1)
}

fn compare<T: PartialEq + fmt::Debug>(found: T, right: T) -> Result<(), String> {
    if found == right {
        return Ok(());
    }
    Err(format!("time: a run has {found:?}, not {right:?}"))
}

impl JobResult {
    fn refused() -> Self {
        Self {
            is_refused: true,
            ..Self::default()
        }
    }
}

impl fmt::Display for OldTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
