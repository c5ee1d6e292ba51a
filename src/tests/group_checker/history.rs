//! The steps of a history, and their random choice.

use std::fmt;

use crate::support::Random;
use crate::zk::tests::in_memory::{Fault, Target, Trap};

/// The members are numbered in the order in which they get partitions.
pub(crate) const MEMBERS: usize = 3;

const BACKOFF: u64 = 150;

/// What happens to a group. Afterwards, the faults end and the members read on.
#[derive(Clone, Debug)]
pub(super) struct History {
    /// The number of partitions at the start.
    pub(super) partitions: usize,
    /// Whether the first rebalance gives up after a few attempts.
    pub(super) gives_up: bool,
    pub(super) is_round_robin: bool,
    /// Whether the members start at the ends of the logs, and commit only in [`Step::Commit`].
    pub(super) is_manual: bool,
    /// `rebalance.backoff.ms`.
    pub(super) backoff: u64,
    pub(super) steps: Vec<Step>,
}

/// One step. It has no effect if it does not apply, so every part of a history is a history.
///
/// Times are in milliseconds. Steps without a `Wait` between them run at the same time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Join(usize),
    Leave(usize),
    Crash(usize),
    /// The member processes one message of each partition.
    Consume(usize),
    Commit(usize),
    /// The member goes back by one message in each partition.
    Seek(usize),
    /// An operator lowers the stored offset of this partition by one.
    Reset(usize),
    /// A later request of the member fails.
    Arm(usize, Trap),
    /// The member's connection breaks between two requests.
    Disconnect {
        member: usize,
        silence: u64,
        outage: u64,
    },
    /// A session outside the group holds the owner node, if that is free.
    Occupy {
        partition: usize,
        time: u64,
    },
    AddPartition,
    Wait(u64),
}

impl Step {
    /// Returns a fault after which the next commit of a member is stored without a response.
    fn lost_response(member: usize, outage: u64) -> Self {
        let fault = Fault::Break {
            applied: 9,
            silence: 0,
            outage,
        };
        Self::Arm(
            member,
            Trap {
                target: Target::Set,
                skip: 0,
                fault,
            },
        )
    }

    /// Returns an outage that outlasts the lease of a member, but not its session.
    pub(super) fn late(member: usize) -> Self {
        Self::Disconnect {
            member,
            silence: 0,
            outage: 500,
        }
    }
}

impl History {
    pub(super) fn new(partitions: usize, steps: &[Step]) -> Self {
        Self {
            partitions,
            gives_up: false,
            is_round_robin: false,
            is_manual: false,
            backoff: BACKOFF,
            steps: steps.to_vec(),
        }
    }

    pub(super) fn manual(random: &mut Random) -> Self {
        Self {
            is_manual: true,
            ..Self::random(random)
        }
    }

    /// Returns a history with seeks and resets, most of them between a failed commit and the next one.
    pub(super) fn with_rewinds(random: &mut Random) -> Self {
        use Step::{Commit, Consume, Reset, Seek, Wait};
        let mut history = Self::random(random);
        for _ in 0..=random.below(2) {
            let at = 2 + random.below(history.steps.len() - 1);
            let member = joined(&history.steps[..at], random);
            // After the short outage, the client reads the outcome. The long one ends the lease first.
            let faults = [
                Step::lost_response(member, 10),
                Step::lost_response(member, 500),
                Step::Arm(member, trap(random)),
            ];
            let rewinds = [Seek(member), Seek(member), Reset(random.below(3))];
            let pause = Wait(pick(random, &[1, 60]));
            let steps = [
                [Consume(member), Commit(member), Wait(1)],
                [pick(random, &faults), Consume(member), Commit(member)],
                [pause, pick(random, &rewinds), Commit(member)],
            ];
            history.steps.splice(at..at, steps.concat());
        }
        history
    }

    pub(super) fn random(random: &mut Random) -> Self {
        let mut steps = Vec::new();
        for _ in 0..1 + random.below(2) {
            steps.extend([Step::Join(random.below(MEMBERS)), Step::Wait(1)]);
        }
        for _ in 0..2 + random.below(8) {
            add_steps(&mut steps, random);
            if !random.is_one_in(3) {
                steps.push(Step::Wait(pick(random, &[1, 1, 1, 20, 60, 150, 400])));
            }
        }
        Self {
            gives_up: random.is_one_in(4),
            is_round_robin: random.is_one_in(4),
            ..Self::new(1 + random.below(3), &steps)
        }
    }
}

fn add_steps(steps: &mut Vec<Step>, random: &mut Random) {
    let (member, join) = (joined(steps, random), Step::Join(random.below(MEMBERS)));
    match random.below(22) {
        0..3 => steps.push(join),
        3 => steps.push(Step::Leave(member)),
        4 => steps.push(Step::Crash(member)),
        5..8 => steps.push(Step::Consume(member)),
        8 => steps.extend([Step::Consume(member), Step::Commit(member)]),
        // All members move on, so that a late commit of one of them would go back.
        9 => steps.extend(
            (0..MEMBERS).flat_map(|it| [Step::Consume(it), Step::Consume(it), Step::Commit(it)]),
        ),
        10..12 => steps.push(Step::Arm(member, trap(random))),
        // A fault needs requests to happen to.
        12..15 => steps.extend([Step::Arm(member, trap(random)), join]),
        15..17 => steps.extend([
            Step::Arm(member, trap(random)),
            Step::Consume(member),
            Step::Commit(member),
        ]),
        17 => {
            let (silence, outage) = interruption(random);
            steps.push(Step::Disconnect {
                member,
                silence,
                outage,
            });
        }
        18 => steps.push(Step::AddPartition),
        19..21 => {
            steps.extend([Step::Consume(member), Step::Commit(member), Step::Wait(1)]);
            steps.extend([Step::Consume(member), Step::late(member)]);
            steps.push(Step::Wait(pick(random, &[1, 460, 500, 520])));
        }
        _ => steps.push(Step::Occupy {
            partition: random.below(3),
            time: pick(random, &[30, 300]),
        }),
    }
}

/// Returns a member that has joined. A step of another one would have no effect.
fn joined(steps: &[Step], random: &mut Random) -> usize {
    let joined = steps.iter().filter_map(|step| match step {
        Step::Join(member) => Some(*member),
        _ => None,
    });
    pick(random, &joined.collect::<Vec<_>>())
}

pub(crate) fn trap(random: &mut Random) -> Trap {
    use Target::*;
    let target = pick(random, &[Any, Any, Get, Stat, Create, Set, Delete]);
    let (silence, outage) = interruption(random);
    Trap {
        target,
        skip: random.below(if matches!(target, Any | Get) { 16 } else { 2 }),
        fault: match random.below(8) {
            0..4 => Fault::Break {
                applied: pick(random, &[0, 1, 1, 9]),
                silence,
                outage,
            },
            4..6 => Fault::Expire {
                stall: pick(random, &[0, 10, 200]),
            },
            6 => Fault::Reject,
            _ => Fault::Delay(pick(random, &[10, 120])),
        },
    }
}

/// Returns a silence and an outage. Together they end within the lease, after it, or after the session.
pub(crate) fn interruption(random: &mut Random) -> (u64, u64) {
    (
        pick(random, &[0, 0, 200]),
        pick(random, &[0, 10, 120, 300, 500, 700]),
    )
}

pub(crate) fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    *random.choice(from).unwrap()
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = Self {
            steps: Vec::new(),
            ..*self
        };
        writeln!(f, "{settings:?}")?;
        self.steps
            .iter()
            .try_for_each(|step| writeln!(f, "    {step:?},"))
    }
}
