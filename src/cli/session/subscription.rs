//! Creates the streams for the topics, partitions or ranges that the command line selects.
//!
//! A run without a group opens them with the library's `scan`. If it has an end, it reads its good partitions despite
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
        let open = |source, streams| {
            let plan = Plan {
                source,
                start: self.start,
                streams,
                is_sample: self.has_limit,
                needs_exact_starts: false,
            };
            let (streams, omitted) = scan::open(connector, &plan, &retries)?;
            omitted.into_iter().for_each(report);
            Ok(streams)
        };
        let open_topics = |topics| {
            let (source, streams) = self.source_of(topics, connector, config, &retries, report)?;
            open(source, streams)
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
            Selection::Topics(names) => open_topics(names.into()),
            Selection::Filter(filter) => open_topics(filter.into()),
            Selection::Partition(names, number) => {
                let partitions = names
                    .iter()
                    .map(|it| TopicPartition::new(it.as_str(), *number));
                open(Source::Partitions(partitions.collect()), 1)
            }
            Selection::Ranges(file) => {
                let created =
                    connector.create_message_streams_for_ranges(file.ranges(), self.streams);
                return created.map_err(|error| file.locate(&error));
            }
        };
        created.map_err(|error| {
            // The error names only the first such topic, but a user wants to correct all names at once.
            if let Error::UnknownTopic { .. } | Error::TopicDenied { .. } = error
                && let Ok(absent) = for_kzc::absent_topics(connector, self.names())
                && let Err(all) = ExitError::all(absent.into_iter().map(ExitError::from))
            {
                return all;
            }
            ExitError::library(&error)
        })
    }

    /// Returns the topics of `--topic`.
    pub(crate) fn names(&self) -> &[String] {
        match &self.selection {
            Selection::Topics(names) | Selection::Partition(names, _) => names,
            Selection::Filter(_) | Selection::Ranges(_) => &[],
        }
    }

    /// Returns the filter of `--whitelist` or `--blacklist`.
    pub(crate) fn filter(&self) -> Option<&TopicFilter> {
        match &self.selection {
            Selection::Filter(filter) => Some(filter),
            Selection::Topics(_) | Selection::Partition(..) | Selection::Ranges(_) => None,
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

    /// Returns what a run without a group reads of `topics`, and the number of its streams.
    fn source_of(
        &self,
        topics: Topics,
        connector: &ConsumerConnector,
        config: &ConsumerConfig,
        retries: &Retries<'_>,
        report: &dyn Fn(StreamError),
    ) -> Result<(Source, usize), Error> {
        let list = || retries.run(|| scan::list(connector, &topics, &[], |_, _| Vec::new()));
        if !config.stop_at_end() {
            // A tail adds an omitted partition later, but from its oldest message. So one with a start waits for it.
            if self.start != Start::Reset {
                let left_out = list()?.left_out;
                // The last messages of a named topic must exist, so a missing one is probably misspelt.
                if matches!(self.start, Start::Last(_)) && !self.names().is_empty() {
                    left_out.into_iter().try_for_each(LeftOut::into_result)?;
                }
            }
            return Ok((Source::Tail(topics), self.streams));
        }

        let listing = list()?;
        let partitions = listing.partitions();
        let mut source = Source::WholeTopics(topics, partitions.clone());
        for left_out in listing.left_out {
            match left_out {
                LeftOut::Denied(topic, error) if !partitions.is_empty() => {
                    // The error needs a partition. The ACL hides their number, but each topic has a partition 0.
                    let (first, kind) = (TopicPartition::new(topic, 0), IncompleteReason::Denied);
                    report(for_kzc::omitted_partition(first, kind, error.chain()));
                    source = Source::Partitions(partitions.clone());
                }
                other => other.into_result()?,
            }
        }
        let topic_count = self.names().len().max(1);
        Ok((source, self.streams.saturating_mul(topic_count)))
    }
}
