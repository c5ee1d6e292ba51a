//! A job ends at an open transaction, and reports a possible loss only if that may hang.

use crate::config::IsolationLevel;
use crate::embedded::{ResponseFault, TransactionId};
use crate::error::ErrorCode;
use crate::events::POSSIBLE_LOSS;
use crate::protocol::NewMessage;
use crate::support::{Random, observe_log};
use crate::sync::unix_millis;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::search::seeds;
use crate::tests::simulator::simulate_seed;

const MINUTE: i64 = 60_000;

#[test]
fn random_nights_report_exactly_the_hanging_transactions() {
    for seed in seeds(24) {
        simulate_seed(seed, move || {
            let random = &mut Random::new(!seed);
            let version = pick(random, &[BrokerVersion::V2_3, BrokerVersion::V4_4]);
            let cluster = start(modern().version(version), 1);
            for night in 0..3 {
                write_history(&cluster, random);
                // The transaction is then the first message since the last run.
                let is_quiet = random.is_one_in(2);
                if is_quiet {
                    assert!(!run(job(&cluster)).1);
                }
                let age = pick(random, &[None, Some(0), Some(9), Some(20), Some(-20)]);
                let (id, offset) = open_transaction(&cluster, age);
                if is_quiet && random.is_one_in(2) {
                    cluster.set_log_start(TOPIC, 0, offset).unwrap();
                }
                cluster.produce(TOPIC, 0, ["hidden"]).unwrap();
                let is_old = age.map(|it| it.abs() > 15);
                let is_evident = is_old == Some(true);
                assert_eq!(run_alone(job(&cluster)).1, is_evident, "{age:?}");
                if !is_quiet {
                    assert_eq!(run(job(&cluster)).1, is_evident && night == 0, "{age:?}");
                }
                assert_eq!(run(job(&cluster)), (0, is_old != Some(false)), "{age:?}");
                end_transaction(&cluster, id, random);
            }
        });
    }
}

#[test]
fn a_last_marker_does_not_hide_a_hanging_transaction() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            assert_eq!(run(job(&cluster)), (2, false));
            let (aborted, _) = open_transaction(&cluster, Some(0));
            cluster.abort_transaction(aborted).unwrap();
            open_transaction(&cluster, Some(60));
            assert_eq!(run(job(&cluster)), (0, false));
            assert_eq!(run(job(&cluster)), (0, true));
        });
    }
}

#[test]
fn an_unreadable_timestamp_leaves_the_stored_offset() {
    for (is_damaged, age) in [(false, 0), (false, 60), (true, 0), (true, 60)] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (_, offset) = open_transaction(&cluster, Some(age));
            if is_damaged {
                cluster.corrupt(TOPIC, 0, offset).unwrap();
            }
            for expected in [(2, false), (0, true)] {
                if !is_damaged {
                    let fault = ResponseFault::Error(ErrorCode::CorruptMessage);
                    cluster.spoil_response(0, Api::Fetch, fault).unwrap();
                }
                assert_eq!(run(job(&cluster)), expected, "{is_damaged} {age}");
            }
        });
    }
}

#[test]
fn a_window_that_awaits_transactions_ignores_a_later_one() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
        let first = message_of_age(Some(180));
        cluster.produce_messages(TOPIC, 0, [first]).unwrap();
        open_transaction(&cluster, Some(60));
        let window = || job(&cluster).stop_at_time(Some(unix_millis() - 120 * MINUTE));
        assert_eq!(run_alone(window()), (1, false));
        assert_eq!(run(window().stop_await_transactions(true)), (1, false));
        assert_eq!(run(window()), (0, true));
    });
}

/// Adds finished transactions, and lets compaction remove some of their messages.
fn write_history(cluster: &EmbeddedCluster, random: &mut Random) {
    for _ in 0..random.below(3) {
        let (id, offset) = open_transaction(cluster, Some(pick(random, &[0, 60])));
        end_transaction(cluster, id, random);
        if random.is_one_in(3) {
            cluster.compact(TOPIC, 0, offset..offset + 1).unwrap();
        }
    }
}

fn end_transaction(cluster: &EmbeddedCluster, id: TransactionId, random: &mut Random) {
    if random.is_one_in(2) {
        cluster.commit_transaction(id).unwrap();
    } else {
        cluster.abort_transaction(id).unwrap();
    }
}

/// Returns a new transaction with one message, and its offset.
fn open_transaction(cluster: &EmbeddedCluster, minutes: Option<i64>) -> (TransactionId, i64) {
    let id = cluster.begin_transaction().unwrap();
    let offset = cluster.produce_in_transaction(id, TOPIC, 0, [message_of_age(minutes)]);
    (id, offset.unwrap())
}

fn message_of_age(minutes: Option<i64>) -> NewMessage<'static> {
    NewMessage {
        timestamp: Some(minutes.map_or(-1, |it| unix_millis() - it * MINUTE)),
        ..NewMessage::default()
    }
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .stop_at_end(true)
        .fail_on_data_loss(true)
        .isolation_level(IsolationLevel::ReadCommitted)
}

/// Runs a job that succeeds. Returns the number of its messages, and whether it has reported a possible loss.
fn run(config: ConsumerConfigBuilder) -> (usize, bool) {
    observe(|| join(config).1)
}

/// As [`run`], without a group.
fn run_alone(config: ConsumerConfigBuilder) -> (usize, bool) {
    observe(|| {
        let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
        let streams = connector.create_message_streams_for([orders(0)], 1);
        streams.unwrap().remove(0)
    })
}

fn observe(start: impl FnOnce() -> MessageStream) -> (usize, bool) {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_loss = move |record: &log::Record<'_>| {
        if record.target() == POSSIBLE_LOSS {
            sender.send(record.args().to_string()).unwrap();
        }
    };
    let messages = observe_log(record_loss, || start().map(Result::unwrap).count());
    let lines = Vec::from_iter(lines.try_iter());
    let is_expected = lines.iter().all(|it| it.contains("transaction is open"));
    assert!(is_expected && lines.len() <= 1, "{lines:?}");
    (messages, !lines.is_empty())
}
