//! Reads topics once, without a group.
//!
//! A scan only starts an ordinary job on chosen partitions, so it adds no work for each message.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::cluster::TopicPartition;
use crate::config::{AutoOffsetReset, ConsumerConfig, ConsumerConfigBuilder};
use crate::consumer::{ConsumerConnector, StoreChoice, Topics};
use crate::error::{Error, Truncated};
use crate::job::LeftOut;
use crate::offsets::{Checkpoint, MemoryOffsets};
use crate::retries::Retries;
use crate::scan::continuation::{self, Continuation};
use crate::scan::listing::list;
use crate::scan::opening::{Plan, Source, open};
use crate::scan::refusal::{Refusal, refuse};
use crate::scan::start::Start;
use crate::stream::MessageStream;
use crate::sync;
use crate::thread;

/// Pause that lets the clock pass an `until` that was rounded up to the next millisecond.
const ROUNDING_WAIT: Duration = Duration::from_millis(2);

/// Reads whole topics or a time window once, without a group.
///
/// Known losses and stalled partitions end the stream with [`Incomplete`](crate::StreamError::Incomplete). Check each
/// item, because `count()` counts errors too. The stream's `commit` stores nothing; to continue where the last scan has
/// ended, use [`after`](Self::after).
///
/// ```no_run
/// use kafka_zk_consumer::{ConsumerConfig, TopicScan};
///
/// fn run(start: std::time::SystemTime, end: std::time::SystemTime) -> Result<(), Box<dyn std::error::Error>> {
///     let config = ConsumerConfig::builder().load("consumer.properties")?;
///     for message in TopicScan::new("orders").since(start).until(end).open(config)? {
///         println!("{}", message?.offset());
///     }
///     Ok(())
/// }
/// ```
///
/// A window can be wrong in some [rare cases](Self#rare-cases-of-a-window).
#[derive(Clone, Debug)]
pub struct TopicScan {
    topics: Topics,
    after: Option<Checkpoint>,
    since: Option<SystemTime>,
    until: Option<SystemTime>,
    fail_on_data_loss: bool,
}

impl TopicScan {
    /// Selects whole logs.
    #[must_use]
    pub fn new(topics: impl Into<Topics>) -> Self {
        Self {
            topics: topics.into(),
            after: None,
            since: None,
            until: None,
            fail_on_data_loss: true,
        }
    }

    /// Continues where the scan of `checkpoint` has ended. [`MessageStream::checkpoint`] then returns the next one.
    ///
    /// A chain of such scans delivers no message twice, and omits none that the log still has. Begin it with
    /// `Checkpoint::default()`. A scan has no checkpoint before its end, so one that stops early begins again.
    ///
    /// - Partitions and topics that the checkpoint lacks start at their oldest message. A topic that the scan does not
    ///   select keeps its entries, and so does a deleted one.
    /// - If an ACL hides a topic of the checkpoint from a filter, `open` fails. But with `bootstrap.servers`, all brokers
    ///   before Kafka 1.0 make such a topic look deleted, so the scan succeeds without it if another topic matches.
    /// - [`since`](Self::since) applies only to the default checkpoint. [`until`](Self::until) is searched from the
    ///   checkpoint on, and the next scan gets any message that arrives late.
    /// - The scan ends at an [open transaction](crate::manual::jobs#open-transactions), as the job of a group does.
    #[must_use]
    pub fn after(mut self, checkpoint: Checkpoint) -> Self {
        self.after = Some(checkpoint);
        self
    }

    /// Starts each partition at its first message of this time or later.
    ///
    /// Messages without timestamps can [move the start back](Self#messages-without-timestamps).
    #[must_use]
    pub fn since(mut self, time: impl Into<SystemTime>) -> Self {
        self.since = Some(time.into());
        self
    }

    /// [Ends](ConsumerConfigBuilder::stop_at_time) each partition before its first message of this time or later.
    ///
    /// A message that is stamped before this time, but arrives after the scan, can be missing from the next window too.
    /// So with [`since`](Self::since), `open` waits until this time is a minute old, unless each partition has a later
    /// message. With [`fail_on_data_loss(false)`](Self::fail_on_data_loss), it only warns. A scan
    /// [after a checkpoint](Self::after) needs no wait.
    #[must_use]
    pub fn until(mut self, time: impl Into<SystemTime>) -> Self {
        self.until = Some(time.into());
        self
    }

    /// Sets whether the stream fails if messages of the scan may be missing. The default is `true`.
    ///
    /// The causes are retention that [may have passed](Self#deleted-messages) `since`, a timestamp in the
    /// future that ends the window, and a partition that the brokers
    /// [omit or list too late](crate::ConsumerConnector#while-a-cluster-starts).
    ///
    /// With `false`, a scan with a [checkpoint](Self::after) also continues after offsets that expire before or while
    /// it runs, with a warning.
    #[must_use]
    pub fn fail_on_data_loss(mut self, fails: bool) -> Self {
        self.fail_on_data_loss = fails;
        self
    }

    /// Connects, and returns one stream for all existing partitions.
    ///
    /// Needs no `group.id`. Overrides `auto.offset.reset`, `stop.at.end`, `stop.at.time`, `fail.on.data.loss` and
    /// `consumer.timeout.ms`. A file's `consumed.on=ack` applies, so the scan then fails unless you acknowledge each
    /// message.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if `until` is in the future or before `since`, or a time is before 1970. Also for a
    /// time in a log without timestamps, as before Kafka 0.10.1.
    ///
    /// [`Error::InvalidArgument`] also if the checkpoint does not fit the logs, as far as the brokers can show that: an
    /// offset has expired or is past the end, a partition is missing, or the topic, the cluster or the last
    /// messages are other ones. The error names the partition and the fix. An added partition whose log begins after
    /// offset 0 counts as expired.
    ///
    /// [`Error::OpenTransaction`] if a transaction that hides messages before `until` stays open for `stop.wait.ms`.
    /// Without `until`, the stream delivers the readable messages first, and then waits.
    ///
    /// After any [wait for omitted partitions](ConsumerConnector::describe_topics), missing or denied topics fail at
    /// once, and retriable errors are retried for `stop.wait.ms`.
    ///
    /// # Rare cases of a window
    /// These cases also concern the times of `kzc`, `stop.at.time` and
    /// [`offsets_for_times`](ConsumerConnector::offsets_for_times). **In several of them, a window is wrong although
    /// its run succeeds.**
    ///
    /// ## Deleted messages
    /// If retention has shortened a log, and its oldest message is newer than the start time, a part of your window may
    /// be gone. The run then requests the retention of the topic. If `retention.ms` covers the start and
    /// `retention.bytes` is -1, it succeeds, and only warns that `the start time is before the log`. It cannot see that
    /// the retention was raised after a loss, or that a tool has deleted records. `retention.ms=-1` does not count as
    /// covering the start, because something other than retention has then shortened the log.
    ///
    /// Otherwise the run fails, also before Kafka 0.11 and without the right DESCRIBE_CONFIGS. If you know that the
    /// window is complete, call [`fail_on_data_loss(false)`](Self::fail_on_data_loss).
    ///
    /// An emptied partition may only have been quiet. So if the same lookup finds an older message in another partition
    /// of the topic, the run only warns, too. `kzc consume --quiet` hides the warning if the retention covers the
    /// start, in a run without an end, and with `--fail-on-data-loss=false`. For an emptied partition, it also does so
    /// on Kafka 4, and if the topic still has a file from before the start, which retention would have deleted first.
    ///
    /// If a log has no timestamps, a job can succeed although a part of its window is gone. So keep the retention well
    /// above the age of your window, or use a group.
    ///
    /// ## Messages without timestamps
    /// Brokers before 0.10.1, or with an `inter.broker.protocol.version` before 0.10, and logs in message format 0 know
    /// only when each segment file was last written. A scan then fails. Any other lookup warns once per log, and
    /// returns the start of the newest segment that is at least a second older than the time, or else of the log. That
    /// is never too late, but can be days early with the default `log.segment.bytes` of 1 GiB, so filter the messages
    /// yourself.
    ///
    /// Producers before 0.10 write no timestamps into newer logs either. If such a message precedes the result, a start
    /// moves back in the same way, and an end time is refused, unless the log was last written before the time.
    ///
    /// Kafka 4 does not report the times of files, so there the start moves back to the oldest message. But a window
    /// with a past end omits such messages at the end of a partition. It warns that they `have no timestamps`; read
    /// them by their offsets.
    ///
    /// ## Compacted logs
    /// If compaction has left a segment without timestamps, a broker can miss all later messages (KAFKA-6662). The
    /// lookup usually notices that, and then searches the log from its start.
    ///
    /// Before Kafka 3.0, the lookup misses that fault if the last message is a late event, older than the time, and
    /// returns the end of the log. The window can then be empty or too long, without a warning, so read such a topic in
    /// a group.
    ///
    /// ## Other cases
    /// - One timestamp that is far too late ends its window early, and empties the following windows of its partition.
    ///   While that timestamp is in the future, each of these runs fails; afterwards it can only
    ///   [warn](crate::monitoring::Event::FutureTimestamp). Read the rest by offset, or use `kzc archive --by-day`.
    /// - A window cannot notice that its topic was created again before the run, or that its log has [lost its
    ///   end](crate::manual::guarantees#the-log-loses-its-end).
    /// - By default, a lookup skips aborted messages, and returns an earlier offset if an open transaction hides the
    ///   message.
    /// - If `kzc` has only `--until-time`, `--property auto.offset.reset=largest` applies. In a job, `--from-time`
    ///   waits up to `stop.wait.ms` for missing leaders, except with `--timeout-ms` or `--max-messages`.
    pub fn open(&self, config: ConsumerConfigBuilder) -> Result<MessageStream, Error> {
        let since = self
            .effective_since()
            .map(|it| to_millis("since", it))
            .transpose()?;
        let until = self.until.map(|it| to_millis("until", it)).transpose()?;
        self.check_until()?;
        let config = self.job_config(config, until)?;
        if until.is_some_and(|it| it >= sync::unix_millis()) {
            // Rounding has moved the end into the future, for which the job would warn and skip its checks of the log.
            thread::wait(ROUNDING_WAIT);
        }

        // The connection and all lookups share one limit.
        let retries = Retries::new(config.stop_wait(), Some("stop.wait.ms"), |time| {
            thread::wait(time);
            true
        });
        let store = Arc::new(MemoryOffsets::default());
        let choice = || match self.after {
            Some(_) => StoreChoice::Continued(Arc::clone(&store)),
            None => StoreChoice::Unused,
        };
        let connector = retries.run(|| ConsumerConnector::connect_to(config.clone(), choice()))?;
        let nothing = Checkpoint::default();
        let known = self.after.as_ref().unwrap_or(&nothing);
        let read_before = Vec::from_iter(known.read_topics().cloned());
        let known_partitions =
            |topic: &str, found: &_| continuation::known_partitions(known, topic, found);
        let listing =
            retries.run(|| list(&connector, &self.topics, &read_before, known_partitions))?;
        let partitions = listing.partitions();
        let continuation = Continuation::new(known, listing.topics)?;
        self.check_left_out(listing.left_out, known)?;
        if self.after.is_some() {
            store.fill(retries.run(|| continuation.find_starts(&connector.core, &partitions))?);
        }
        let plan = self.plan(partitions, since);
        let (mut streams, _) = open(&connector, &plan, &retries).map_err(with_method_name)?;
        let mut stream = streams.pop().ok_or(Error::Closed)?;
        if self.after.is_some() {
            stream.set_continued(continuation.next);
        }
        Ok(stream)
    }

    /// Fails unless the scan can do without all that its listing has `left_out`.
    fn check_left_out(&self, left_out: Vec<LeftOut>, known: &Checkpoint) -> Result<(), Error> {
        let has_filter = self.topics.is_filter();
        let mut missing = Vec::new();
        for it in left_out {
            match it {
                // The topic keeps its entry. A starting cluster can omit it, and its messages would then count twice.
                LeftOut::Missing(topic, _) if has_filter => missing.push(topic),
                LeftOut::Denied(topic, _) if has_filter && known.topic(&topic).is_some() => {
                    return Err(refuse(&[Refusal::denied(topic)]));
                }
                other => other.into_result()?,
            }
        }
        if !missing.is_empty() {
            info!(
                "the cluster does not list {}; the checkpoint keeps those offsets",
                Truncated(&missing)
            );
        }
        Ok(())
    }

    fn plan(&self, partitions: Vec<TopicPartition>, since: Option<i64>) -> Plan {
        // The next scan of a chain reads a partition that this one has missed, from offset 0. That does not help after
        // a first scan: the next one would ignore `since` there, and refuse a shortened log.
        let source = if self.is_first() {
            Source::WholeTopics(self.topics.clone(), partitions)
        } else {
            Source::Partitions(partitions)
        };
        Plan {
            source,
            start: since.map_or(Start::Reset, Start::Time),
            streams: 1,
            is_sample: false,
            needs_exact_starts: true,
        }
    }

    /// Whether the scan continues no earlier one.
    fn is_first(&self) -> bool {
        self.after.as_ref().is_none_or(Checkpoint::is_default)
    }

    fn effective_since(&self) -> Option<SystemTime> {
        if self.is_first() { self.since } else { None }
    }

    /// Fails for a window that is reversed or has not ended, because its result would look complete.
    fn check_until(&self) -> Result<(), Error> {
        let Some(until) = self.until else {
            return Ok(());
        };
        if let Some(since) = self.effective_since()
            && let Err(reversed) = until.duration_since(since)
        {
            let difference = reversed.duration();
            let reason = format!("the time is {difference:?} before `since`; swap the two times");
            return Err(Error::invalid_argument("until", reason));
        }
        if let Err(future) = until.elapsed() {
            let reason = format!(
                "the time is {:.3?} in the future; wait until the window has ended, or omit `until`",
                future.duration()
            );
            return Err(Error::invalid_argument("until", reason));
        }
        Ok(())
    }

    /// Replaces the keys with which the property file of a service would change the result of the scan.
    fn job_config(
        &self,
        mut config: ConsumerConfigBuilder,
        until: Option<i64>,
    ) -> Result<ConsumerConfig, Error> {
        if config.get("group.id").is_none_or(|it| it.trim().is_empty()) {
            config = config.group_id("topic-scan");
        }
        // A scan with a checkpoint has chosen all its starts, and any reset would repeat or skip messages.
        let reset = match self.after {
            Some(_) => AutoOffsetReset::None,
            None => AutoOffsetReset::Smallest,
        };
        config
            .auto_offset_reset(reset)
            .stop_at_end(true)
            .stop_at_time(until)
            .fail_on_data_loss(self.fail_on_data_loss)
            .consumer_timeout(None)
            .build()
    }
}

/// Returns milliseconds since 1970. Rounds up, because a timestamp of 5 ms is before the time 5.3 ms.
fn to_millis(method: &'static str, time: SystemTime) -> Result<i64, Error> {
    let Ok(age) = time.duration_since(UNIX_EPOCH) else {
        let reason = format!("the time is before 1970; pass a later one, or omit `{method}`");
        return Err(Error::invalid_argument(method, reason));
    };
    Ok(i64::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(i64::MAX))
}

/// Makes the refusal of an end time name `until`, because the caller has not set the key.
fn with_method_name(error: Error) -> Error {
    match error {
        Error::InvalidConfig { key, reason } if key == "stop.at.time" => {
            Error::invalid_argument("until", reason)
        }
        error => error,
    }
}
