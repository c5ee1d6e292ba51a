//! Searches moves back, commits and rebalances for a stored offset at which the next owner would skip messages.
//!
//! The member has two streams. Partition 0 gets all messages, so the stream of partition 1 is idle. A log that has lost
//! its end stays shorter than before until the member has noticed that, because not every broker has leader epochs.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::config::{GroupCoordination, OffsetsStorage};
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::simulate_seed;

/// Long enough for all attempts of a commit, and for a rebalance.
const SETTLING: Duration = seconds(15);

#[test]
fn random_rewinds_keep_the_rules() {
    search(60, Rewinds::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct Rewinds {
    version: BrokerVersion,
    storage: OffsetsStorage,
    commits_automatically: bool,
    steps: Vec<RewindStep>,
}

#[derive(Clone, Copy, Debug)]
enum RewindStep {
    Write(usize),
    Read,
    /// The stream of partition 0 commits.
    Commit,
    /// The application commits the offset after its last message, which can belong to a replaced log.
    CommitLast,
    /// The application reads to the end, and then seeks back by this number of messages.
    Seek(usize),
    /// The application reads to the end, and then the log changes.
    Change(LogChange, CommitFault),
    Rebalance,
}

#[derive(Clone, Copy, Debug)]
enum LogChange {
    /// A new leader lacks this number of messages.
    Election(usize),
    /// The leader returns without this number of messages, and keeps its epoch.
    PowerCut(usize),
    Recreation,
}

/// What happens between a change of the log and the first commit that Kafka accepts.
#[derive(Clone, Copy, Debug)]
enum CommitFault {
    None,
    Refusal,
    /// The log also grows back, and the member rebalances.
    RefusalAndRebalance,
}

struct RewindWorld {
    streams: Vec<MessageStream>,
    connector: ConsumerConnector,
    cluster: SimulatedCluster,
    history: Rewinds,
    partitions: i32,
    /// The value of each message of partition 0, and whether the application has yet to read it.
    log: Vec<(String, bool)>,
    written: usize,
    /// The stream of the application's last message, and the offset after that message.
    last: Option<(usize, i64)>,
}

impl Rewinds {
    fn random(random: &mut Random) -> Self {
        let versions = [
            BrokerVersion::V0_8_2,
            BrokerVersion::V2_3,
            BrokerVersion::V4_4,
        ];
        Self {
            version: pick(random, &versions),
            storage: pick(random, &[OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka]),
            commits_automatically: random.is_one_in(3),
            steps: (0..10).map(|_| RewindStep::random(random)).collect(),
        }
    }
}

impl fmt::Display for Rewinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl RewindStep {
    fn random(random: &mut Random) -> Self {
        let count = 1 + random.below(5);
        let faults = [
            CommitFault::None,
            CommitFault::Refusal,
            CommitFault::RefusalAndRebalance,
        ];
        let fault = pick(random, &faults);
        match random.below(13) {
            0..2 => Self::Write(count),
            2 => Self::Read,
            3..6 => Self::Commit,
            6..8 => Self::CommitLast,
            8 => Self::Seek(count),
            9 => Self::Change(LogChange::Election(count), fault),
            10 => Self::Change(LogChange::PowerCut(count), fault),
            11 => Self::Change(LogChange::Recreation, fault),
            _ => Self::Rebalance,
        }
    }
}

impl RewindWorld {
    fn start(history: Rewinds) -> Self {
        // Otherwise fetches take no time while a stream is unread.
        network(|it| it.round_trip = millis(1));
        let cluster = SimulatedCluster::start(modern().version(history.version).topic(TOPIC, 2, 1));
        let mut config = ConsumerConfigBuilder::default()
            .group_id(GROUP)
            .auto_commit_enable(history.commits_automatically)
            // The periodic commit would hide a missing one.
            .auto_commit_interval(seconds(3600))
            .metadata_max_age(seconds(5));
        if (history.version, history.storage) == (BrokerVersion::V4_4, OffsetsStorage::Kafka) {
            config = config.bootstrap_servers(cluster.servers().join(","));
        } else {
            config = config
                .zookeeper_connect(cluster.connect_string())
                .group_coordination(GroupCoordination::ZooKeeper)
                .offsets_storage(history.storage)
                .dual_commit_enabled(false);
        }
        let connector = connect(config);
        let mut world = Self {
            streams: streams(&connector, TOPIC, 2),
            connector,
            cluster,
            history,
            partitions: 2,
            log: Vec::new(),
            written: 0,
            last: None,
        };
        sleep(SETTLING);
        world.write(6);
        world.read();
        world
    }

    fn run(&mut self, step: RewindStep) {
        match step {
            RewindStep::Write(count) => self.write(count),
            RewindStep::Read => self.read(),
            RewindStep::Commit => {
                let stream = self.last.map_or(0, |(stream, _)| stream);
                self.streams[stream].commit().unwrap();
                self.check_starts();
            }
            RewindStep::CommitLast => {
                // The member rejects an offset before the committed one.
                if let Some((_, offset)) = self.last
                    && (self.connector.commit_offsets_for([(orders(0), offset)])).is_ok()
                {
                    self.check_starts();
                }
            }
            RewindStep::Seek(count) => self.seek_back(count),
            RewindStep::Change(change, fault) => self.change(change, fault),
            RewindStep::Rebalance => self.rebalance(),
        }
        let first_unread = self.log.iter().take_while(|(_, is_unread)| !is_unread);
        let limit = offset(first_unread.count());
        let stored = next_start(&self.connector, 0);
        assert!(
            stored <= Some(limit),
            "void: {stored:?} is stored after {step:?}, but {limit} is unread"
        );
    }

    fn check_starts(&self) {
        for partition in 0..2 {
            let stored = next_start(&self.connector, partition);
            assert!(stored.is_some(), "start: {partition} has no offset");
        }
    }

    fn write(&mut self, count: usize) {
        for _ in 0..count {
            self.written += 1;
            let value = self.written.to_string();
            self.cluster.produce(TOPIC, 0, [&value]).unwrap();
            self.log.push((value, true));
        }
    }

    /// Reads until no message arrives, and checks that none is missing.
    fn read(&mut self) {
        for (index, stream) in self.streams.iter_mut().enumerate() {
            loop {
                let batch = stream.next_batch(seconds(2)).unwrap().unwrap();
                let Some(last) = batch.last() else { break };
                self.last = Some((index, last.offset() + 1));
                for (written, is_unread) in &mut self.log {
                    *is_unread &= !batch.iter().any(|it| value(it) == *written);
                }
            }
        }
        let unread = self.log.iter().position(|(_, is_unread)| *is_unread);
        assert_eq!(unread, None, "flow: a message does not arrive");
    }

    fn seek_back(&mut self, count: usize) {
        self.read();
        let target = self.log.len().saturating_sub(count);
        self.connector.seek(&orders(0), offset(target)).unwrap();
        self.last = None;
        if !self.history.commits_automatically {
            // The program stores its own seek.
            self.connector.commit_offsets().unwrap();
        }
        self.log[target..].iter_mut().for_each(|it| it.1 = true);
        sleep(seconds(1));
    }

    fn change(&mut self, change: LogChange, fault: CommitFault) {
        self.read();
        let refusal = (!matches!(fault, CommitFault::None)).then(refuse_commits);
        match change {
            LogChange::Election(lost) => self.lose(lost, EmbeddedCluster::truncate),
            LogChange::PowerCut(lost) => self.lose(lost, EmbeddedCluster::lose_end),
            LogChange::Recreation => {
                self.cluster.delete_topic(TOPIC).unwrap();
                self.cluster
                    .create_topic(TOPIC, self.partitions, 1)
                    .unwrap();
                self.log.clear();
            }
        }
        sleep(SETTLING * 2);
        if matches!(fault, CommitFault::RefusalAndRebalance) {
            self.write(6);
            self.rebalance();
        }
        drop(refusal);
        sleep(SETTLING);
    }

    /// Removes up to `count` messages during an outage, and writes one less.
    fn lose(
        &mut self,
        count: usize,
        cut: fn(&EmbeddedCluster, &str, i32, i64) -> Result<(), crate::Error>,
    ) {
        let count = count.min(self.log.len());
        self.log.truncate(self.log.len() - count);
        self.cluster.cut_power();
        sleep(seconds(1));
        cut(&self.cluster, TOPIC, 0, offset(self.log.len())).unwrap();
        self.write(count.saturating_sub(1));
        self.cluster.finish_start();
    }

    fn rebalance(&mut self) {
        self.partitions += 1;
        self.cluster.add_partitions(TOPIC, self.partitions).unwrap();
        sleep(SETTLING * 2);
    }
}

fn offset(index: usize) -> i64 {
    i64::try_from(index).unwrap()
}

fn failure(history: &Rewinds, seed: u64) -> Option<String> {
    let history = history.clone();
    let run = move || {
        let mut world = RewindWorld::start(history.clone());
        history.steps.iter().for_each(|it| world.run(*it));
        world.read();
    };
    let outcome = catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, run)));
    outcome.err().map(|_| String::from("see the panic above"))
}
