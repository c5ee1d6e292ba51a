//! Derives the status and the rates of partitions from descriptions of one group, taken a few seconds apart.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use std::{fmt, mem};

use crate::admin::group_description::{GroupDescription, GroupPartition};
use crate::cluster::TopicPartition;

/// The time that the window adds to two commit intervals.
const WINDOW_RESERVE: Duration = Duration::from_secs(10);

/// The time that the write rate covers.
const RATE_WINDOW: Duration = Duration::from_secs(10);

/// The number of commits after which a lag that never falls is a warning.
const SLOW_COMMITS: usize = 3;

/// Derives the status and the rates of partitions from a series of descriptions.
#[derive(Debug)]
pub struct GroupMonitor {
    window: Duration,
    owner_grace: Duration,
    histories: BTreeMap<TopicPartition, History>,
}

/// The status of a partition. The worst compares lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartitionStatus {
    /// Its topic is missing or denied, or it has no leader, or no live owner that subscribes to its topic.
    Stop,
    /// It had lag during the whole window, and its offset has not moved.
    Stall,
    /// It is more than one commit late, and three commits have not lowered its lag.
    Warn,
    /// No other status is certain yet.
    Unknown,
    /// Its lag was 0 during the window, or its offset has moved.
    Ok,
}

/// The status and the rates of a partition.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PartitionHealth {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// Its latest description.
    pub partition: GroupPartition,
    /// Its status.
    pub status: PartitionStatus,
    /// The cause of a bad status, without spaces, such as `no-owner`.
    pub reason: Option<String>,
    /// Offsets per second between the last two commits. `None` before the second.
    pub read_rate: Option<f64>,
    /// Offsets per second written in the last 10 seconds. `None` at first.
    pub write_rate: Option<f64>,
}

/// An offset and the time of its sample.
type Sample = (Instant, i64);

#[derive(Debug, Default)]
struct History {
    offset: Option<i64>,
    /// The time of the first sample with this offset.
    offset_since: Option<Instant>,
    last_without_lag: Option<Instant>,
    unowned_since: Option<Instant>,
    /// The latest changes of the offset, each with its lag. Newest first.
    commits: VecDeque<(Sample, i64)>,
    ends: VecDeque<Sample>,
}

impl GroupMonitor {
    /// Creates a monitor whose window is twice the members' `commit_interval` plus 10 seconds.
    ///
    /// A partition may lack an owner for `owner_grace` before its status is [`Stop`](PartitionStatus::Stop).
    pub fn new(commit_interval: Duration, owner_grace: Duration) -> Self {
        Self {
            window: commit_interval
                .saturating_mul(2)
                .saturating_add(WINDOW_RESERVE),
            owner_grace,
            histories: BTreeMap::new(),
        }
    }

    /// Adds a description, and returns the health of its active partitions.
    pub fn sample(&mut self, group: &GroupDescription, now: Instant) -> Vec<PartitionHealth> {
        let mut before = mem::take(&mut self.histories);
        let rows = group.active_partitions().map(|(name, partition)| {
            let mut history = before.remove(name).unwrap_or_default();
            let fault = owner_fault(group, name, partition);
            history.unowned_since = fault.and(history.unowned_since.or(Some(now)));
            // An offset that returns after a failure of the coordinator must not count as progress.
            let is_hidden = group.kafka_failure.is_some() && partition.offset() < history.offset;
            if !is_hidden && !partition.has_conflict() {
                history.add(partition, now);
            }
            let (status, reason) = match history.unowned_since {
                _ if partition.log_end.is_none() => (
                    PartitionStatus::Stop,
                    Some(log_fault(group, name.topic()).into()),
                ),
                Some(since) if now - since >= self.owner_grace => {
                    (PartitionStatus::Stop, fault.map(str::to_owned))
                }
                _ if partition.has_conflict() => (PartitionStatus::Unknown, None),
                _ => history.progress(self.window, now),
            };
            let health = PartitionHealth {
                topic_partition: name.clone(),
                partition: partition.clone(),
                status,
                reason,
                read_rate: history
                    .read_rate(self.window, now)
                    .filter(|_| fault.is_none()),
                write_rate: history
                    .ends
                    .front()
                    .zip(history.ends.back())
                    .and_then(|(from, to)| rate(*from, *to)),
            };
            self.histories.insert(name.clone(), history);
            health
        });
        rows.collect()
    }
}

impl History {
    fn add(&mut self, partition: &GroupPartition, now: Instant) {
        // Even with `largest`, a member without an offset may have hung before its first commit.
        let lag = partition
            .lag()
            .or_else(|| partition.log_end?.checked_sub(partition.log_start?));
        if lag == Some(0) {
            self.last_without_lag = Some(now);
        }
        let has_moved = mem::replace(&mut self.offset, partition.offset()) != self.offset;
        if self.offset_since.is_none() {
            self.offset_since = Some(now);
        } else if has_moved && let Some((offset, lag)) = self.offset.zip(lag) {
            self.offset_since = Some(now);
            self.commits.push_front(((now, offset), lag));
            self.commits.truncate(SLOW_COMMITS + 1);
        }
        self.ends.extend(partition.log_end.map(|end| (now, end)));
        while self
            .ends
            .get(1)
            .is_some_and(|(at, _)| now - *at >= RATE_WINDOW)
        {
            self.ends.pop_front();
        }
    }

    fn progress(&self, window: Duration, now: Instant) -> (PartitionStatus, Option<String>) {
        let is_recent = |at: Instant| now - at < window;
        if self.last_without_lag.is_some_and(is_recent) {
            (PartitionStatus::Ok, None)
        } else if !self.offset_since.is_some_and(is_recent) {
            (
                PartitionStatus::Stall,
                Some(format!("no-progress-for-{}s", window.as_secs())),
            )
        } else if self.is_slow() {
            (PartitionStatus::Warn, Some("lag-not-falling".into()))
        } else if self.commits.is_empty() {
            (PartitionStatus::Unknown, None)
        } else {
            (PartitionStatus::Ok, None)
        }
    }

    fn is_slow(&self) -> bool {
        // The lag of a fast member varies with the time between commit and sample, so a rise alone proves nothing.
        let previous_end = self
            .commits
            .get(1)
            .map(|((_, offset), lag)| offset.saturating_add(*lag));
        self.offset < previous_end
            && self.commits.len() > SLOW_COMMITS
            && self.commits.iter().rev().is_sorted_by_key(|(_, lag)| lag)
    }

    fn read_rate(&self, window: Duration, now: Instant) -> Option<f64> {
        if now - self.offset_since? >= window {
            return Some(0.0);
        }
        rate(self.commits.get(1)?.0, self.commits.front()?.0)
    }
}

impl fmt::Display for PartitionStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Stop => "STOP",
            Self::Stall => "STALL",
            Self::Warn => "WARN",
            Self::Unknown => "-",
            Self::Ok => "OK",
        })
    }
}

/// Returns why the end of a log is unknown.
fn log_fault(group: &GroupDescription, topic: &str) -> &'static str {
    if group.denied_topics.contains(topic) {
        "topic-denied"
    } else if group.missing_topics.contains(topic) {
        "no-topic"
    } else {
        "no-leader"
    }
}

fn owner_fault(
    group: &GroupDescription,
    name: &TopicPartition,
    partition: &GroupPartition,
) -> Option<&'static str> {
    match group.owner_of(partition) {
        _ if group.hides_members => None,
        None if partition.owner.is_none() => Some("no-owner"),
        None => Some("owner-not-live"),
        Some(member) => (!member.may_read(name.topic())).then_some("owner-not-subscribed"),
    }
}

fn rate((start, from): Sample, (end, to): Sample) -> Option<f64> {
    (start < end).then(|| to.saturating_sub(from).max(0) as f64 / (end - start).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::GroupMember;

    #[test]
    fn unchanged_offset_stalls_after_the_window() {
        assert_eq!(
            statuses("a-0", &[(0, 5, 9), (11, 5, 9), (12, 5, 9), (13, 6, 9)]),
            "- - STALL OK"
        );
    }

    #[test]
    fn three_commits_without_lower_lag_warn() {
        let samples = [
            (0, 0, 9),
            (1, 1, 11),
            (2, 2, 13),
            (3, 3, 14),
            (4, 4, 17),
            (5, 9, 18),
        ];
        assert_eq!(statuses("a-0", &samples), "- OK OK OK WARN OK");
    }

    #[test]
    fn member_that_reaches_each_previous_end_is_ok() {
        let samples = [0, 1, 2, 3, 4].map(|it: i64| (it.unsigned_abs(), it * 100, it * 101 + 1));
        assert_eq!(statuses("a-0", &samples), "- OK OK OK OK");
    }

    #[test]
    fn message_after_a_long_pause_stays_ok() {
        assert_eq!(
            statuses("a", &[(0, 5, 5), (99, 5, 5), (100, 5, 6), (111, 5, 6)]),
            "OK OK OK STALL"
        );
    }

    #[test]
    fn dead_owner_stops_after_the_grace() {
        assert_eq!(
            statuses("b-0", &[(0, 5, 5), (9, 5, 5), (10, 5, 5)]),
            "OK OK STOP"
        );
    }

    #[test]
    fn rates_cover_two_commits_and_ten_seconds() {
        let last = run(
            "a",
            &[(0, 0, 0), (5, 10, 500), (10, 60, 600), (15, 60, 700)],
        )
        .pop()
        .unwrap();
        assert_eq!((last.read_rate, last.write_rate), (Some(10.0), Some(20.0)));
    }

    #[test]
    fn coordinator_failure_is_no_progress() {
        let mut monitor = GroupMonitor::new(Duration::from_secs(1), Duration::MAX);
        let (mut group, start) = (GroupDescription::new("g"), Instant::now());
        let [.., last] = [(0, Some(5)), (6, None), (12, Some(5))].map(|(second, offset)| {
            group.kafka_failure = offset.is_none().then(String::new);
            let it = group.partition(TopicPartition::new("t", 0));
            (it.kafka_offset, it.log_end) = (offset, Some(9));
            monitor.sample(&group, start + Duration::from_secs(second))
        });
        assert_eq!(last[0].status, PartitionStatus::Stall);
    }

    fn statuses(owner: &str, samples: &[(u64, i64, i64)]) -> String {
        Vec::from_iter(run(owner, samples).iter().map(|it| it.status.to_string())).join(" ")
    }

    /// Each sample has a second, an offset and a log end. The window is 12 s.
    fn run(owner: &str, samples: &[(u64, i64, i64)]) -> Vec<PartitionHealth> {
        let mut monitor = GroupMonitor::new(Duration::from_secs(1), Duration::from_secs(10));
        let (mut group, start) = (GroupDescription::new("g"), Instant::now());
        group.members.push(GroupMember {
            id: "a".into(),
            ..GroupMember::default()
        });
        let rows = samples.iter().flat_map(|&(second, offset, end)| {
            let it = group.partition(TopicPartition::new("t", 0));
            (it.owner, it.kafka_offset, it.log_end) = (Some(owner.into()), Some(offset), Some(end));
            monitor.sample(&group, start + Duration::from_secs(second))
        });
        rows.collect()
    }
}
