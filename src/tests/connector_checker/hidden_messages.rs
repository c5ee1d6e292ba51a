//! Searches for a run with an end that succeeds without messages which a transaction, a short list or a timestamp hides.
//!
//! Only `stop.wait.ms` is set. Each obstacle ends well within that time, or never, so each result is known in advance.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::catch_unwind;
use std::sync::Arc;

use crate::embedded::TransactionId;
use crate::protocol::MetadataResponse;
use crate::support::Random;
use crate::sync::unix_millis;
use crate::tests::group_checker::pick;
use crate::tests::kit::old_logs::{system_time, timed_message};
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::{RequestTap, edit_responses, simulate_seed, without_stable_offsets};
use crate::{Error, TopicScan};

/// `stop.wait.ms`.
const WAIT: Duration = seconds(12);

/// The length of an obstacle that ends.
const BRIEFLY: Duration = seconds(3);

const DAY: i64 = 86_400_000;

#[test]
fn random_hidden_messages_keep_the_rules() {
    search(150, HiddenHistory::random, |it| &mut it.writes, failure);
}

#[derive(Clone, Debug)]
struct HiddenHistory {
    run: RunKind,
    /// Each write, with its partition. All messages but the future ones are two days old.
    writes: Vec<(i32, WriteKind)>,
    fault: BrokerFault,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunKind {
    Scan,
    /// A scan from three days ago until yesterday.
    Window,
    /// Three jobs of a group: up to a slow transaction, up to a hanging one, and at that one.
    Jobs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteKind {
    Plain,
    Future,
    Aborted,
    /// A transaction that is committed soon after the start of the run.
    Slow,
    Hanging,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokerFault {
    None,
    NoStableOffsets,
    /// The brokers omit this partition of three at the start of the run.
    Omits {
        partition: i32,
        is_lasting: bool,
    },
}

/// The partitions and offsets of some messages.
type Messages = BTreeSet<(i32, i64)>;

fn failure(history: &HiddenHistory, seed: u64) -> Option<String> {
    let history = history.clone();
    let body = move || history.check().err().map(|it| format!("hidden: {it}"));
    catch_unwind(|| simulate_seed(seed, body))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
}

impl HiddenHistory {
    fn random(random: &mut Random) -> Self {
        use WriteKind::*;
        let run = pick(random, &[RunKind::Scan, RunKind::Window, RunKind::Jobs]);
        let rare = pick(random, &[Plain, Plain, Future, Hanging]);
        let kinds = [Plain, Plain, Aborted, Slow, rare];
        let writes = (0..6).map(|_| (pick(random, &[0, 1, 2]), pick(random, &kinds)));
        let writes = writes.collect();
        let partition = pick(random, &[1, 2]);
        // Without a group, nothing reveals a last partition that stays omitted.
        let is_lasting = random.is_one_in(2) && (partition == 1 || run == RunKind::Jobs);
        let omits = BrokerFault::Omits {
            partition,
            is_lasting,
        };
        let fault = pick(
            random,
            &[BrokerFault::None, BrokerFault::NoStableOffsets, omits],
        );
        Self { run, writes, fault }
    }

    fn check(&self) -> Result<(), String> {
        let builder = modern()
            .topic(TOPIC, 3, 1)
            .topic("__consumer_offsets", 1, 1);
        let cluster = SimulatedCluster::start(builder);
        let config = ConsumerConfigBuilder::default()
            .set("bootstrap.servers", cluster.bootstrap()[0].to_string())
            .group_id(GROUP)
            .stop_wait(WAIT);
        let offsets = (0..3).map(|it| (orders(it), 0));
        connect(config.clone()).commit_offsets_for(offsets).unwrap();
        let (due, slow) = self.write(&cluster);
        let mut tap = self.fault.begin();

        let run = self.run;
        let reader = spawn(move || run.read(config));
        sleep(BRIEFLY);
        for id in slow {
            cluster.commit_transaction(id).unwrap();
        }
        if matches!(
            self.fault,
            BrokerFault::Omits {
                is_lasting: false,
                ..
            }
        ) {
            drop(tap.take());
        }
        let (delivered, errors) = reader.join().unwrap();

        if !delivered.is_subset(&due) {
            return Err(format!(
                "the run delivers {delivered:?}, not only of {due:?}"
            ));
        }
        match (errors.is_empty(), self.must_fail()) {
            (true, true) => Err(String::from("the run succeeds")),
            (true, false) if delivered != due => {
                Err(format!("the run succeeds with {delivered:?} of {due:?}"))
            }
            (false, false) if !self.may_fail() => Err(format!("an error has no cause: {errors:?}")),
            _ => Ok(()),
        }
    }

    /// Returns the messages that a complete run delivers, and the slow transactions.
    fn write(&self, cluster: &EmbeddedCluster) -> (Messages, Vec<TransactionId>) {
        let (mut due, mut slow) = (Messages::new(), Vec::new());
        for &(partition, kind) in &self.writes {
            let days = if kind == WriteKind::Future { 365 } else { -2 };
            let messages = [timed_message("m", unix_millis() + days * DAY)];
            if matches!(kind, WriteKind::Plain | WriteKind::Future) {
                let offset = cluster.produce_messages(TOPIC, partition, messages);
                due.insert((partition, offset.unwrap()));
                continue;
            }
            let id = cluster.begin_transaction().unwrap();
            let offset = cluster.produce_in_transaction(id, TOPIC, partition, messages);
            if kind == WriteKind::Aborted {
                cluster.abort_transaction(id).unwrap();
            } else if kind == WriteKind::Slow {
                due.insert((partition, offset.unwrap()));
                slow.push(id);
            }
        }
        (due, slow)
    }

    fn must_fail(&self) -> bool {
        let has = |kind| self.writes.iter().any(|it| it.1 == kind);
        let is_cut = self.run == RunKind::Window && has(WriteKind::Future);
        let stays_omitted = matches!(
            self.fault,
            BrokerFault::Omits {
                is_lasting: true,
                ..
            }
        );
        (has(WriteKind::Hanging) || is_cut || stays_omitted) && !self.is_listed_late()
    }

    fn may_fail(&self) -> bool {
        let has_obstacle = |it: &(i32, WriteKind)| {
            it.0 == 2 || matches!(it.1, WriteKind::Hanging | WriteKind::Future)
        };
        self.is_listed_late() && self.writes.iter().any(has_obstacle)
    }

    /// Whether only the second list of the run has the last partition.
    fn is_listed_late(&self) -> bool {
        self.run != RunKind::Jobs && matches!(self.fault, BrokerFault::Omits { partition: 2, .. })
    }
}

impl BrokerFault {
    fn begin(self) -> Option<Arc<dyn RequestTap>> {
        match self {
            Self::None => None,
            Self::NoStableOffsets => Some(without_stable_offsets()),
            Self::Omits { partition, .. } => {
                Some(edit_responses(move |response: &mut MetadataResponse| {
                    for topic in &mut response.topics {
                        topic.partitions.retain(|it| it.partition != partition);
                    }
                }))
            }
        }
    }
}

impl RunKind {
    /// Returns the delivered messages, and the errors.
    fn read(self, config: ConsumerConfigBuilder) -> (Messages, Vec<String>) {
        let (mut delivered, mut errors) = (Messages::new(), Vec::new());
        for _ in 0..if self == Self::Jobs { 3 } else { 1 } {
            let stream = self.open(config.clone());
            // The brief obstacles end before the run does.
            sleep(2 * BRIEFLY);
            match stream {
                Ok(stream) => {
                    for item in stream {
                        match item {
                            Ok(it) => _ = delivered.insert((it.partition(), it.offset())),
                            Err(error) => errors.push(error.to_string()),
                        }
                    }
                }
                Err(error) => errors.push(error.chain()),
            }
        }
        (delivered, errors)
    }

    fn open(self, config: ConsumerConfigBuilder) -> Result<MessageStream, Error> {
        let scan = TopicScan::new(TOPIC);
        let days_ago = |days| system_time(unix_millis() - days * DAY);
        match self {
            Self::Scan => scan.open(config),
            Self::Window => scan.since(days_ago(3)).until(days_ago(1)).open(config),
            Self::Jobs => connect(config.stop_at_end(true)).create_message_stream(TOPIC),
        }
    }
}

impl fmt::Display for HiddenHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
