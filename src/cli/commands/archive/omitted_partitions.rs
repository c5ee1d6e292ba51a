//! Finds the partitions that the brokers omit, so that a run does not succeed without them.
//!
//! A starting cluster lists only the partitions of its running brokers. A list such as 0 and 2 reveals that, and the
//! library has waited for partition 1 already. A list such as 0 and 1 looks whole, but the archive may have receipts of
//! partition 2. We wait for that one here.

use std::path::Path;
use std::time::Instant;

use kafka_zk_consumer::configuration::GroupCoordination;
use kafka_zk_consumer::monitoring::TopicDescription;
use kafka_zk_consumer::{Error, TopicPartition};

use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::folder::chains;
use crate::cli::commands::archive::source::Source;
use crate::cli::ending::Ending;
use crate::cli::terminal::warning_kind::{WarningKind, warning};

/// Waits up to `stop.wait.ms` until `source` has all archived partitions. Returns an error for each incomplete topic.
pub(super) fn await_partitions(
    root: &Path,
    source: &mut Source<'_>,
    ending: &Ending,
) -> Result<Vec<String>, Error> {
    let config = source.config;
    // ZooKeeper has all partitions, even while the brokers start.
    if config.group_coordination() == GroupCoordination::ZooKeeper {
        return Ok(Vec::new());
    }
    let began = Instant::now();
    let mut unlisted = first_of_each_topic(source, |name, it| first_unlisted(root, name, it));
    if let Some(first) = unlisted.first() {
        warning!(
            WarningKind::Retry,
            "the brokers omit {first}, as they do at their start; waiting for up to stop.wait.ms"
        );
    }
    while !unlisted.is_empty()
        && began.elapsed() < config.stop_wait()
        && ending.pause(config.refresh_leader_backoff())
    {
        source.add_topics(Vec::from_iter(unlisted.iter().map(|it| it.topic())).into())?;
        unlisted = first_of_each_topic(source, |name, it| first_unlisted(root, name, it));
    }

    let to_text = |partition: &TopicPartition| {
        format!(
            "{partition}: the brokers omit this partition, and perhaps later ones; if they were starting, run again; \
             if it has never had a leader, start its broker, or exclude the topic"
        )
    };
    if !config.fail_on_data_loss() {
        // The library has warned of the other omitted partitions.
        for partition in &unlisted {
            warning!(WarningKind::MissingOutput, "{}", to_text(partition));
        }
        return Ok(Vec::new());
    }
    let skipped = first_of_each_topic(source, |_, it| first_skipped(&it.partitions));
    let to_error = |partition| {
        let text = to_text(partition);
        format!("{text}; to accept that, pass --property fail.on.data.loss=false")
    };
    Ok(skipped.iter().chain(&unlisted).map(to_error).collect())
}

fn first_of_each_topic(
    source: &Source<'_>,
    first: impl Fn(&str, &TopicDescription) -> Option<TopicPartition>,
) -> Vec<TopicPartition> {
    let topics = source.topics.iter();
    topics.filter_map(|(name, it)| first(name, it)).collect()
}

/// Returns the first partition that the list of a topic skips.
fn first_skipped(listed: &[TopicPartition]) -> Option<TopicPartition> {
    let mut numbered = (0..).zip(listed);
    let (number, next) = numbered.find(|(number, it)| it.partition() > *number)?;
    Some(TopicPartition::new(next.topic(), number))
}

/// Returns the first archived partition after the end of a list that looks whole.
///
/// Ignores unreadable folders and the receipts of an earlier topic of that name, which later checks report.
fn first_unlisted(root: &Path, name: &str, topic: &TopicDescription) -> Option<TopicPartition> {
    if first_skipped(&topic.partitions).is_some() {
        return None;
    }
    let is_archived = |partition: &TopicPartition| {
        let Ok(backlog) = Backlog::open(root, partition.clone()) else {
            return false;
        };
        let receipt = backlog.chain.last();
        receipt.is_some_and(|it| it.log.continued_in(topic).is_ok())
    };
    let last = topic.partitions.last()?;
    let stored = chains(root, name).ok()?.into_iter().map(|it| it.partition);
    stored.filter(|it| it > last).find(is_archived)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_first_number_that_a_list_skips() {
        let partition = |number| TopicPartition::new("orders", number);
        for (numbers, skipped) in [(&[0, 1][..], None), (&[0, 3], Some(1)), (&[2], Some(0))] {
            let listed = Vec::from_iter(numbers.iter().copied().map(partition));
            assert_eq!(
                first_skipped(&listed),
                skipped.map(partition),
                "{numbers:?}"
            );
        }
    }
}
