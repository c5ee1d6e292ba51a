//! Keeps a run from succeeding without the partitions that the brokers omit.
//!
//! A starting cluster lists only the partitions of its running brokers. A list such as 0 and 1 looks whole, but the
//! archive may have receipts of partition 2. The listing of the library waits for that one.

use std::path::Path;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::for_kzc::scan::LeftOut;
use kafka_zk_consumer::monitoring::TopicDescription;

use crate::cli::commands::archive::backlog::Backlog;
use crate::cli::commands::archive::source::Source;
use crate::cli::commands::archive::storage::folder::chains;

/// Returns the first archived partition after the listed ones of `topic`.
///
/// Ignores unreadable folders and the receipts of an earlier topic of that name, which later checks report.
pub(crate) fn first_unlisted(
    root: &Path,
    name: &str,
    topic: &TopicDescription,
) -> Option<TopicPartition> {
    // ZooKeeper has all partitions, so such receipts are of an earlier topic.
    if topic.created.is_some() {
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

/// Returns an error for each omitted partition, unless the run accepts losses. The library has warned of them.
pub(crate) fn omission_errors(source: &Source<'_>) -> Vec<String> {
    if !source.config.fail_on_data_loss() {
        return Vec::new();
    }
    let to_error = |left_out: &LeftOut| match left_out {
        LeftOut::Omitted(partition) => Some(format!(
            "{partition}: the brokers omit this partition, and perhaps later ones; if they were starting, run again; \
             if it has never had a leader, start its broker, or exclude the topic; to accept that, pass \
             --property fail.on.data.loss=false"
        )),
        _ => None,
    };
    source.left_out.iter().filter_map(to_error).collect()
}
