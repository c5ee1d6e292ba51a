//! The owner and the offsets of a partition, from ZooKeeper, its broker and its member.

use std::time::{Duration, Instant};

use console::style;
use kafka_zk_consumer::embedded::{LocalSession, PartitionDescription};
use kafka_zk_consumer::monitoring::PartitionStats;

use crate::cli::commands::demo::demo_cluster::TOPIC;
use crate::cli::commands::demo::demo_member::GROUP;

/// Time for which a fetch stays visible.
const AFTERGLOW: Duration = Duration::from_millis(350);

/// Width of the columns before the bar.
const COLUMNS: usize = 59;

/// Messages that a bar covers at least. More than a healthy member has, so that the scale stays the same.
const MIN_MESSAGES: usize = 32;

/// One line of the table.
#[derive(Default)]
pub(super) struct PartitionRow {
    pub(super) number: i32,
    leader: Option<i32>,
    /// The member and the stream in the owner node.
    pub(super) owner: Option<(String, usize)>,
    /// `None` while the owner rebalances, and after it has crashed.
    pub(super) stats: Option<PartitionStats>,
    committed: Option<i64>,
    log_end: i64,
    fetched_at: Option<Instant>,
}

impl PartitionRow {
    pub(super) fn heading() -> String {
        let columns = " part broker stream     committed consumed fetched log end";
        let [done, queued] = [style("=done").green(), style("+queue").yellow()];
        format!("{} {done} {queued} .broker", style(columns).dim())
    }

    /// Reads the present values. `stats_of` returns those of a member by its name.
    pub(super) fn update(
        &mut self,
        partition: &PartitionDescription,
        zookeeper: &LocalSession,
        stats_of: impl Fn(&str) -> Option<PartitionStats>,
    ) {
        let number = partition.topic_partition.partition();
        let node = |kind: &str| {
            let node = zookeeper.get(&format!("/consumers/{GROUP}/{kind}/{TOPIC}/{number}"));
            String::from_utf8(node.ok()?.0).ok()
        };
        let before = self.fetched();
        (self.number, self.leader) = (number, partition.leader);
        self.log_end = partition.high_watermark;
        self.committed = node("offsets").and_then(|it| it.parse().ok());
        self.owner = node("owners").and_then(|owner| {
            let (member, stream) = owner.split_once('_')?.1.rsplit_once('-')?;
            Some((member.to_owned(), stream.parse().ok()?))
        });
        self.stats = self.owner.as_ref().and_then(|(name, _)| stats_of(name));
        if self.fetched() > before {
            self.fetched_at = Some(Instant::now());
        }
    }

    /// Returns the stream of `member` that owns the partition.
    pub(super) fn stream_of(&self, member: &str) -> Option<usize> {
        let (name, stream) = self.owner.as_ref()?;
        (name == member).then_some(*stream)
    }

    pub(super) fn was_just_fetched(&self) -> bool {
        self.fetched_at.is_some_and(|at| at.elapsed() < AFTERGLOW)
    }

    pub(super) fn line(&self, is_shown: bool, width: usize) -> String {
        let text = |offset: Option<i64>| offset.map_or(String::from("-"), |it| it.to_string());
        let owner = self.owner.as_ref();
        let owner = owner.map_or(String::from("none"), |(name, it)| format!("{name}-{it}"));
        let consumed = self.stats.as_ref().and_then(|it| it.consumed);
        let columns = style(format!(
            "{}{:>4} {:>6} {owner:<11} {:>8} {:>8} {:>7} {:>7}",
            if is_shown { '>' } else { ' ' },
            self.number,
            text(self.leader.map(i64::from)),
            text(self.committed),
            text(consumed),
            text(self.fetched()),
            self.log_end
        ));
        let columns = match self.stats {
            None => columns.red(),
            Some(_) if is_shown => columns.bold(),
            Some(_) => columns.dim(),
        };
        let first = self.committed.unwrap_or(0);
        let consumed = consumed.unwrap_or(first);
        let fetched = self.fetched().unwrap_or(consumed);
        let sizes = [consumed - first, fetched - consumed, self.log_end - fetched];
        format!("{columns} {}", bar(sizes, width.saturating_sub(COLUMNS)))
    }

    fn fetched(&self) -> Option<i64> {
        self.stats.as_ref()?.fetched
    }
}

/// Draws the messages since the last commit: the done ones, the queued ones, and those on the broker.
///
/// A message takes at most one character, and each part at least one.
fn bar(sizes: [i64; 3], width: usize) -> String {
    let sizes = sizes.map(|it| usize::try_from(it).unwrap_or(0));
    let full = sizes.iter().sum::<usize>().max(width).max(MIN_MESSAGES);
    let [done, queued, waiting] = sizes.map(|it| it.saturating_mul(width).div_ceil(full));
    let waiting = waiting.min(width.saturating_sub(done + queued));
    format!(
        "{}{}{}",
        style("=".repeat(done)).green(),
        style("+".repeat(queued)).yellow(),
        ".".repeat(waiting)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_shrinks_to_its_width_and_keeps_small_parts() {
        let bar = |sizes, width| console::strip_ansi_codes(&bar(sizes, width)).into_owned();
        assert_eq!(bar([3, 2, 1], 60), "===++.");
        assert_eq!(bar([6, 4, 2], 16), "===++.");
        assert_eq!(bar([1, 24, 100_000], 10), "=+........");
        assert_eq!(bar([-1, 0, 5], 0), "");
    }
}
