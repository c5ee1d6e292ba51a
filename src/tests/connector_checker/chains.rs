//! Searches for a wrong total of a chain of scans, each of which continues the stored checkpoint of an earlier one.
//!
//! One thread runs scan after scan, and adds their messages to a result. Runs are killed, swallow errors, or fail to
//! store. At a refusal, the thread applies the fix that the error names. The other thread changes logs and brokers.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::embedded::{BrokerVersion, EmbeddedCluster, TransactionId};
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::old_logs::{PRESENT, system_time, timed_message};
use crate::tests::kit::{GROUP, TOPIC, value};
use crate::tests::search::search;
use crate::tests::simulator::{SimulatedCluster, network, now, simulate_seed, sleep, spawn};
use crate::{Checkpoint, ConsumerConfigBuilder, Error, TopicScan};

/// Also the first partitions.
const BROKERS: [i32; 3] = [0, 1, 2];

/// The time of a power cut, and of each phase after it.
const PHASE: Duration = Duration::from_millis(4500);

/// The runs after the last step: one for each fix, and one that must succeed.
const LAST_RUNS: usize = 3;

#[test]
fn random_chains_keep_the_rules() {
    search(200, ChainHistory::random, |it| &mut it.steps, failure);
}

#[derive(Clone, Debug)]
struct ChainHistory {
    version: BrokerVersion,
    replicas: usize,
    /// Draws the runs.
    seed: u64,
    /// Each step, and the time after it.
    steps: Vec<(ChainStep, Duration)>,
}

/// A step has no effect if the cluster refuses it.
#[derive(Clone, Copy, Debug)]
enum ChainStep {
    /// Writes a message to each partition. Its timestamp is this much later than its number.
    Write(i64),
    AddPartition,
    /// Deletes all but the last messages of a partition.
    Expire {
        partition: i32,
        kept: i64,
    },
    /// This broker stops, and the previous one restarts.
    Stop(i32),
    /// All brokers fail, and this one starts first.
    PowerCut(i32),
    MoveLeader {
        partition: i32,
        broker: i32,
    },
    Recreate,
    /// A partition loses its last two messages in an election.
    Truncate(i32),
    /// Writes a message in the open transaction, or in a new one.
    WriteInTransaction(i32),
    EndTransaction {
        commits: bool,
    },
}

/// What the steps have done to the topic.
#[derive(Default)]
struct ChainLogs {
    partitions: i32,
    /// The number of the next message, which is also its value.
    next: i64,
    /// The messages of the present topic, including expired ones.
    messages: Vec<LoggedMessage>,
    aborted: BTreeSet<i64>,
    transaction: Option<(TransactionId, Vec<i64>)>,
    was_recreated: bool,
    was_truncated: bool,
    is_scanning: bool,
    is_over: bool,
}

struct LoggedMessage {
    number: i64,
    partition: i32,
    offset: i64,
    expired: Option<Instant>,
}

/// The application, and the content of its file.
struct ChainReader {
    config: ConsumerConfigBuilder,
    logs: Arc<Mutex<ChainLogs>>,
    stored_numbers: Vec<i64>,
    stored_checkpoint: String,
    /// The fixes for the next run. They stay until a run has stored its result.
    forgets: bool,
    allows_loss: bool,
    /// The end of the last run that could pass deleted messages without an error.
    last_excuse: Option<Instant>,
    /// Whether a scan has refused a truncated log. The fix for that skips messages, so the chain ends there.
    has_met_truncation: bool,
}

/// What the application does in one run.
#[derive(Clone, Copy, Debug, Default)]
struct ChainRun {
    /// How many messages before the newest one the run ends by time.
    until: Option<i64>,
    /// The number of messages after which the loop ends with `break`, and still tries to store.
    breaks_after: Option<usize>,
    swallows_errors: bool,
    /// Whether it has `fail_on_data_loss(false)` without a refusal that has named that option.
    allows_loss: bool,
    /// The process is killed, or its disk fails, before the rename.
    fails_to_store: bool,
    work: Duration,
}

fn failure(history: &ChainHistory, seed: u64) -> Option<String> {
    let history = history.clone();
    let body = move || history.run().err().map(|it| format!("chain: {it}"));
    catch_unwind(AssertUnwindSafe(|| simulate_seed(seed, body)))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
}

impl ChainHistory {
    fn random(random: &mut Random) -> Self {
        use BrokerVersion::{V0_8_2, V2_3, V4_4};
        let version = pick(random, &[V0_8_2, V2_3, V4_4, V4_4]);
        // Kafka 0.8 has neither transactions nor leader epochs. The model does not know the offsets of markers, which a
        // truncation would need, so no history has both.
        let has_transactions = version != V0_8_2 && random.below(2) == 0;
        let has_truncations = !has_transactions && (version != V0_8_2 || random.below(2) == 0);
        // Without epochs, only the last message reveals a truncation, so it must not expire.
        let has_retention = !(has_truncations && version == V0_8_2);
        let step = |_| {
            let partition = pick(random, &[0, 1, 2, 3]);
            let broker = pick(random, &BROKERS);
            let kept = pick(random, &[0, 1, 3]);
            let commits = random.below(2) == 0;
            let step = match random.below(20) {
                0 | 1 => ChainStep::AddPartition,
                2 | 3 if has_retention => ChainStep::Expire { partition, kept },
                2 | 3 => ChainStep::Truncate(partition),
                4 | 5 => ChainStep::Stop(broker),
                6 => ChainStep::PowerCut(broker),
                7 | 8 => ChainStep::MoveLeader { partition, broker },
                9 => ChainStep::Recreate,
                10 if has_truncations => ChainStep::Truncate(partition),
                10..=12 if has_transactions => ChainStep::WriteInTransaction(partition),
                13 if has_transactions => ChainStep::EndTransaction { commits },
                _ => ChainStep::Write(pick(random, &[0, 0, -8, 8])),
            };
            let longest = pick(random, &[20, 400, 2500]);
            (step, random.millis(0, longest))
        };
        Self {
            steps: (0..14).map(step).collect(),
            version,
            replicas: pick(random, &[1, 1, 3]),
            seed: random.below(1 << 30) as u64,
        }
    }

    fn run(&self) -> Result<(), String> {
        let builder = EmbeddedCluster::builder().version(self.version).brokers(3);
        let cluster = SimulatedCluster::start(builder.topic(TOPIC, 3, self.replicas));
        let logs = Arc::new(Mutex::new(ChainLogs {
            partitions: 3,
            ..ChainLogs::default()
        }));
        (0..2).for_each(|_| logs.lock().write(&cluster, 0));
        network(|it| it.round_trip = Duration::from_millis(20));
        // With one message in each response, the steps meet unfetched messages.
        let config = cluster.consumer_config(GROUP).set("fetch.max.bytes", "1");
        let reader = ChainReader::new(config, &logs);
        let (seed, has_timestamps) = (self.seed, self.version != BrokerVersion::V0_8_2);
        let reading = spawn(move || reader.run_until_over(seed, has_timestamps));
        self.apply_steps(&cluster, &logs);
        let mut reader = reading.join().unwrap()?;
        reader.finish()?;
        reader.check()
    }

    fn apply_steps(&self, cluster: &SimulatedCluster, logs: &Mutex<ChainLogs>) {
        let mut stopped = None;
        let mut replace_stopped = |next: Option<i32>| {
            if let Some(previous) = std::mem::replace(&mut stopped, next) {
                cluster.restart(previous).unwrap();
            }
        };
        for (step, pause) in &self.steps {
            match *step {
                ChainStep::Write(lead) => logs.lock().write(cluster, lead),
                ChainStep::AddPartition => logs.lock().add_partition(cluster),
                ChainStep::Expire { partition, kept } => {
                    logs.lock().expire(cluster, partition, kept)
                }
                ChainStep::Stop(broker) => {
                    replace_stopped(Some(broker));
                    cluster.stop(broker).unwrap();
                }
                ChainStep::PowerCut(first) => {
                    replace_stopped(None);
                    cluster.cut_power();
                    sleep(PHASE);
                    cluster.start_slowly(first, PHASE);
                }
                ChainStep::MoveLeader { partition, broker } => {
                    let _ = cluster.move_leader(TOPIC, partition, broker);
                }
                ChainStep::Recreate => {
                    replace_stopped(None);
                    logs.lock().recreate(cluster, self.replicas);
                }
                // Without epochs, a running scan cannot notice a log that grows back between two fetches.
                ChainStep::Truncate(_)
                    if self.version == BrokerVersion::V0_8_2 && logs.lock().is_scanning => {}
                ChainStep::Truncate(partition) => logs.lock().truncate(cluster, partition),
                ChainStep::WriteInTransaction(partition) => {
                    logs.lock().write_in_transaction(cluster, partition);
                }
                ChainStep::EndTransaction { commits } => {
                    replace_stopped(None);
                    logs.lock().end_transaction(cluster, commits);
                }
            }
            sleep(*pause);
        }
        replace_stopped(None);
        logs.lock().end_transaction(cluster, true);
        logs.lock().is_over = true;
    }
}

impl ChainLogs {
    fn write(&mut self, cluster: &EmbeddedCluster, lead: i64) {
        for partition in 0..self.partitions {
            let text = self.next.to_string();
            let message = timed_message(&text, PRESENT + self.next + lead);
            self.record(
                partition,
                cluster.produce_messages(TOPIC, partition, [message]),
            );
        }
    }

    fn write_in_transaction(&mut self, cluster: &EmbeddedCluster, partition: i32) {
        let begin = || (cluster.begin_transaction().unwrap(), Vec::new());
        let (id, numbers) = self.transaction.get_or_insert_with(begin);
        numbers.push(self.next);
        let text = self.next.to_string();
        let message = timed_message(&text, PRESENT + self.next);
        let written = cluster.produce_in_transaction(*id, TOPIC, partition, [message]);
        self.record(partition, written);
    }

    fn record(&mut self, partition: i32, written: Result<i64, Error>) {
        if let Ok(offset) = written {
            self.messages.push(LoggedMessage {
                number: self.next,
                partition,
                offset,
                expired: None,
            });
        }
        self.next += 1;
    }

    fn end_transaction(&mut self, cluster: &EmbeddedCluster, commits: bool) {
        let Some((id, numbers)) = self.transaction.take() else {
            return;
        };
        if commits {
            cluster.commit_transaction(id).unwrap();
        } else {
            cluster.abort_transaction(id).unwrap();
            self.aborted.extend(numbers);
        }
    }

    fn add_partition(&mut self, cluster: &EmbeddedCluster) {
        if cluster.add_partitions(TOPIC, self.partitions + 1).is_ok() {
            self.partitions += 1;
        }
    }

    fn expire(&mut self, cluster: &EmbeddedCluster, partition: i32, kept: i64) {
        let start = self.end(partition) - kept;
        // Retention deletes nothing of an open transaction.
        if self.transaction.is_some()
            || cluster
                .set_log_start(TOPIC, partition, start.max(0))
                .is_err()
        {
            return;
        }
        for message in &mut self.messages {
            if message.partition == partition && message.offset < start {
                message.expired.get_or_insert(now());
            }
        }
    }

    fn truncate(&mut self, cluster: &EmbeddedCluster, partition: i32) {
        let end = self.end(partition) - 2;
        let is_lost = |it: &LoggedMessage| it.partition == partition && it.offset >= end;
        let lost = self
            .messages
            .iter()
            .filter(|it| is_lost(it) && it.expired.is_none());
        if lost.count() == 2 && cluster.truncate(TOPIC, partition, end).is_ok() {
            self.messages.retain(|it| !is_lost(it));
            self.was_truncated = true;
        }
    }

    fn recreate(&mut self, cluster: &EmbeddedCluster, replicas: usize) {
        self.end_transaction(cluster, true);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 3, replicas).unwrap();
        self.partitions = 3;
        self.messages.clear();
        self.was_recreated = true;
        // The new logs reach the old offsets.
        (0..4).for_each(|_| self.write(cluster, 0));
    }

    /// Returns the offset after the last message.
    fn end(&self, partition: i32) -> i64 {
        let last = self.messages.iter().rfind(|it| it.partition == partition);
        last.map_or(0, |it| it.offset + 1)
    }
}

impl ChainReader {
    fn new(config: ConsumerConfigBuilder, logs: &Arc<Mutex<ChainLogs>>) -> Self {
        Self {
            config,
            logs: Arc::clone(logs),
            stored_numbers: Vec::new(),
            stored_checkpoint: Checkpoint::default().to_string(),
            forgets: false,
            allows_loss: false,
            last_excuse: None,
            has_met_truncation: false,
        }
    }

    fn run_until_over(mut self, seed: u64, has_timestamps: bool) -> Result<Self, String> {
        let random = &mut Random::new(seed);
        while !self.logs.lock().is_over && !self.has_met_truncation {
            let until = pick(random, &[None, None, Some(0), Some(5), Some(20)]);
            let run = ChainRun {
                until: if has_timestamps { until } else { None },
                breaks_after: pick(random, &[None, None, None, Some(0), Some(2)]),
                swallows_errors: random.below(3) == 0,
                allows_loss: random.below(4) == 0,
                fails_to_store: random.below(5) == 0,
                work: Duration::from_millis(pick(random, &[0, 0, 200])),
            };
            self.logs.lock().is_scanning = true;
            let result = self.run(run);
            self.logs.lock().is_scanning = false;
            if let Err(error) = result {
                self.check_failure(run, &error)?;
                self.apply_advice(&error)?;
            }
            sleep(random.millis(0, 2500));
        }
        Ok(self)
    }

    /// Reads the rest from a healthy cluster. Only a refusal may fail such a run.
    fn finish(&mut self) -> Result<(), String> {
        for _ in 0..LAST_RUNS {
            let Err(error) = self.run(ChainRun::default()) else {
                return Ok(());
            };
            if !self.apply_advice(&error)? {
                return Err(format!("a run without a fault fails: {}", error.chain()));
            }
            if self.has_met_truncation {
                return Ok(());
            }
        }
        Err(String::from("the fixes do not end the refusals"))
    }

    fn run(&mut self, run: ChainRun) -> Result<(), Error> {
        let mut checkpoint: Checkpoint = self.stored_checkpoint.parse().unwrap();
        let is_first = checkpoint == Checkpoint::default();
        if self.forgets {
            checkpoint.forget(TOPIC);
        }
        let mut scan = TopicScan::new(TOPIC).after(checkpoint);
        if let Some(before) = run.until {
            scan = scan.until(system_time(PRESENT + self.logs.lock().next - before));
        }
        let allows_loss = self.allows_loss || run.allows_loss;
        let mut stream = scan
            .fail_on_data_loss(!allows_loss)
            .open(self.config.clone())?;
        let mut numbers = Vec::new();
        let mut is_complete = true;
        for item in &mut stream {
            if run.breaks_after == Some(numbers.len()) {
                is_complete = false;
                break;
            }
            match item {
                Ok(message) => numbers.push(value(&message).parse::<i64>().unwrap()),
                Err(_) if run.swallows_errors => is_complete = false,
                Err(error) => return Err(error.into()),
            }
            sleep(run.work);
        }
        let next = stream.checkpoint()?;
        assert!(is_complete, "an incomplete run has a checkpoint");
        if !run.fails_to_store {
            self.stored_numbers.extend(numbers);
            self.stored_checkpoint = next.to_string();
            if is_first || self.forgets || allows_loss {
                self.last_excuse = Some(now());
            }
            (self.forgets, self.allows_loss) = (false, false);
        }
        Ok(())
    }

    /// Fails if retention alone has ended a run that allows the loss.
    fn check_failure(&self, run: ChainRun, error: &Error) -> Result<(), String> {
        let (text, logs) = (error.chain(), self.logs.lock());
        let is_loss = text.contains("the log has lost") || text.contains("auto.offset.reset");
        if run.allows_loss && is_loss && !logs.was_recreated && !logs.was_truncated {
            return Err(format!("a run that allows a loss fails: {text}"));
        }
        Ok(())
    }

    /// Follows the advice of a refusal. Returns whether `error` is one, and fails if it has no cause.
    fn apply_advice(&mut self, error: &Error) -> Result<bool, String> {
        let (text, logs) = (error.to_string(), self.logs.lock());
        // A starting cluster omits partitions, and the advice is to run again.
        if !text.contains("does not fit") || text.contains("does not list") {
            return Ok(false);
        }
        let has_cause = if text.contains("the topic was deleted and created again") {
            self.forgets = true;
            logs.was_recreated
        } else if text.contains("have expired unread") {
            self.allows_loss = true;
            // Markers of transactions expire too, but only together with a message.
            logs.was_recreated || logs.messages.iter().any(|it| it.expired.is_some())
        } else if logs.was_recreated && !logs.was_truncated {
            // The topic was replaced between two requests of `open`. The next run names that cause.
            return Ok(false);
        } else {
            self.has_met_truncation = true;
            logs.was_truncated
        };
        if !has_cause {
            return Err(format!("a refusal has no cause: {text}"));
        }
        Ok(true)
    }

    fn check(&self) -> Result<(), String> {
        let logs = self.logs.lock();
        let mut stored = BTreeSet::new();
        for number in &self.stored_numbers {
            if !stored.insert(*number) {
                return Err(format!("message {number} counts twice"));
            }
            if logs.aborted.contains(number) {
                return Err(format!("the aborted message {number} counts"));
            }
        }
        if self.has_met_truncation {
            return Ok(());
        }
        for message in logs
            .messages
            .iter()
            .filter(|it| !logs.aborted.contains(&it.number))
        {
            let is_excused = message.expired.is_some() && message.expired <= self.last_excuse;
            if !stored.contains(&message.number) && !is_excused {
                let LoggedMessage {
                    partition, offset, ..
                } = message;
                return Err(format!(
                    "offset {offset} of partition {partition} is missing"
                ));
            }
        }
        Ok(())
    }
}

impl fmt::Display for ChainHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
