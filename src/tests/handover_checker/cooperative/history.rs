//! The steps of a history, and their random choice.

use std::fmt;
use std::time::Duration;

use crate::embedded::Api;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::handover_checker::history::{Call, NAMES, PARTITIONS, Program};

pub(super) const STICKY: &str = "cooperative-sticky";

#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) members: [Settings; NAMES.len()],
    pub(super) commit_interval: Duration,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) program: Program,
    pub(super) assignors: &'static str,
    /// Whether it has `consumer.timeout.ms`, and so waits for its whole share.
    pub(super) can_end: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// This member joins, or shuts down if it is running.
    Toggle(usize),
    /// Each partition gets a message.
    Write,
    /// This partition gets a message whose first handler needs that long.
    WriteSlow(i32, Duration),
    Wait(Duration),
    /// The next assignment of a leader arrives that much later.
    DelayAssignment(Duration),
    /// The next request of this type from this member meets a fault.
    Spoil(usize, Api, Fault),
    MoveCoordinator,
    /// The coordinator is killed, and returns after that time.
    RestartCoordinator(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The request has its effect, but the connection closes without a response.
    LoseResponse,
    /// The response arrives after the member's next heartbeat.
    DelayResponse,
    /// The request does not arrive within the rebalance timeout, while the member's other connections work.
    Hold,
    /// The member reaches no broker for longer than its session.
    CutOff,
}

impl Settings {
    pub(super) fn reads_on(self) -> bool {
        self.assignors == STICKY && !self.program.has_listener
    }
}

impl History {
    pub(super) fn random(random: &mut Random) -> Self {
        Self::with_faults(random, |_, _| None)
    }

    pub(super) fn with_lost_responses(random: &mut Random) -> Self {
        Self::with_faults(random, |random, member| {
            let api = pick(random, &[Api::JoinGroup, Api::JoinGroup, Api::SyncGroup]);
            let fault = pick(random, &[Fault::LoseResponse, Fault::DelayResponse]);
            Some(Step::Spoil(member, api, fault))
        })
    }

    /// Returns a history in which a member with a listener delays a join for more than a session.
    pub(super) fn with_long_join(random: &mut Random) -> Self {
        let mut history = Self::random(random);
        history.members[0].program.has_listener = true;
        history.members[1].program.has_listener = false;
        // With another call, the slow handlers of a stream could run one after the other, and outlast the wait.
        history.members[..2]
            .iter_mut()
            .for_each(|it| it.program.call = Call::Concurrent);
        history.members[1].program.streams = 1;
        history.members[1].assignors = STICKY;
        let wait = Step::Wait(Duration::from_secs(4));
        let mut steps = vec![Step::Toggle(0), Step::Toggle(1), wait];
        // The first member has half of the partitions, and so at least one of these.
        steps.extend((0..=PARTITIONS / 2).map(|it| Step::WriteSlow(it, Duration::from_secs(12))));
        steps.extend([
            Step::Wait(random.millis(100, 500)),
            Step::Toggle(2),
            wait,
            Step::Write,
        ]);
        history.steps = steps;
        history
    }

    /// Returns a history in which a member that reads on meets a lasting fault in the rebalance after a departure.
    pub(super) fn with_fault_in_join(random: &mut Random) -> Self {
        let mut history = Self::random(random);
        history.members[0].program.has_listener = false;
        history.members[0].assignors = STICKY;
        let (api, fault) = pick(
            random,
            &[
                (Api::JoinGroup, Fault::Hold),
                (Api::SyncGroup, Fault::Hold),
                (Api::JoinGroup, Fault::CutOff),
                (Api::Metadata, Fault::CutOff),
            ],
        );
        // The member that starts first leads the group.
        let first = pick(random, &[0, 2]);
        history.steps = vec![
            Step::Toggle(first),
            Step::Wait(Duration::from_millis(100)),
            Step::Toggle(2 - first),
            Step::Toggle(1),
            Step::Write,
            Step::Wait(random.millis(5000, 7000)),
            Step::Spoil(0, api, fault),
            Step::Toggle(1),
            Step::Wait(Duration::from_secs(25)),
        ];
        history
    }

    pub(super) fn with_outages(random: &mut Random) -> Self {
        Self::with_faults(random, |random, member| {
            let joins = [Api::JoinGroup, Api::SyncGroup];
            let any = [
                Api::JoinGroup,
                Api::SyncGroup,
                Api::OffsetCommit,
                Api::Metadata,
            ];
            Some(match random.below(6) {
                0 => Step::MoveCoordinator,
                1 => Step::RestartCoordinator(random.millis(100, 3000)),
                2 => Step::Spoil(member, pick(random, &joins), Fault::Hold),
                _ => Step::Spoil(member, pick(random, &any), Fault::CutOff),
            })
        })
    }

    /// `fault` draws a step for a member. It comes just before a change of the group, or during its join.
    fn with_faults(random: &mut Random, fault: fn(&mut Random, usize) -> Option<Step>) -> Self {
        let mut steps = vec![
            Step::Toggle(0),
            Step::Write,
            Step::Wait(Duration::from_secs(1)),
        ];
        for _ in 0..8 {
            if random.is_one_in(2) {
                let partition = random.below(PARTITIONS.try_into().unwrap());
                // The longest handler delays a join for more than a session.
                let time = Duration::from_millis(pick(random, &[300, 3000, 12_000]));
                steps.push(Step::WriteSlow(partition.try_into().unwrap(), time));
            }
            steps.extend([Step::Write, Step::Wait(random.millis(0, 200))]);
            if random.is_one_in(2) {
                steps.push(Step::DelayAssignment(random.millis(100, 1500)));
            }
            let mut change = vec![
                Step::Toggle(random.below(NAMES.len())),
                Step::Wait(random.millis(0, 1200)),
                Step::Write,
            ];
            let member = random.below(NAMES.len());
            if let Some(fault) = fault(random, member).filter(|_| random.is_one_in(2)) {
                change.insert(2 * random.below(2), fault);
            }
            steps.extend(change);
            let longest = pick(random, &[100, 2000, 8000]);
            steps.push(Step::Wait(random.millis(0, longest)));
        }
        let lists = [
            "cooperative-sticky,range",
            "range,cooperative-sticky",
            STICKY,
            STICKY,
            STICKY,
        ];
        let is_mixed = random.is_one_in(2);
        Self {
            members: NAMES.map(|_| Settings {
                program: Program {
                    call: pick(random, &[Call::Loop, Call::Batches, Call::Concurrent]),
                    streams: pick(random, &[1, 1, 2]),
                    has_listener: is_mixed && random.is_one_in(3),
                    work: random.millis(0, 30),
                },
                assignors: if is_mixed {
                    pick(random, &lists)
                } else {
                    STICKY
                },
                can_end: random.is_one_in(3),
            }),
            commit_interval: Duration::from_millis(pick(random, &[500, 60_000])),
            steps,
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
