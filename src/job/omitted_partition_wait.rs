//! Decides how long a run waits for the partitions that the brokers omit.
//!
//! Suppose the brokers list the partitions 0 and 2 of a topic. That *gap* has two causes, which only time distinguishes:
//!
//! - The cluster is starting, and lists partition 1 within seconds. A job must wait, or it would succeed without it.
//! - Partition 1 has never had a leader. That can last forever, and must not fail each job.

use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::topics::Sightings;

/// The least time that a run waits at a gap. It then continues without the omitted partitions, so a short
/// `stop.wait.ms` must not end the wait while the cluster starts.
pub(crate) const SHORTEST_GAP_WAIT: Duration = Duration::from_secs(60);

/// The lists of partitions for whose gaps a connector has waited in vain.
#[derive(Default)]
pub(crate) struct LastingGaps(Sightings);

/// One wait for a list of partitions without gaps.
pub(super) struct GapWait {
    limit: Duration,
    /// The time after which the caller prefers an error to a longer wait.
    timeout: Duration,
    /// When the first gap was found.
    began: Option<Instant>,
    /// Whether the previous list had a gap.
    had_gap: bool,
}

/// What follows a listing. The partitions are the first omitted one of each topic.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum GapStep {
    UseList,
    BeginWait(Vec<TopicPartition>),
    KeepWaiting,
    /// The gaps have just closed. A filter requests its topics before their partitions, so it may still lack topics.
    ListAgain,
    GiveUp(Vec<TopicPartition>),
    TimeOut(TopicPartition),
}

impl GapWait {
    pub(super) fn new(stop_wait: Duration, timeout: Duration) -> Self {
        Self {
            limit: stop_wait.max(SHORTEST_GAP_WAIT),
            timeout,
            began: None,
            had_gap: false,
        }
    }

    pub(super) fn limit(&self) -> Duration {
        self.limit
    }

    /// Judges the topics that a listing has `found`, and adds them to `lasting` at the end of the wait.
    pub(super) fn on_list(
        &mut self,
        found: &Sightings,
        lasting: &mut LastingGaps,
        now: Instant,
    ) -> GapStep {
        lasting.forget_changed(found);
        let gaps = lasting.new_gaps(found);
        let has_closed = self.had_gap && gaps.is_empty();
        self.had_gap = !gaps.is_empty();
        if has_closed {
            return GapStep::ListAgain;
        }
        let Some(omitted) = gaps.first() else {
            return GapStep::UseList;
        };
        let waited = self.began.map_or(Duration::ZERO, |began| now - began);
        if waited >= self.timeout {
            return GapStep::TimeOut(omitted.clone());
        }
        if self.began.is_none() {
            self.began = Some(now);
            return GapStep::BeginWait(gaps);
        }
        if waited < self.limit {
            return GapStep::KeepWaiting;
        }
        lasting.0.extend(found.clone());
        GapStep::GiveUp(gaps)
    }
}

impl LastingGaps {
    /// Forgets each topic whose list has changed, because a later gap can come from another start.
    fn forget_changed(&mut self, found: &Sightings) {
        self.0
            .retain(|topic, known| found.get(topic).is_none_or(|it| it == known));
    }

    fn new_gaps(&self, found: &Sightings) -> Vec<TopicPartition> {
        let new = found.iter().filter(|(it, _)| !self.0.contains_key(*it));
        new.filter_map(|(topic, it)| Some(TopicPartition::new(topic.as_str(), it.first_gap()?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::GapStep::{KeepWaiting, ListAgain, UseList};
    use super::*;
    use crate::topics::{Sighting, TopicStamp};

    const WHOLE: &[i32] = &[0, 1, 2];
    const GAP: &[i32] = &[0, 2];

    #[test]
    fn a_wait_ends_with_its_gap_or_at_its_limit() {
        // The label, `stop.wait.ms` in seconds, and the second, the partitions and the result of each listing.
        let rows = [
            ("no gap", 1, vec![(0, WHOLE, UseList)]),
            ("a short list", 1, vec![(0, &[0], UseList)]),
            (
                "a start",
                1,
                vec![
                    (0, &[1, 2], begin(0)),
                    (5, GAP, KeepWaiting),
                    (6, WHOLE, ListAgain),
                    (6, WHOLE, UseList),
                ],
            ),
            (
                "a gap returns",
                1,
                vec![
                    (0, GAP, begin(1)),
                    (5, WHOLE, ListAgain),
                    (5, GAP, KeepWaiting),
                    (60, GAP, give_up(1)),
                ],
            ),
            (
                "a short stop.wait.ms",
                1,
                vec![(0, GAP, begin(1)), (59, GAP, KeepWaiting)],
            ),
            (
                "a long stop.wait.ms",
                90,
                vec![
                    (0, GAP, begin(1)),
                    (89, GAP, KeepWaiting),
                    (90, GAP, give_up(1)),
                ],
            ),
        ];
        for (label, stop_wait, listings) in rows {
            let mut wait = GapWait::new(Duration::from_secs(stop_wait), Duration::MAX);
            let (mut lasting, began) = (LastingGaps::default(), Instant::now());
            for (second, partitions, right) in listings {
                let now = began + Duration::from_secs(second);
                let step = wait.on_list(&listed("t", partitions), &mut lasting, now);
                assert_eq!(step, right, "{label}, second {second}");
            }
        }
    }

    #[test]
    fn a_connector_waits_once_for_the_same_list() {
        let rows = [
            ("the same list", listed("t", GAP), UseList),
            ("another topic between", listed("other", WHOLE), UseList),
            ("the gap has closed between", listed("t", WHOLE), begin(1)),
            ("another gap between", listed("t", &[0, 3]), begin(1)),
        ];
        for (label, between, right) in rows {
            let (found, now) = (listed("t", GAP), Instant::now());
            let mut lasting = LastingGaps::default();
            let new_wait = || GapWait::new(Duration::ZERO, Duration::MAX);
            let mut first = new_wait();
            first.on_list(&found, &mut lasting, now);
            first.on_list(&found, &mut lasting, now + SHORTEST_GAP_WAIT);
            new_wait().on_list(&between, &mut lasting, now);
            let step = new_wait().on_list(&found, &mut lasting, now);
            assert_eq!(step, right, "{label}");
        }
    }

    fn listed(topic: &str, partitions: &[i32]) -> Sightings {
        let sighting = Sighting::Present {
            stamp: TopicStamp::Unknown,
            partitions: partitions.to_vec(),
        };
        Sightings::from([(topic.to_owned(), sighting)])
    }

    fn begin(partition: i32) -> GapStep {
        GapStep::BeginWait(vec![TopicPartition::new("t", partition)])
    }

    fn give_up(partition: i32) -> GapStep {
        GapStep::GiveUp(vec![TopicPartition::new("t", partition)])
    }
}
