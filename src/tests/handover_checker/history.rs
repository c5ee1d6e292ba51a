//! The steps of a history, and their random choice.

use std::fmt;
use std::time::Duration;

use crate::support::Random;
use crate::tests::group_checker::pick;

pub(super) const PARTITIONS: i32 = 6;

/// The `consumer.id`s, of which each can leave and return.
pub(super) const NAMES: [&str; 4] = ["a", "b", "c", "d"];

#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) is_round_robin: bool,
    pub(super) has_offsets_in_kafka: bool,
    /// The program of each of the [`NAMES`].
    pub(super) programs: [Program; NAMES.len()],
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Program {
    pub(super) call: Call,
    pub(super) streams: usize,
    pub(super) has_listener: bool,
    /// The time of an ordinary handler.
    pub(super) work: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Loop,
    /// Waits seconds for a batch that never becomes full.
    Batches,
    /// The same batches, from a loop that can commit after each.
    Batch,
    Concurrent,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// This member joins, or shuts down if it is running.
    Toggle(usize),
    /// The registration of a member that is not patient appears or disappears.
    ///
    /// It reads another topic, so with `roundrobin` no member can compute an assignment while it is there.
    ToggleUnmarked,
    /// Each partition gets a message.
    Write,
    /// This partition gets a message whose first handler needs that long.
    WriteSlow(i32, Duration),
    Wait(Duration),
    /// This member cannot reach ZooKeeper for that long.
    Outage(usize, Duration),
    /// The brokers refuse commits for that long.
    RefuseCommits(Duration),
}

impl History {
    pub(super) fn random(random: &mut Random) -> Self {
        Self::with_faults(random, false)
    }

    pub(super) fn with_outages(random: &mut Random) -> Self {
        Self::with_faults(random, true)
    }

    /// Returns the number of streams of a member. `roundrobin` needs the same number in all.
    pub(super) fn streams(&self, member: usize) -> usize {
        self.programs[if self.is_round_robin { 0 } else { member }].streams
    }

    fn with_faults(random: &mut Random, has_outages: bool) -> Self {
        let mut steps = vec![Step::Toggle(random.below(NAMES.len())), Step::Write];
        for _ in 0..12 {
            let (member, partition) = (random.below(NAMES.len()), random.below(6));
            if random.is_one_in(2) {
                let time = pick(random, &[300, 3000, 8000]);
                steps.push(Step::WriteSlow(
                    partition.try_into().unwrap(),
                    Duration::from_millis(time),
                ));
            }
            steps.extend([Step::Write, Step::Wait(random.millis(0, 200))]);
            let refuses_commits = has_outages && random.is_one_in(4);
            if refuses_commits {
                steps.push(Step::RefuseCommits(random.millis(500, 12_000)));
            }
            steps.push(match random.below(8) {
                0 => Step::ToggleUnmarked,
                _ => Step::Toggle(member),
            });
            if refuses_commits || (has_outages && random.is_one_in(4)) {
                // Most outages end the lease, and the longest also end the session.
                let outage = Step::Outage(random.below(NAMES.len()), random.millis(4000, 7000));
                steps.extend([Step::Wait(random.millis(0, 300)), outage]);
            }
            let longest = pick(random, &[100, 2000, 5000]);
            steps.push(Step::Wait(random.millis(0, longest)));
        }
        Self {
            is_round_robin: random.is_one_in(2),
            has_offsets_in_kafka: random.is_one_in(2),
            programs: NAMES.map(|_| Program {
                call: pick(random, &[Call::Loop, Call::Batches, Call::Concurrent]),
                streams: 1 + random.below(2),
                has_listener: random.is_one_in(4),
                work: random.millis(0, 30),
            }),
            steps,
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
