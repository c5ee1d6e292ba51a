//! The manual's programs that stop at a limit, in several runs on a topic that keeps growing.

use crate::monitoring::IncompleteReason;
use crate::tests::kit::old_logs::timed_message;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{Message, StreamError};

const PARTITIONS: i32 = 4;

/// The programs, each with the most messages that it stores in a run.
const PROGRAMS: [(&str, Program, i64); 3] = [
    ("stop", stopping::start, 1000),
    ("a quota", quota::start, 700),
    ("one batch", one_batch::start, 100),
];

#[test]
fn a_limit_above_the_arrivals_reaches_each_partition() {
    for (label, program, limit) in PROGRAMS {
        for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
            println!("{label}, {version}");
            simulate(move || {
                // Each night brings 80% of the limit. So the runs need five nights for a backlog of 100%.
                let (backlog, arrivals) = (limit / 4, limit / 5);
                let mut nights = Nights::new(version);
                nights.produce(backlog);
                for _ in 0..5 {
                    nights.produce(arrivals);
                    assert_eq!(nights.run(program), limit);
                }
                nights.produce(arrivals);
                assert_eq!(nights.run(program), 4 * arrivals);
                assert_eq!(nights.run(program), 0);
                assert_eq!(nights.lag(), [0; 4]);
                assert_eq!(numbers(&nights.rows), each(PARTITIONS, 0, nights.end));
            });
        }
    }
}

#[test]
fn a_limit_below_the_arrivals_shows_in_the_lag() {
    for (label, program, limit) in PROGRAMS {
        println!("{label}");
        simulate(move || {
            let mut nights = Nights::new(BrokerVersion::V4_4);
            for _ in 0..3 {
                nights.produce(limit + 20);
                assert_eq!(nights.run(program), limit);
            }
            let mut lag = nights.lag();
            lag.sort_unstable();
            assert_eq!(lag, [60, nights.end, nights.end, nights.end]);
        });
    }
}

#[test]
fn a_service_stops_at_its_limit_and_continues_there() {
    for (label, program, limit) in &PROGRAMS[..2] {
        println!("{label}");
        simulate(move || {
            let mut nights = Nights::new(BrokerVersion::V4_4);
            nights.config = nights.config.stop_at_end(false);
            nights.produce(limit * 3 / 5);
            assert_eq!([(); 2].map(|()| nights.run(*program)), [*limit; 2]);
            nights.config = nights.config.stop_at_end(true);
            nights.run(*program);
            assert_eq!(numbers(&nights.rows), each(PARTITIONS, 0, nights.end));
        });
    }
}

#[test]
fn a_job_with_a_cut_off_stores_all_earlier_messages() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        println!("{version}");
        simulate(move || {
            let mut nights = Nights::new(version);
            for _ in 0..3 {
                // Each partition has messages from after the cut-off, whose timestamps are their offsets.
                nights.produce(200);
                let cut_off = nights.end - 5;
                nights.config = nights.config.stop_at_time(Some(cut_off));
                nights.run(|config, store| join(config).1.process_batches(500, store));
                assert_eq!(numbers(&nights.rows), each(PARTITIONS, 0, cut_off));
                assert_eq!(nights.lag(), [5; 4]);
            }
        });
    }
}

#[test]
fn a_run_of_one_batch_fails_after_expired_messages() {
    simulate(|| {
        let mut nights = Nights::new(BrokerVersion::V2_3);
        nights.produce(900);
        assert_eq!(nights.run(one_batch::start), 100);
        for partition in 0..PARTITIONS {
            nights.cluster.set_log_start(TOPIC, partition, 590).unwrap();
        }
        let error = one_batch::start(nights.config.clone(), &mut |_| Ok(())).unwrap_err();
        let reason = error
            .downcast_ref()
            .and_then(StreamError::incomplete_reason);
        assert_eq!(reason, Some(IncompleteReason::MissingMessages), "{error}");
    });
}

#[test]
fn runs_of_one_batch_store_each_message_once() {
    for (label, keys, round_trip) in [
        ("the defaults", None, Duration::ZERO),
        (
            "manual commits",
            Some(("auto.commit.enable", "false")),
            Duration::ZERO,
        ),
        ("a slow link", None, millis(400)),
    ] {
        println!("{label}");
        simulate(move || {
            let mut nights = Nights::new(BrokerVersion::V2_3);
            nights.produce(40);
            network(|it| it.round_trip = round_trip);
            // The program must make itself a job.
            nights.config = nights.cluster.consumer_config(GROUP).properties(keys);
            for (count, lag) in [(100, 60), (60, 0), (0, 0)] {
                assert_eq!(nights.run(one_batch::start), count);
                assert_eq!(nights.lag().iter().sum::<i64>(), lag);
            }
            assert_eq!(numbers(&nights.rows), each(PARTITIONS, 0, 40));
        });
    }
}

type Outcome = Result<(), Box<dyn std::error::Error>>;
type Store<'a> = &'a mut dyn FnMut(&[Message]) -> Outcome;
type Program = fn(ConsumerConfigBuilder, Store<'_>) -> Outcome;

/// A topic that grows between the runs of a job, and the rows that those runs have stored.
struct Nights {
    cluster: SimulatedCluster,
    config: ConsumerConfigBuilder,
    /// The end of each partition.
    end: i64,
    rows: Vec<String>,
}

impl Nights {
    fn new(version: BrokerVersion) -> Self {
        let cluster = with_numbers(modern().version(version), PARTITIONS, 0);
        Self {
            config: cluster.consumer_config(GROUP).stop_at_end(true),
            cluster,
            end: 0,
            rows: Vec::new(),
        }
    }

    /// Appends `count` messages to each partition. The timestamp of each is its offset.
    fn produce(&mut self, count: i64) {
        let offsets = self.end..self.end + count;
        for partition in 0..PARTITIONS {
            let values = Vec::from_iter(offsets.clone().map(|it| (numbered(partition, it), it)));
            let messages = values.iter().map(|(value, it)| timed_message(value, *it));
            self.cluster
                .produce_messages(TOPIC, partition, messages)
                .unwrap();
        }
        self.end = offsets.end;
    }

    /// Runs the program with a store that fails, and then with one that works. Returns the number of new rows.
    fn run(&mut self, program: Program) -> i64 {
        let has_lag = self.lag() != [0; 4];
        let failed = program(self.config.clone(), &mut |_| Err("the disk is full".into()));
        assert_eq!(failed.is_err(), has_lag);

        let before = self.rows.len();
        let mut store = |batch: &[Message]| {
            self.rows.extend(batch.iter().map(value));
            Ok(())
        };
        let log = warnings_of(|| program(self.config.clone(), &mut store).unwrap());
        assert_eq!(log, "");
        (self.rows.len() - before).try_into().unwrap()
    }

    /// Returns the number of messages after the group's offset, for each partition.
    fn lag(&self) -> [i64; 4] {
        let tool = connect(self.config.clone());
        [0, 1, 2, 3].map(|it| self.end - next_start(&tool, it).unwrap_or(0))
    }
}

mod stopping {
    include!("../../../../tests/integration/manual/blocks/stopping.rs");

    pub(super) fn start(config: super::ConsumerConfigBuilder, store: super::Store<'_>) -> Outcome {
        run(super::connect(config), |it| store(std::slice::from_ref(it)))
    }
}

mod quota {
    include!("../../../../tests/integration/manual/blocks/quota.rs");

    pub(super) fn start(config: super::ConsumerConfigBuilder, store: super::Store<'_>) -> Outcome {
        run(super::connect(config), 700, store)
    }
}

mod one_batch {
    include!("../../../../tests/integration/manual/blocks/one_batch.rs");

    pub(super) fn start(config: ConsumerConfigBuilder, store: super::Store<'_>) -> Outcome {
        run(config, store)
    }
}
