//! Creates the streams for the topics, partitions or ranges that the command line selects.
//!
//! A run without a group opens them with the library's `scan`. If it has an end, it reads its good partitions beside
//! denied or unreachable ones, and then fails.

use std::time::Duration;

use kafka_zk_consumer::configuration::Topics;
use kafka_zk_consumer::for_kzc::scan::{self, LeftOut, Plan, Source, Start};
use kafka_zk_consumer::for_kzc::{self, Retries};
use kafka_zk_consumer::monitoring::IncompleteReason;
use kafka_zk_consumer::{
    ConsumerConfig, ConsumerConnector, Error, MessageStream, StreamError, TopicFilter,
    TopicPartition,
};

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::files::ranges_file::RangesFile;
use crate::cli::session::missing_topics::with_missing_topics;
use crate::cli::settings::Settings;

/// What a run reads.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) selection: Selection,
    pub(crate) start: Start,
    /// The number of streams for each topic.
    pub(crate) streams: usize,
    /// Whether the run has `--max-messages` or `--timeout-ms`. The key `consumer.timeout.ms` does not count.
    pub(crate) has_limit: bool,
}

/// The topics, partitions or ranges of a run.
#[derive(Debug)]
pub(crate) enum Selection {
    Topics(Vec<String>),
    Filter(TopicFilter),
    /// The partition with this number in each topic.
    Partition(Vec<String>, i32),
    Ranges(RangesFile),
}

impl Subscription {
    /// Creates the streams. Passes an error to `report` for each partition that a run with an end leaves out.
    pub(crate) fn create_streams(
        &self,
        connector: &ConsumerConnector,
        settings: &Settings,
        ending: &Ending,
        report: &dyn Fn(StreamError),
    ) -> Result<Vec<MessageStream>, ExitError> {
        let config = &settings.config;
        let retries = ending.retries(self.retry_time(config), Some("stop.wait.ms"));
        let scan = ScanStart {
            subscription: self,
            connector,
            config,
            retries,
            report,
        };
        let created = match &self.selection {
            Selection::Topics(names) if settings.has_group => {
                let counts = names.iter().map(|topic| (topic.as_str(), self.streams));
                let by_topic = connector.create_message_streams(counts);
                by_topic.map(|it| it.into_values().flatten().collect())
            }
            Selection::Filter(filter) if settings.has_group => {
                connector.create_message_streams_by_filter(filter, self.streams)
            }
            Selection::Topics(names) => scan.of_topics(names.into()),
            Selection::Filter(filter) => scan.of_topics(filter.into()),
            Selection::Partition(names, number) => {
                let partitions = names
                    .iter()
                    .map(|it| TopicPartition::new(it.as_str(), *number));
                scan.of_partitions(partitions.collect(), None, 1)
            }
            Selection::Ranges(file) => {
                let created =
                    connector.create_message_streams_for_ranges(file.ranges(), self.streams);
                return created.map_err(|error| file.locate(&error));
            }
        };
        created.map_err(|error| with_missing_topics(&error, self.names(), config))
    }

    /// Returns the topics of `--topic`.
    fn names(&self) -> &[String] {
        match &self.selection {
            Selection::Topics(names) | Selection::Partition(names, _) => names,
            Selection::Filter(_) | Selection::Ranges(_) => &[],
        }
    }

    /// Returns how long the start waits for brokers and leaders. A sample or a tail needs its start at once.
    fn retry_time(&self, config: &ConsumerConfig) -> Duration {
        let is_hurried = self.has_limit || config.consumer_timeout().is_some();
        match self.start {
            Start::Offset(_) | Start::Last(_) => Duration::ZERO,
            Start::Time(_) if is_hurried || !config.stop_at_end() => Duration::ZERO,
            Start::Time(_) | Start::Reset => config.stop_wait(),
        }
    }
}

/// The start of a run without a group.
struct ScanStart<'a> {
    subscription: &'a Subscription,
    connector: &'a ConsumerConnector,
    config: &'a ConsumerConfig,
    /// One limit for all requests before the first message.
    retries: Retries<'a>,
    report: &'a dyn Fn(StreamError),
}

impl ScanStart<'_> {
    fn of_topics(&self, topics: Topics) -> Result<Vec<MessageStream>, Error> {
        let Subscription { start, streams, .. } = *self.subscription;
        let names = self.subscription.names();
        let list = || {
            self.retries
                .run(|| scan::list(self.connector, &topics, &[], |_, _| Vec::new()))
        };
        if !self.config.stop_at_end() {
            // A tail adds an omitted partition later, but from its oldest message. So one with a start waits for it.
            if start != Start::Reset {
                list()?;
            }
            // The last messages of a named topic must exist, so a missing one is probably misspelt.
            let outlasts_topics = names.is_empty() || !matches!(start, Start::Last(_));
            return self.open(
                Source::Tail {
                    topics,
                    outlasts_topics,
                },
                streams,
            );
        }

        let listing = list()?;
        let partitions = listing.partitions();
        let mut is_whole = true;
        for left_out in listing.left_out {
            match left_out {
                LeftOut::Denied(topic, error) if !partitions.is_empty() => {
                    // The error needs a partition. The ACL hides their number, but each topic has a partition 0.
                    let (first, kind) = (TopicPartition::new(topic, 0), IncompleteReason::Denied);
                    (self.report)(for_kzc::omitted_partition(first, kind, error.chain()));
                    is_whole = false;
                }
                LeftOut::NoMatch(error)
                | LeftOut::Missing(_, error)
                | LeftOut::Denied(_, error) => return Err(error),
                LeftOut::Omitted(_) => {}
            }
        }
        let streams = streams.saturating_mul(names.len().max(1));
        self.of_partitions(partitions, is_whole.then_some(topics), streams)
    }

    /// Opens `partitions`, which are all of the `whole` topics if those are given.
    fn of_partitions(
        &self,
        mut partitions: Vec<TopicPartition>,
        mut whole: Option<Topics>,
        streams: usize,
    ) -> Result<Vec<MessageStream>, Error> {
        // With any other start, the job itself waits for the leaders.
        let needs_leaders = matches!(self.subscription.start, Start::Time(_) | Start::Last(_));
        if needs_leaders && self.config.stop_at_end() {
            for error in scan::omit_unreachable(self.connector, &mut partitions, &self.retries)? {
                (self.report)(error);
                whole = None;
            }
        }
        match whole {
            Some(topics) => self.open(Source::WholeTopics(topics, partitions), streams),
            None => self.open(Source::Partitions(partitions), streams),
        }
    }

    fn open(&self, source: Source, streams: usize) -> Result<Vec<MessageStream>, Error> {
        let plan = Plan {
            source,
            start: self.subscription.start,
            streams,
            is_sample: self.subscription.has_limit,
            needs_timestamps: false,
        };
        scan::open(self.connector, &plan, &self.retries)
    }
}
