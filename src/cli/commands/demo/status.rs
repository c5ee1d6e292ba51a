//! The table of brokers and members.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use console::style;
use kafka_zk_consumer::embedded::{BrokerDescription, ClusterDescription};

use crate::cli::commands::demo::demo_cluster::{DemoCluster, TOPIC};
use crate::cli::commands::demo::demo_member::DemoMember;
use crate::cli::commands::demo::ledger::MessageCounts;
use crate::cli::commands::demo::partition_list::{numbers, ranges};

/// Shortest time over which a rate is measured.
const INTERVAL: Duration = Duration::from_secs(1);

/// Formats the table. Keeps earlier counts to calculate rates.
#[derive(Debug, Default)]
pub(super) struct Status {
    rates: HashMap<String, Rate>,
}

impl Status {
    pub(super) fn table(&mut self, demo: &DemoCluster, counts: MessageCounts) -> Vec<String> {
        let written = self.rate("written", counts.written);
        let read = self.rate("read", counts.read);
        let mut table = vec![format!(
            "written {} ({written}/s), read {} ({read}/s), lag {}",
            counts.written, counts.read, counts.unread
        )];
        let cluster = demo.cluster.describe();
        let brokers = cluster.brokers.iter();
        table.extend(brokers.map(|broker| broker_line(broker, &cluster)));
        for member in &demo.members {
            let rate = self.rate(&member.name, member.connector.stats().messages);
            table.push(member_line(member, rate, &cluster));
        }
        table
    }

    fn rate(&mut self, of: &str, count: u64) -> u64 {
        let now = Instant::now();
        let rate = self.rates.entry(of.to_owned());
        rate.or_insert_with(|| Rate::new(now, count))
            .update(now, count)
    }
}

fn broker_line(broker: &BrokerDescription, cluster: &ClusterDescription) -> String {
    let state = match (broker.is_running, broker.is_registered) {
        (true, _) => style("up  ").green(),
        // The broker's ZooKeeper session has not expired yet.
        (false, true) => style("lost").yellow(),
        (false, false) => style("down").red(),
    };
    let led = cluster.partitions.iter();
    let led = led.filter(|it| it.topic_partition.topic() == TOPIC && it.leader == Some(broker.id));
    let led = numbers(led.map(|it| &it.topic_partition));
    format!("broker {}   {state}  leads {led}", broker.id)
}

/// Lists the partitions of a member, and the brokers of its fetcher threads.
fn member_line(member: &DemoMember, rate: u64, cluster: &ClusterDescription) -> String {
    let owned = member.connector.owned_partitions();
    let leaders = cluster.partitions.iter();
    let leaders = leaders.filter(|it| owned.contains(&it.topic_partition));
    let leaders: BTreeSet<i32> = leaders.filter_map(|it| it.leader).collect();
    let partitions = member.connector.stats().partitions;
    let lag: Option<u64> = partitions.iter().map(|it| it.lag()).sum();
    let lag = lag.map_or(String::from("-"), |it| it.to_string());
    format!(
        "{:<9}  owns {:<7}  fetches from brokers {:<7}  {rate}/s, lag {lag}",
        member.name,
        numbers(&owned),
        ranges(leaders)
    )
}

#[derive(Clone, Copy, Debug)]
struct Rate {
    since: Instant,
    count: u64,
    last: u64,
}

impl Rate {
    fn new(now: Instant, count: u64) -> Self {
        Self {
            since: now,
            count,
            last: 0,
        }
    }

    /// Returns the rate per second in the last complete interval.
    fn update(&mut self, now: Instant, count: u64) -> u64 {
        let elapsed = now.saturating_duration_since(self.since);
        if elapsed >= INTERVAL {
            let millis = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
            let grown = count.saturating_sub(self.count).saturating_mul(1000);
            *self = Self {
                since: now,
                count,
                last: grown.checked_div(millis).unwrap_or(0),
            };
        }
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_covers_the_last_complete_interval() {
        let start = Instant::now();
        let after = |millis| start + Duration::from_millis(millis);
        let mut rate = Rate::new(start, 100);
        assert_eq!(rate.update(after(999), 1100), 0);
        assert_eq!(rate.update(after(2000), 1100), 500);
        assert_eq!(rate.update(after(2500), 9999), 500);
        assert_eq!(rate.update(after(3000), 1100), 0);
    }
}
