//! A job ends at an open transaction, and fails only if that hangs.

use std::assert_matches;

use crate::config::IsolationLevel;
use crate::embedded::{ResponseFault, TransactionId};
use crate::error::{Error, ErrorCode};
use crate::events::POSSIBLE_LOSS;
use crate::protocol::{NewMessage, OffsetTime};
use crate::support::{Random, observe_log};
use crate::sync::unix_millis;
use crate::tests::group_checker::pick;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::search::seeds;
use crate::tests::simulator::{simulate_seed, without_stable_offsets};

const MINUTE: i64 = 60_000;

/// `stop.wait.ms`.
const WAIT: Duration = seconds(20);

#[test]
fn random_nights_fail_exactly_at_hanging_transactions() {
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
                assert!(observe(|| start_alone(job(&cluster)).unwrap()).1);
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
        assert_eq!(observe(|| start_alone(window()).unwrap()), (1, false));
        assert_eq!(run(window().stop_await_transactions(true)), (1, false));
        assert_eq!(run(window()), (0, true));
    });
}

#[test]
fn a_window_reports_the_later_transaction_at_which_it_ends() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
        let first = message_of_age(Some(180));
        cluster.produce_messages(TOPIC, 0, [first]).unwrap();
        open_transaction(&cluster, Some(60));
        let window = job(&cluster).stop_at_time(Some(unix_millis() - 120 * MINUTE));
        let (connector, mut stream) = join(window.stop_await_transactions(true));
        assert_eq!(stream.by_ref().map(Result::unwrap).count(), 1);
        wait_for_text(&connector, "ends at offset 1 of orders/0 instead of 2");
    });
}

#[test]
fn aborted_messages_are_hidden_by_default() {
    in_each_kind_of_group(|cluster, config| {
        let (aborted, _) = open_transaction(cluster, Some(0));
        cluster.abort_transaction(aborted).unwrap();
        let (committed, offset) = open_transaction(cluster, Some(0));
        cluster.commit_transaction(committed).unwrap();
        let first_offsets = |config: ConsumerConfigBuilder| {
            let (_connector, mut stream) = join(config.auto_commit_enable(false));
            [0; 3].map(|_| stream.next().unwrap().unwrap().offset())
        };
        assert_eq!(first_offsets(config.clone()), [0, 1, offset]);
        let uncommitted = config
            .clone()
            .isolation_level(IsolationLevel::ReadUncommitted);
        assert_eq!(first_offsets(uncommitted), [0, 1, 2]);
        assert_eq!(run(config.stop_at_end(true)), (3, false));
    });
}

#[test]
fn a_job_succeeds_despite_a_busy_producer_of_old_times() {
    simulate(|| {
        let cluster = start(modern(), 1);
        assert_eq!(run(job(&cluster)), (2, false));
        let (first, _) = open_transaction(&cluster, Some(60));
        let config = job(&cluster);
        let worker = spawn(move || timed(|| run(config)));
        sleep(WAIT / 2);
        open_transaction(&cluster, Some(60));
        cluster.commit_transaction(first).unwrap();
        let (result, took) = worker.join().unwrap();
        assert_eq!(result, (0, false));
        assert!(took < WAIT / 2 + seconds(1), "{took:?}");
    });
}

#[test]
fn a_hanging_transaction_delays_no_other_partition() {
    simulate(|| {
        let cluster = start(modern(), 2);
        open_transaction(&cluster, Some(60));
        let (_connector, mut stream) = join(job(&cluster));
        let (_, reading) = timed(|| take(&mut stream, 4));
        let (errors, waiting) = timed(|| Vec::from_iter(stream.map(Result::unwrap_err)));
        assert!(
            reading < seconds(1) && waiting > WAIT / 2,
            "{reading:?} {waiting:?}"
        );
        assert_matches!(&errors[..], [it] if it.to_string().starts_with("orders/0"));

        cluster.produce(TOPIC, 1, ["2"]).unwrap();
        assert_eq!(run(job(&cluster)), (1, true));
    });
}

#[test]
fn a_group_that_awaits_a_transaction_commits_up_to_it() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (id, _) = open_transaction(&cluster, Some(0));
        let awaiting = || job(&cluster).stop_await_transactions(true);
        assert_eq!(run(awaiting()), (2, true));

        // The time limit must not turn a run without progress into a success.
        let limited = observe(|| {
            let (connector, stream) = join(awaiting());
            connector.stop_after(WAIT / 2).unwrap();
            stream
        });
        assert_eq!(limited, (0, true));
        cluster.commit_transaction(id).unwrap();
        assert_eq!(run(awaiting()), (1, false));
    });
}

#[test]
fn a_range_waits_for_the_transaction_that_hides_it() {
    simulate(|| {
        // The log has the offsets 0 to 3, and the transaction begins at 2.
        let cluster = start(modern(), 1);
        let (id, _) = open_transaction(&cluster, Some(0));
        cluster.produce(TOPIC, 0, ["hidden"]).unwrap();
        let config = job(&cluster).build().unwrap();
        let read = move |range| {
            let connector = ConsumerConnector::connect_without_group(config.clone())?;
            let streams = connector.create_message_streams_for_ranges([(orders(0), range)], 1)?;
            Ok::<_, Error>(streams.into_iter().flatten().map(Result::unwrap).count())
        };
        assert_eq!([0..2, 4..4].map(|it| read(it).unwrap()), [2, 0]);
        let error = read(0..4).unwrap_err();
        assert_matches!(error, Error::OpenTransaction { offset: 2, .. });
        let (error, took) = timed(|| read(0..5).unwrap_err().to_string());
        assert!(error.contains("has 0..4") && took < seconds(1), "{error}");

        let reader = spawn(move || read(0..4).unwrap());
        sleep(WAIT / 2);
        cluster.commit_transaction(id).unwrap();
        assert_eq!(reader.join().unwrap(), 4);
    });
}

#[test]
fn a_range_that_ends_with_its_log_does_not_wait() {
    for has_transaction in [false, true] {
        println!("transaction: {has_transaction}");
        simulate(move || {
            let cluster = start(modern(), 1);
            if has_transaction {
                open_transaction(&cluster, Some(0));
            }
            let connector = without_group(job(&cluster));
            let create = || connector.create_message_streams_for_ranges([(orders(0), 0..2)], 1);
            let (streams, took) = timed(create);
            assert!(took < millis(100), "{took:?}");
            assert_eq!(observe(|| streams.unwrap().remove(0)), (2, false));
        });
    }
}

#[test]
fn a_shutdown_ends_the_wait_for_a_transaction() {
    for is_window in [false, true] {
        println!("window: {is_window}");
        simulate(move || {
            let cluster = start(modern(), 1);
            open_transaction(&cluster, Some(60));
            let end = is_window.then(|| unix_millis() + MINUTE);
            let connector = without_group(job(&cluster).stop_at_time(end));
            let other = connector.clone();
            let reader = spawn(move || {
                if is_window {
                    other.create_message_streams_for([orders(0)], 1)
                } else {
                    other.create_message_streams_for_ranges([(orders(0), 0..3)], 1)
                }
            });
            sleep(WAIT / 2);
            let (result, took) = timed(|| {
                connector.shutdown();
                reader.join().unwrap()
            });
            assert_matches!(result, Err(Error::Closed));
            assert!(took < seconds(1), "{took:?}");
        });
    }
}

#[test]
fn a_short_time_limit_reports_an_old_transaction() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = start(modern(), 1);
            open_transaction(&cluster, Some(60));
            let (connector, stream) = join(job(&cluster));
            connector.stop_after(WAIT / 2).unwrap();
            assert_eq!(stream.map(Result::unwrap).count(), 2);
        });
    });
    assert!(
        log.contains("an old transaction is open in orders/0"),
        "{log}"
    );
}

#[test]
fn a_start_time_skips_nothing_without_a_stable_offset() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
        let _tap = without_stable_offsets();
        open_transaction(&cluster, Some(60));
        let later = [Some(50), Some(5), Some(4)].map(message_of_age);
        cluster.produce_messages(TOPIC, 0, later).unwrap();
        let time = OffsetTime::Timestamp(unix_millis() - 10 * MINUTE);
        let found = connect(config(&cluster)).offsets_for_times([(orders(0), time)]);
        let [(_, start)] = found.unwrap()[..] else {
            panic!()
        };
        assert!(start <= 2, "{start}");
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
    config(cluster).stop_at_end(true).stop_wait(WAIT)
}

/// Runs a job. Returns the number of its messages, and whether it has failed for a hanging transaction.
fn run(config: ConsumerConfigBuilder) -> (usize, bool) {
    observe(|| join(config).1)
}

fn without_group(config: ConsumerConfigBuilder) -> ConsumerConnector {
    ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap()
}

fn start_alone(config: ConsumerConfigBuilder) -> Result<MessageStream, Error> {
    let streams = without_group(config).create_message_streams_for([orders(0)], 1);
    Ok(streams?.remove(0))
}

/// Reads a stream to its end. No other error may occur, and no warning of a possible loss.
fn observe(start: impl FnOnce() -> MessageStream) -> (usize, bool) {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_loss = move |record: &log::Record<'_>| {
        if record.target() == POSSIBLE_LOSS {
            let _ = sender.send(record.args().to_string());
        }
    };
    let items = observe_log(record_loss, || {
        Vec::from_iter(start().map(|it| it.map(drop)))
    });
    assert_eq!(Vec::from_iter(lines.try_iter()), [""; 0]);
    let errors = Vec::from_iter(items.iter().filter_map(|it| it.as_ref().err()));
    let is_expected = errors
        .iter()
        .all(|it| it.to_string().contains("is still open"));
    assert!(is_expected && errors.len() <= 1, "{errors:?}");
    (items.len() - errors.len(), !errors.is_empty())
}
