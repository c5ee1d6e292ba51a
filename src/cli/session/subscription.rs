//! Creates the streams for the topics, partitions or ranges that the command line selects.

use kafka_zk_consumer::configuration::Topics;
use kafka_zk_consumer::{
    ConsumerConfig, ConsumerConnector, MessageStream, TopicFilter, TopicPartition,
};

use crate::cli::exit_error::ExitError;
use crate::cli::files::ranges_file::RangesFile;
use crate::cli::session::missing_topics::with_missing_topics;
use crate::cli::session::readable_partitions::ReadablePartitions;
use crate::cli::settings::group_mode::GroupMode;

/// Topics, partition or ranges to read, and the number of streams.
#[derive(Debug)]
pub(crate) enum Subscription {
    /// These topics, with that number of streams for each.
    Topics(Vec<String>, usize),
    Filter(TopicFilter, usize),
    /// These partitions, without the group.
    Partitions(Vec<TopicPartition>, usize),
    /// Exact offsets, without the group.
    Ranges(RangesFile, usize),
}

impl Subscription {
    /// Returns the topics, unless the user has chosen their partitions.
    pub(crate) fn whole_topics(&self) -> Option<Topics> {
        match self {
            Self::Topics(topics, _) => Some(topics.into()),
            Self::Filter(filter, _) => Some(filter.into()),
            Self::Partitions(..) | Self::Ranges(..) => None,
        }
    }

    /// Creates the streams. A job without a group lists its partitions first, to omit the unreadable ones.
    pub(crate) fn create_streams(
        &self,
        connector: &ConsumerConnector,
        config: &ConsumerConfig,
        group: GroupMode,
        readable: &mut ReadablePartitions<'_>,
    ) -> Result<Vec<MessageStream>, ExitError> {
        let lists_partitions = group == GroupMode::NoGroup && config.stop_at_end();
        Ok(match self {
            Self::Topics(topics, streams) if lists_partitions => {
                let visible = readable.omit_denied(connector, topics.clone());
                let visible =
                    visible.map_err(|error| with_missing_topics(&error, topics, config))?;
                let streams = streams.saturating_mul(topics.len());
                connector.create_message_streams_for(
                    readable.omit_unreachable(connector, visible)?,
                    streams,
                )?
            }
            Self::Filter(filter, streams) if lists_partitions => {
                let all = readable.list(connector, &filter.into())?;
                connector.create_message_streams_for(
                    readable.omit_unreachable(connector, all)?,
                    *streams,
                )?
            }
            Self::Topics(topics, streams) => {
                if group == GroupMode::NoGroup {
                    let listed = readable.await_omitted(connector, &topics.into());
                    listed.map_err(|error| with_missing_topics(&error, topics, config))?;
                }
                let counts = topics.iter().map(|topic| (topic.as_str(), *streams));
                let created = connector.create_message_streams(counts);
                let created =
                    created.map_err(|error| with_missing_topics(&error, topics, config))?;
                created.into_values().flatten().collect()
            }
            Self::Filter(filter, streams) => {
                if group == GroupMode::NoGroup {
                    readable.await_omitted(connector, &filter.into())?;
                }
                connector.create_message_streams_by_filter(filter, *streams)?
            }
            Self::Partitions(partitions, streams) => {
                let mut topics = Vec::from_iter(partitions.iter().map(|it| it.topic().to_owned()));
                topics.dedup();
                let partitions = readable.omit_unreachable(connector, partitions.clone())?;
                let created = connector.create_message_streams_for(partitions, *streams);
                created.map_err(|error| with_missing_topics(&error, &topics, config))?
            }
            Self::Ranges(file, streams) => connector
                .create_message_streams_for_ranges(file.ranges(), *streams)
                .map_err(|error| file.locate(&error))?,
        })
    }
}
