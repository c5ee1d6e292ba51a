//! Finds where the topics start that are new in an archive.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kafka_zk_consumer::admin::GroupAdmin;
use kafka_zk_consumer::{Error, TopicPartition};

use crate::cli::commands::archive::arguments::ArchiveArguments;
use crate::cli::commands::archive::log_mark::LogMark;
use crate::cli::commands::archive::receipt::LineOptions;
use crate::cli::commands::archive::source::{LogRanges, Source};
use crate::cli::commands::archive::starts::{Starts, TopicStart};
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal_log::warn_once_for_topic;
use crate::cli::warning_kind::{WarningKind, warning};

/// Returns the starts of the `new` topics.
pub(super) fn first_run(
    arguments: &ArchiveArguments,
    filter: Option<&str>,
    options: LineOptions,
    source: &Source<'_>,
    starts: &Starts,
    new: &BTreeSet<String>,
    logs: &LogRanges,
) -> Result<BTreeMap<String, TopicStart>, ExitError> {
    let new = || source.topics.iter().filter(|(name, _)| new.contains(*name));
    let is_known = filter.is_some_and(|it| starts.has_filter(it));
    // The start option of a nightly command means the old log of a topic that starts again.
    let is_chosen = |name: &str| !is_known && starts.listed(name).is_none();
    let partitions = new()
        .filter(|(name, _)| is_chosen(name))
        .flat_map(|(_, it)| it.partitions.clone());
    let chosen = chosen_offsets(arguments, source, &partitions.collect(), logs)?;
    let mut topics = BTreeMap::new();
    for (name, topic) in new() {
        let mut start = TopicStart {
            options,
            log: LogMark::of(topic),
            offsets: BTreeMap::new(),
            deferred: BTreeSet::new(),
            from_time: arguments.from_time.filter(|_| is_chosen(name)),
        };
        // The later topics of a filter were created after its first run, so each message from offset 0 on is wanted.
        let is_later = is_known && starts.listed(name).is_none();
        for partition in topic.partitions.iter().filter(|_| !is_later) {
            let log = logs.get(partition);
            let chosen = chosen
                .get(partition)
                .map(|&offset| log.map_or(offset, |it| it.end.min(offset)));
            match chosen.or(log.map(|it| it.start).filter(|_| start.from_time.is_none())) {
                Some(0) => {}
                Some(offset) => _ = start.offsets.insert(partition.partition(), offset),
                None => _ = start.deferred.insert(partition.partition()),
            }
        }
        topics.insert(name.clone(), start);
    }
    Ok(topics)
}

fn chosen_offsets(
    arguments: &ArchiveArguments,
    source: &Source<'_>,
    partitions: &BTreeSet<TopicPartition>,
    logs: &LogRanges,
) -> Result<BTreeMap<TopicPartition, i64>, ExitError> {
    match (arguments.from_time, &arguments.from_group) {
        _ if partitions.is_empty() => Ok(BTreeMap::new()),
        (Some(time), _) if time > Timestamp::now().as_millisecond() => {
            Err(ExitError::Usage(String::from(
                "--from-time is in the future, so the archive would omit all present messages; \
                 pass an earlier time, or add your zone, because the default zone is UTC",
            )))
        }
        (Some(time), _) => {
            let reachable = partitions
                .iter()
                .filter_map(|it| Some((it.clone(), *logs.get(it)?)));
            match source.starts_at(&reachable.collect(), time) {
                Err(error @ Error::InvalidArgument { .. }) => Err(error.into()),
                // After a failure, the worker repeats the lookup for each partition.
                found => Ok(found.unwrap_or_default()),
            }
        }
        (None, Some(group)) => of_group(group, source, partitions),
        (None, None) => Ok(BTreeMap::new()),
    }
}

fn of_group(
    name: &str,
    source: &Source<'_>,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, ExitError> {
    let group = source.patiently(|| GroupAdmin::connect(source.config)?.describe(name))?;
    let failure = |reason: String| {
        let text = format!("cannot start at the offsets of group {name}: {reason}");
        Err(ExitError::Runtime(printable(&text)))
    };
    if let Some(reason) = group.kafka_failure {
        return failure(reason);
    }
    let mut offsets = BTreeMap::new();
    for (partition, stored) in group
        .partitions
        .iter()
        .filter(|(it, _)| partitions.contains(it))
    {
        // Copied offsets look the same, and are right.
        if stored.is_outdated {
            let text = format!(
                "the offset of group {name} in {partition} is older than its topic; if that was created again, \
                 the archive omits its first messages, so begin a new one without --from-group"
            );
            warn_once_for_topic(partition, WarningKind::OutdatedOffset, &text);
        }
        match (stored.offset(), stored.log_end) {
            (Some(offset), Some(end)) if offset > end => {
                return failure(format!(
                    "{offset} is after the end of {partition}, which is {end}; use --from-time"
                ));
            }
            (offset, _) => offsets.extend(offset.map(|it| (partition.clone(), it))),
        }
    }
    match partitions.iter().find(|it| !offsets.contains_key(it)) {
        Some(it) if offsets.is_empty() => {
            return failure(format!("it has none for {}; use another group", it.topic()));
        }
        Some(it) => warning!(
            WarningKind::Setting,
            "group {name} has no offset of {it}; such partitions begin at their oldest message"
        ),
        None => {}
    }
    Ok(offsets)
}
