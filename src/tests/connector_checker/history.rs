//! The steps of a history of jobs, and their random choice.

use std::fmt;
use std::time::Duration;

use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::{AccessRight, Api};
use crate::support::Random;
use crate::tests::connector_checker::layout::Layout;
use crate::tests::connector_checker::load::{Backlog, Load};
use crate::tests::connector_checker::topics::NAMES;
use crate::tests::group_checker::{MEMBERS, interruption, pick, trap};
use crate::zk::tests::in_memory::Trap;

/// What happens to the workers of a job. Afterwards, the faults end and the workers read on.
#[derive(Clone, Debug)]
pub(super) struct History {
    /// Whether ZooKeeper or the broker coordinates the group and stores its offsets.
    pub(super) has_zookeeper: bool,
    /// `stop.at.end`. Without it, the workers are plain members.
    pub(super) is_job: bool,
    pub(super) streams: Streams,
    /// The number of topics that the workers read.
    pub(super) topics: usize,
    /// The number of partitions of each topic at the start.
    pub(super) partitions: usize,
    /// The number of messages in each log at the start.
    pub(super) messages: i64,
    /// Whether a worker keeps its streams after their end, and delays the last commit of its application.
    pub(super) lingers: bool,
    /// `auto.commit.enable`.
    pub(super) auto_commits: bool,
    /// How often the application repeats a commit after a retriable error. If it does, a single stream commits itself.
    pub(super) commit_retries: usize,
    /// The number of streams of each worker, if they buffer their messages and follow [`Step::Buffer`].
    pub(super) buffers: Option<usize>,
    /// `auto.commit.interval.ms`. A short one can hide that another commit is missing.
    pub(super) commit_interval: u64,
    /// `fail.on.data.loss`.
    pub(super) fails_on_loss: bool,
    pub(super) is_round_robin: bool,
    /// Whether the group has a member that is not patient, so that no rebalance waits long. It reads another topic.
    pub(super) has_unmarked_member: bool,
    /// Whether the application accepts empty batches. Each counts as a message in [`Step::Consume`].
    pub(super) polls: bool,
    pub(super) layout: Layout,
    /// `None` for a few short messages, which need no time.
    pub(super) load: Option<Load>,
    /// How many single workers follow at the end, each four days after the last run.
    pub(super) later_runs: usize,
    /// A fault that lasts for a whole further run, after all others.
    pub(super) bad_part: Option<Step>,
    pub(super) steps: Vec<Step>,
}

/// The streams of a worker. A job reads them one after the other, and a member in a thread each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Streams {
    /// One stream for all topics, by their names.
    Names,
    Filter,
    ByTopic,
}

/// One step. It has no effect if it does not apply, so every part of a history is a history.
///
/// Times are in milliseconds, times the pace. Steps without a `Wait` between them run at the same time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Join(usize),
    Leave(usize),
    /// The worker leaves, because the limit of `stop_after` expires.
    ReachLimit(usize),
    Crash(usize),
    /// The worker processes up to this many further messages, when they arrive.
    Consume(usize, usize),
    /// The worker processes one further message, and needs this time for it.
    Process(usize, u64),
    /// The worker holds its next message until it has lost that partition, and then reacts.
    Hold(usize, Reaction),
    /// A worker without automatic commits commits after its next message, or at once if it does not read.
    Commit(usize),
    /// This buffering stream of the worker runs a step, after its earlier ones.
    Buffer(usize, usize, BufferStep),
    /// A later request of the worker to ZooKeeper fails.
    Arm(usize, Trap),
    /// The worker's next such request to the broker fails.
    Break(usize, Api, BrokerFault),
    /// The worker cannot reach ZooKeeper, or without that any broker.
    Disconnect {
        member: usize,
        silence: u64,
        outage: u64,
    },
    Delete(&'static str),
    /// Creates a missing topic, with this many partitions and messages in each.
    Create(&'static str, usize, i64),
    AddPartition(&'static str),
    /// The log of this partition gets a message.
    Append(&'static str, usize),
    /// The log of this partition loses up to this many of its first messages.
    Trim(&'static str, usize, i64),
    /// For this many responses with the end of a log, that log gets a message right afterwards.
    WriteDuringLookups(usize),
    /// This many requests for the end of a log fail.
    FailLookups(usize),
    /// The other replica becomes the leader. In the offsets topic, it becomes the coordinator.
    MoveLeader(&'static str, usize),
    /// This broker fails, and the previous one recovers.
    Fail(i32, Outage),
    Recover,
    /// All brokers fail, and then start as in Kafka 2.8.2, once the workers have started.
    PowerCut(PowerCut),
    /// The brokers deny a right on this topic, and grant the previous one again.
    Deny(AccessRight, &'static str),
    /// All open connections to brokers are dropped in silence.
    Forget,
    /// The next new connection is closed before its first byte.
    CloseNext,
    /// The first of several addresses goes silent.
    SilenceAddress,
    /// This broker moves farther away.
    Distance(i32),
    /// Each log gets the backlog of a load.
    Fill,
    /// Waits until the backlogs on healthy leaders are read, and checks their shares and the costs.
    Watch,
    Wait(u64),
}

impl Step {
    fn is_lasting_fault(&self) -> bool {
        matches!(self, Self::Fail(..) | Self::Deny(..) | Self::Distance(_))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PowerCut {
    pub(super) outage: u64,
    /// The broker that starts first, and its time in each phase of that start.
    pub(super) first: i32,
    pub(super) phase: u64,
    /// This worker joins while the broker lists only its own partitions, if each topic's list then skips a number.
    ///
    /// Otherwise nothing shows a new worker that the list is partial.
    pub(super) joins: Option<usize>,
}

/// What a stream does with its buffer.
#[derive(Clone, Copy, Debug)]
pub(super) enum BufferStep {
    /// It adds up to this many messages.
    Collect(usize),
    /// It stores the results, and commits.
    Store,
    /// Its store fails, so the application drops the buffer and the stream.
    Fail,
}

/// What an application does with a message whose partition it has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    /// It calls `postpone` of the guide, and leaves the message unprocessed.
    Postpone,
    /// It processes the message, and commits.
    Commit,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum BrokerFault {
    LostRequest,
    LostResponse,
    /// The request arrives this many milliseconds late.
    Delay(u64),
}

/// How a broker fails. Its partitions get other leaders, unless it is only unreachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    /// It refuses connections.
    Stopped,
    /// It is silent.
    Dead,
    /// It is silent for the workers, but not for its cluster.
    Unreachable,
    /// It serves the workers from its old state.
    CutOff,
    /// A broker of another cluster has its address.
    Foreign,
    /// It responds to all requests except fetches.
    Holding,
}

impl History {
    /// Returns a history of one topic, in ZooKeeper.
    pub(super) fn new(partitions: usize, steps: &[Step]) -> Self {
        Self {
            has_zookeeper: true,
            streams: Streams::ByTopic,
            topics: 1,
            partitions,
            messages: 2,
            lingers: false,
            auto_commits: true,
            commit_retries: 0,
            buffers: None,
            commit_interval: 60_000,
            fails_on_loss: false,
            is_round_robin: false,
            has_unmarked_member: false,
            polls: false,
            layout: Layout::NEAR,
            load: None,
            is_job: true,
            later_runs: 0,
            bad_part: None,
            steps: steps.to_vec(),
        }
    }

    /// Returns a history on a fast network.
    pub(super) fn near(random: &mut Random) -> Self {
        Self::random(Layout::near(random), random)
    }

    /// Returns a history on a fast network, in which `stop_after` ends workers.
    pub(super) fn limited(random: &mut Random) -> Self {
        let mut history = Self::near(random);
        for _ in 0..2 {
            let step = Step::ReachLimit(history.joined(random));
            let length = history.steps.len();
            history
                .steps
                .insert(length - random.below(length / 2), step);
        }
        history
    }

    /// Returns a history on a slow network, with faults of connections and brokers.
    pub(super) fn far(random: &mut Random) -> Self {
        Self::random(Layout::far(random), random)
    }

    /// Returns a history in which the whole cluster starts again, while workers read and rebalance.
    pub(super) fn restarting(random: &mut Random) -> Self {
        let mut history = Self {
            has_zookeeper: random.is_one_in(4),
            is_job: random.is_one_in(2),
            streams: pick(random, &[Streams::Names, Streams::Filter]),
            topics: 1 + random.below(2),
            auto_commits: !random.is_one_in(4),
            layout: Layout {
                round_trip: 2000,
                // A session of ZooKeeper has its default timeout.
                pace: 10,
                ..Layout::near(random)
            },
            ..Self::new(pick(random, &[1, 3, 6]), &[Step::Join(0)])
        };
        for _ in 0..1 + random.below(2) {
            history.add_work(random);
            history.add_wait(random);
            let member = random.below(MEMBERS);
            history.steps.push(Step::PowerCut(PowerCut {
                outage: pick(random, &[300, 2000]),
                first: pick(random, &[0, 0, 1, 2]),
                phase: pick(random, &[50, 700]),
                joins: random.is_one_in(2).then_some(member),
            }));
            history.add_wait(random);
        }
        history
    }

    /// Returns a history of a job whose manual commits meet an outage that ends the lease.
    pub(super) fn retrying(random: &mut Random) -> Self {
        let mut history = Self {
            has_zookeeper: !random.is_one_in(3),
            messages: 5,
            auto_commits: false,
            commit_retries: pick(random, &[1, 1, 5]),
            ..Self::new(1 + random.below(2), &[Step::Join(0)])
        };
        for _ in 0..1 + random.below(2) {
            let short = pick(random, &[460, 900]) * if history.has_zookeeper { 1 } else { 3 };
            // The long one outlasts the retries of a commit, and its wait for the partitions.
            let outage = pick(random, &[short, short, 13_000]);
            history.steps.extend([
                Step::Consume(0, 1 + random.below(2)),
                Step::Wait(400),
                Step::Disconnect {
                    member: 0,
                    silence: 0,
                    outage,
                },
                Step::Commit(0),
            ]);
            history.add_wait(random);
            match random.below(4) {
                0 => history.add_change(random),
                1 => history.add_work(random),
                2 => history.add_fault(random),
                _ => {}
            }
            history.steps.push(Step::Wait(outage));
        }
        history
    }

    /// Returns a history of a job or a service whose streams hold unstored results while members join and leave.
    pub(super) fn buffering(random: &mut Random) -> Self {
        use BufferStep::{Collect, Fail, Store};
        let streams = 2 + random.below(2);
        let mut history = Self {
            has_zookeeper: !random.is_one_in(3),
            is_job: random.is_one_in(2),
            streams: pick(random, &[Streams::ByTopic, Streams::Filter]),
            messages: pick(random, &[2, 4]),
            auto_commits: false,
            buffers: Some(streams),
            is_round_robin: random.is_one_in(4),
            layout: Layout {
                // Otherwise fetches take no time while a stream is unread.
                round_trip: 1000,
                ..Layout::NEAR
            },
            ..Self::new(pick(random, &[3, 4, 6]), &[Step::Join(1), Step::Wait(150)])
        };
        let other = pick(random, &[0, 2]);
        for round in 0..1 + random.below(3) {
            for stream in 0..streams {
                for _ in 0..pick(random, &[0, 1, 2, 2]) {
                    let collect = Collect(pick(random, &[1, 3, 99]));
                    history.steps.push(Step::Buffer(1, stream, collect));
                }
            }
            history.add_wait(random);
            match random.below(10) {
                0 => history.add_change(random),
                1 => history.add_fault(random),
                2 => history.steps.push(end_lease(1)),
                3 => history
                    .steps
                    .push(Step::Buffer(1, random.below(streams), Fail)),
                _ => {}
            }
            let change = [Step::Join(other), Step::Leave(other)][round % 2];
            let wait = Step::Wait(pick(random, &[1, 20, 500, 500, 500]));
            history.steps.extend([change, wait]);
            for member in [1, history.joined(random)] {
                let stream = random.below(streams);
                let steps = [Collect(random.below(3)), Store];
                history
                    .steps
                    .extend(steps.map(|it| Step::Buffer(member, stream, it)));
                history.add_wait(random);
            }
        }
        history
    }

    /// Returns a history of one worker with a backlog, during a lasting fault.
    pub(super) fn loaded(random: &mut Random) -> Self {
        use Outage::{Dead, Holding, Stopped, Unreachable};
        let (is_job, broker) = (random.is_one_in(2), pick(random, &[1, 2]));
        let outage = pick(random, &[Holding, Holding, Unreachable, Dead, Stopped]);
        let topic = pick(random, &NAMES);
        let right = pick(
            random,
            &[AccessRight::ReadTopic, AccessRight::DescribeTopic],
        );
        let faults = [
            Step::Fail(broker, outage),
            Step::Deny(right, topic),
            Step::Distance(broker),
            Step::Wait(0),
        ];
        let mut steps = vec![Step::Join(0), Step::Consume(0, usize::MAX)];
        let fault = pick(random, &faults);
        if random.is_one_in(2) {
            steps.insert(0, fault);
        } else {
            steps.extend([Step::Wait(pick(random, &[100, 600])), fault, Step::Wait(20)]);
        }
        let is_early = is_job || random.is_one_in(2);
        steps.insert(if is_early { 0 } else { steps.len() }, Step::Fill);
        steps.push(Step::Watch);
        Self {
            has_zookeeper: random.is_one_in(2),
            is_job,
            streams: Streams::Names,
            topics: 2,
            messages: 0,
            layout: Layout {
                round_trip: 1000 * pick(random, &[2, 20]),
                // A session of ZooKeeper has its default timeout.
                pace: 10,
                ..Layout::NEAR
            },
            load: Some(Load::even(random)),
            ..Self::new(pick(random, &[3, 6]), &steps)
        }
    }

    /// Returns a history of one worker with many uneven backlogs, mostly without a fault.
    pub(super) fn uneven(random: &mut Random) -> Self {
        let load = Load::uneven(random);
        let mut history = Self {
            load: Some(load),
            topics: if load.has_quiet_topic { 2 } else { 1 },
            partitions: match load.backlog {
                Backlog::Even | Backlog::SomeLarge => pick(random, &[12, 20]),
                // More than a round visits in a line without room.
                Backlog::OnlyLarge => 150,
                Backlog::Small => 80,
            },
            ..Self::loaded(random)
        };
        if !load.has_quiet_topic || !random.is_one_in(4) {
            history.steps.retain(|step| !step.is_lasting_fault());
            if let [Step::Fill, ..] = history.steps[..] {
                // Idle time after the backlogs would hide a flood.
                history.steps.retain(|step| !matches!(step, Step::Wait(_)));
            }
        }
        // A job does not fetch a quiet topic.
        if load.has_quiet_topic {
            history.is_job = false;
            history.streams = pick(random, &[Streams::Names, Streams::ByTopic]);
        }
        history
    }

    /// Lets the brokers of some loads exceed the fetch size. As the last draw, it changes no other value of a seed.
    pub(super) fn with_excess(mut self, random: &mut Random) -> Self {
        self.load.as_mut().unwrap().excess = pick(random, &[0, 0, 0, 0, 1, 3]);
        self
    }

    /// Returns the number of partitions at the start. A quiet topic has few, which keeps the search fast.
    pub(super) fn partitions_of(&self, topic: &str) -> usize {
        match self.load {
            Some(load) if load.is_quiet(topic) => self.partitions.min(20),
            _ => self.partitions,
        }
    }

    pub(super) fn changes_topics_or_rights(&self) -> bool {
        use Step::{AddPartition, Create, Delete, Deny};
        let mut steps = self.steps.iter().chain(&self.bad_part);
        steps.any(|it| matches!(it, Delete(_) | Create(..) | AddPartition(_) | Deny(..)))
    }

    /// Whether it has a load without a fault, a quota or a thin link.
    pub(super) fn is_unhindered(&self) -> bool {
        let is_fast = |load: Load| load.link.is_none() && load.quota.is_none();
        self.load.is_some_and(is_fast) && !self.steps.iter().any(Step::is_lasting_fault)
    }

    fn random(layout: Layout, random: &mut Random) -> Self {
        use Streams::{ByTopic, Filter, Names};
        let mut history = Self {
            has_zookeeper: random.is_one_in(2),
            streams: pick(random, &[Names, Filter, ByTopic, ByTopic]),
            topics: 1 + random.below(2),
            partitions: pick(random, &[1, 1, 2, 2, 3]),
            messages: pick(random, &[0, 2, 2, 2, 5, 5]),
            lingers: random.is_one_in(3),
            auto_commits: !random.is_one_in(5),
            commit_retries: 0,
            buffers: None,
            commit_interval: pick(random, &[300, 60_000]),
            fails_on_loss: random.is_one_in(2),
            is_round_robin: random.is_one_in(4),
            has_unmarked_member: false,
            polls: random.is_one_in(6),
            layout,
            load: None,
            is_job: !random.is_one_in(if layout.is_far() { 2 } else { 8 }),
            later_runs: pick(random, &[0, 0, 0, 1, 2]),
            bad_part: None,
            steps: vec![Step::WriteDuringLookups(pick(random, &[0, 0, 4, 12]))],
        };
        if !history.is_job {
            (history.streams, history.later_runs) = (pick(random, &[Names, Filter]), 0);
            history.fails_on_loss = false;
        } else if random.is_one_in(16) {
            // An earlier run has read a topic that its filter then loses.
            (history.streams, history.topics) = (Filter, 2);
            let run = [Step::Join(0), Step::Consume(0, 99), Step::Wait(1500)];
            history
                .steps
                .extend(run.into_iter().chain([Step::Delete("u")]));
        }
        if layout.is_far() && random.is_one_in(3) {
            history.add_network_fault(random);
        }
        for _ in 0..2 {
            history.steps.push(Step::Join(random.below(MEMBERS)));
            history.add_wait(random);
        }
        for _ in 0..1 + random.below(6) {
            match random.below(3) {
                _ if layout.is_far() && random.is_one_in(2) => history.add_network_fault(random),
                _ if random.is_one_in(8) => history.add_election(random),
                _ if random.is_one_in(12) => history.steps.push(history.denial(random)),
                0 => history.add_change(random),
                1 => history.add_work(random),
                _ if random.is_one_in(3) => history.add_change(random),
                _ => history.add_fault(random),
            }
            history.add_wait(random);
        }
        if history.is_job && history.auto_commits && random.is_one_in(6) {
            let outage = Step::Fail(pick(random, &[0, 1, 2]), Outage::Unreachable);
            let faults = [outage, history.denial(random)];
            history.bad_part = Some(pick(random, &faults));
        }
        history.commit_retries = pick(random, &[0, 1, 5]);
        // The round-robin rule of 0.8.2 rejects a member with another subscription.
        history.has_unmarked_member =
            history.has_zookeeper && !history.is_round_robin && random.is_one_in(2);
        history
    }

    fn denial(&self, random: &mut Random) -> Step {
        // Without ZooKeeper, nothing shows a hidden topic to a filter.
        let hides = (self.has_zookeeper || self.streams != Streams::Filter) && random.is_one_in(2);
        let right = [AccessRight::ReadTopic, AccessRight::DescribeTopic][usize::from(hides)];
        Step::Deny(right, pick(random, self.names()))
    }

    pub(super) fn names(&self) -> &'static [&'static str] {
        &NAMES[..self.topics]
    }

    /// Returns the shortest time in which a topic is deleted, created again and written to.
    ///
    /// Kafka 2.3 has no topic ids. So a worker can miss a replacement within the lease of a broken connection to
    /// ZooKeeper.
    pub(super) fn replacement_time(&self) -> Duration {
        if self.has_zookeeper {
            self.layout.time(600)
        } else {
            Duration::ZERO
        }
    }

    fn add_wait(&mut self, random: &mut Random) {
        let time = pick(random, &[0, 0, 1, 1, 20, 20, 150, 400, 400]);
        self.steps.extend((time > 0).then_some(Step::Wait(time)));
    }

    /// Adds a change of the topics.
    fn add_change(&mut self, random: &mut Random) {
        let (topic, partition) = (pick(random, self.names()), random.below(self.partitions));
        let join = Step::Join(random.below(MEMBERS));
        let create = Step::Create(topic, 1 + random.below(2), pick(random, &[0, 1, 6]));
        let trim = Step::Trim(topic, partition, pick(random, &[1, 3, 9]));
        self.steps.extend(match random.below(12) {
            // The checker of one member has the rules for its deleted topics.
            0..4 if !self.is_job => vec![Step::Append(topic, partition)],
            0 => vec![Step::Delete(topic)],
            1 => vec![Step::Delete(topic), create],
            // The workers read their queues before they notice the deletion.
            2 => Vec::from_iter(
                [Step::Delete(topic)]
                    .into_iter()
                    .chain(consume_all())
                    .chain([create]),
            ),
            3 => vec![Step::Delete(topic), Step::Wait(400), join, create],
            4..6 => vec![trim],
            6 if random.is_one_in(2) => vec![trim, join],
            // Messages expire between two runs.
            6 => Vec::from_iter(
                (0..MEMBERS)
                    .map(Step::Leave)
                    .chain([Step::Wait(20), trim, join]),
            ),
            7 if random.is_one_in(2) => vec![Step::AddPartition(topic)],
            7 => vec![
                Step::AddPartition(topic),
                Step::Trim(topic, self.partitions, 1),
            ],
            8 => vec![Step::Append(topic, partition)],
            _ => vec![Step::Append(topic, partition), join],
        });
    }

    /// Adds something that the applications do.
    fn add_work(&mut self, random: &mut Random) {
        let (member, join) = (self.joined(random), Step::Join(random.below(MEMBERS)));
        let consume = Step::Consume(member, pick(random, &[1, 2, 4, 99, 99]));
        self.steps.extend(match random.below(8) {
            0 => vec![join],
            1 => vec![consume, Step::Wait(20), Step::Leave(member)],
            2 => vec![consume, Step::Wait(20), Step::Commit(member)],
            // The partitions move after a stream has ended.
            3 => vec![consume, Step::Wait(400), join],
            4 => consume_all().collect(),
            _ => vec![consume],
        });
    }

    fn add_fault(&mut self, random: &mut Random) {
        let (member, join) = (self.joined(random), Step::Join(random.below(MEMBERS)));
        let (silence, outage) = interruption(random);
        // The broker's sessions are longer.
        let outage = outage * if self.has_zookeeper { 1 } else { 3 };
        let disconnect = Step::Disconnect {
            member,
            silence,
            outage,
        };
        let (trap, time) = (self.trap(member, random), pick(random, &[150, 900, 2500]));
        let consume = Step::Consume(member, 99);
        let hold = Step::Hold(
            member,
            pick(random, &[Reaction::Postpone, Reaction::Commit]),
        );
        self.steps.extend(match random.below(20) {
            0 => Vec::from_iter((0..MEMBERS).map(Step::Crash).chain([Step::Wait(1), join])),
            1..3 => vec![Step::Crash(member)],
            3 => vec![Step::FailLookups(1 + random.below(4)), join],
            // The other workers stall for longer than `stop.wait.ms`.
            4 if random.is_one_in(3) => vec![consume, Step::Wait(6500)],
            // A rebalance or the end of the session comes during a message.
            4..7 => vec![
                Step::Process(member, time),
                Step::Wait(20),
                pick(random, &[join, disconnect]),
                Step::Wait(time),
                Step::Commit(member),
            ],
            7..9 => vec![disconnect],
            // A fault needs requests to happen to.
            9..12 => vec![trap, join],
            12..15 => vec![trap, consume, Step::Commit(member)],
            15 => vec![trap],
            _ => vec![
                Step::Consume(member, random.below(2)),
                Step::Wait(400),
                Step::Commit(member),
                hold,
                Step::Wait(20),
                pick(
                    random,
                    &[join, disconnect, end_lease(member), end_lease(member)],
                ),
                Step::Wait(900),
            ],
        });
    }

    fn add_election(&mut self, random: &mut Random) {
        let leader = Step::MoveLeader(pick(random, self.names()), random.below(self.partitions));
        let stop = Step::Fail(pick(random, &[0, 1, 2]), Outage::Stopped);
        self.steps.push(pick(
            random,
            &[leader, leader, Step::MoveLeader(OFFSETS_TOPIC, 0), stop],
        ));
    }

    fn add_network_fault(&mut self, random: &mut Random) {
        let (broker, join) = (
            pick(random, &[0, 0, 1, 2]),
            Step::Join(random.below(MEMBERS)),
        );
        let append = Step::Append(pick(random, self.names()), usize::try_from(broker).unwrap());
        let session = Step::Wait(1600);
        self.steps.extend(match random.below(13) {
            0 => vec![Step::Forget],
            1..3 => vec![session, Step::Forget, session],
            3 => vec![Step::CloseNext, join],
            4 => vec![Step::SilenceAddress],
            5 => vec![Step::Fail(broker, Outage::Dead)],
            6 => vec![Step::Fail(broker, Outage::Unreachable)],
            // The old leader lacks the message that the new worker must read.
            7..9 => vec![Step::Fail(broker, Outage::CutOff), append, join],
            // No bootstrap server, because a new client would take its cluster for the right one.
            9 => vec![Step::Fail(2, Outage::Foreign)],
            10 => vec![Step::Recover],
            _ => vec![session],
        });
    }

    fn trap(&self, member: usize, random: &mut Random) -> Step {
        use Api::*;
        use BrokerFault::{Delay, LostRequest, LostResponse};
        let api = match self.has_zookeeper {
            true if !random.is_one_in(4) => return Step::Arm(member, trap(random)),
            true => pick(random, &[Metadata, ListOffsets, Fetch]),
            false if random.is_one_in(4) => pick(random, &[Metadata, ListOffsets, Fetch]),
            false => pick(
                random,
                &[
                    JoinGroup,
                    SyncGroup,
                    Heartbeat,
                    LeaveGroup,
                    OffsetCommit,
                    OffsetCommit,
                    OffsetFetch,
                ],
            ),
        };
        let fault = pick(
            random,
            &[
                LostRequest,
                LostResponse,
                Delay(20),
                Delay(400 * self.layout.pace),
            ],
        );
        Step::Break(member, api, fault)
    }

    /// Returns a member that has joined. A step of another one would have no effect.
    fn joined(&self, random: &mut Random) -> usize {
        let joined = self.steps.iter().filter_map(|step| match step {
            Step::Join(member) => Some(*member),
            _ => None,
        });
        pick(random, &joined.collect::<Vec<_>>())
    }
}

/// Returns an outage that ends the lease in ZooKeeper, but not the session.
pub(super) fn end_lease(member: usize) -> Step {
    Step::Disconnect {
        member,
        silence: 0,
        outage: 460,
    }
}

fn consume_all() -> impl Iterator<Item = Step> {
    (0..MEMBERS).map(|it| Step::Consume(it, 99))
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
