//! Searches pairs of workers with the same `stop_after` for a hidden dropped message, or for a false error.
//!
//! The first worker leaves at its limit, so the limit of the second expires before, during or after a rebalance. All
//! timers have their defaults.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::configuration::ConsumedOn;
use crate::monitoring::IncompleteReason;
use crate::support::Random;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::search::search;
use crate::tests::simulator::simulate_seed;

/// Leaves time for both joins and some messages, but not for a whole partition.
const TIME_LIMIT: Duration = seconds(15);

/// The partition and the offset at which the second worker fails.
const FAILING_MESSAGE: (i32, i64) = (1, 1);

#[test]
fn random_pairs_of_limited_workers_keep_the_rules() {
    search(40, WorkerPairs::random, |it| &mut it.0, failure);
}

/// Each pair has its own cluster.
#[derive(Clone, Debug)]
struct WorkerPairs(Vec<WorkerPair>);

#[derive(Clone, Copy, Debug)]
struct WorkerPair {
    version: BrokerVersion,
    /// The time between the two starts.
    delay: Duration,
    /// The time that the application needs for each message.
    work: Duration,
    /// Whether the application seeks back to the message that it has dropped, and then succeeds.
    retries: bool,
}

impl WorkerPairs {
    fn random(random: &mut Random) -> Self {
        let pair = |_| {
            let max_delay = pick(random, &[100, 1000, 5000]);
            WorkerPair {
                version: pick(random, &[BrokerVersion::V2_3, BrokerVersion::V4_4]),
                delay: random.millis(0, max_delay),
                work: random.millis(300, 900),
                retries: random.is_one_in(3),
            }
        };
        Self((0..2).map(pair).collect())
    }
}

fn failure(pairs: &WorkerPairs, seed: u64) -> Option<String> {
    pairs.0.iter().find_map(|&pair| {
        catch_unwind(AssertUnwindSafe(|| {
            simulate_seed(seed, move || pair.broken_rule())
        }))
        .unwrap_or_else(|_| Some(String::from("a thread has panicked")))
    })
}

impl WorkerPair {
    fn broken_rule(self) -> Option<String> {
        let cluster = start(modern().version(self.version), 2);
        for partition in 0..2 {
            cluster.produce(TOPIC, partition, ["order"; 100]).unwrap();
        }
        network(|it| it.round_trip = millis(10));
        let job = config(&cluster)
            .stop_at_end(true)
            .consumed_on(ConsumedOn::Ack);
        let of_first = named(job.clone(), "a");
        let first = spawn(move || self.run_worker(of_first));
        sleep(self.delay);
        let reasons = [self.run_worker(named(job, "b")), first.join().unwrap()].concat();
        let is_right = if self.retries {
            reasons.is_empty()
        } else {
            reasons == [IncompleteReason::Abandoned]
        };
        (!is_right).then(|| format!("dropped: {self:?} ends with {reasons:?}"))
    }

    /// Returns the reasons of the worker's errors.
    fn run_worker(self, config: ConsumerConfigBuilder) -> Vec<IncompleteReason> {
        let connector = connect(config);
        connector.stop_after(TIME_LIMIT).unwrap();
        let mut reasons = Vec::new();
        let mut has_retried = false;
        for item in connector.create_message_stream(TOPIC).unwrap() {
            let message = match item {
                Ok(message) => message,
                Err(error) => {
                    reasons.push(error.incomplete_reason().unwrap());
                    continue;
                }
            };
            sleep(self.work);
            let (partition, offset) = (message.partition(), message.offset());
            if (partition, offset) != FAILING_MESSAGE || has_retried {
                message.ack();
            } else if self.retries {
                drop(message);
                has_retried = true;
                // Fails in a rebalance, which repeats the message too.
                let _ = connector.seek(&orders(partition), offset);
            }
        }
        reasons
    }
}

impl fmt::Display for WorkerPairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
