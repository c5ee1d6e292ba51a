//! The warnings for partitions that a run with `stop_after` has not advanced.

use super::time_limits::{consume_one, job, reach_limit, reasons};
use crate::embedded::AccessRight::ReadTopic;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

#[test]
fn one_warning_names_the_unreached_partitions_of_each_topic() {
    simulate(|| {
        let cluster = start(modern(), 8);
        cluster.create_topic("payments", 2, 1).unwrap();
        cluster.produce("payments", 1, ["0"]).unwrap();
        let connector = connect(job(&config(&cluster)));
        let mut stream = connector
            .create_message_stream([TOPIC, "payments"])
            .unwrap();
        connector.pause(&[orders(1)]).unwrap();
        consume_one(&mut stream);
        assert_eq!(
            warnings_of_success(&connector, stream),
            "the time limit has expired before the run reached the backlog of orders/2, orders/3, orders/4, \
             orders/5, orders/6 and 1 more, payments/1, and the next run can miss it too; pass a longer limit to \
             stop_after, or set a smaller fetch.message.max.bytes, which before Kafka 0.10.1 must fit the largest \
             message"
        );
    });
}

#[test]
fn a_smaller_fetch_size_reaches_all_partitions() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        for (fetch_size, warns) in [(1 << 20, true), (100, false)] {
            println!("{version:?}, {fetch_size} bytes");
            simulate(move || {
                let cluster = start(modern().version(version), 4);
                for partition in 0..4 {
                    cluster.produce(TOPIC, partition, ["more"; 50]).unwrap();
                }
                // Without a delay, the first partition can get two responses before the others have reached the fetcher.
                network(|it| it.round_trip = millis(1));
                let config = job(&config(&cluster)).fetch_message_max_bytes(fetch_size);
                let (connector, mut stream) = join(config);
                (0..30).for_each(|_| consume_one(&mut stream));
                let warnings = warnings_of_success(&connector, stream);
                assert_eq!(warnings.contains("backlog"), warns, "{warnings}");
            });
        }
    }
}

#[test]
fn the_start_of_a_shortened_log_is_no_progress() {
    in_each_kind_of_group(|cluster, config| {
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        let (connector, stream) = join(job(&config));
        let warnings = warnings_of_success(&connector, stream);
        assert!(warnings.contains("backlog of orders/0,"), "{warnings}");
        assert_eq!(warnings.lines().count(), 1, "{warnings}");
    });
}

#[test]
fn a_first_message_that_ends_after_the_limit_is_progress() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config));
        take(&mut stream, 1);
        let warnings = warnings_of(|| {
            connector.stop_after(millis(1)).unwrap();
            sleep(millis(500));
            assert_eq!(reasons(stream), []);
        });
        assert_eq!(warnings, "");
    });
}

#[test]
fn the_progress_of_a_worker_that_has_left_counts() {
    in_each_kind_of_group(|_, config| {
        let (_, mut of_first) = join(named(job(&config), "a"));
        let (connector, stream) = join(named(job(&config), "b"));
        sleep(seconds(5));
        consume_one(&mut of_first);
        of_first.commit().unwrap();
        drop(of_first);
        wait_until(LIMIT, "the rebalance", || {
            connector.owned_partitions() == [orders(0)]
        });
        assert_eq!(warnings_of_success(&connector, stream), "");
    });
}

#[test]
fn a_paused_run_warns_only_if_it_has_consumed_nothing() {
    for (consumed, expected) in [(0, NOTHING_CONSUMED), (1, "")] {
        println!("{consumed} consumed");
        simulate(move || {
            let cluster = start(modern(), 1 + consumed);
            let (connector, mut stream) = join(job(&config(&cluster)));
            connector.pause(&[orders(0)]).unwrap();
            (0..consumed).for_each(|_| consume_one(&mut stream));
            assert_eq!(warnings_of_success(&connector, stream), expected);
        });
    }
}

#[test]
fn a_hung_handler_gets_no_advice_on_the_fetch_size() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config).drain_timeout(seconds(1)));
        take(&mut stream, 1);
        let warnings = warnings_of_success(&connector, stream);
        assert_eq!(warnings.lines().last(), Some(NOTHING_CONSUMED));
    });
}

#[test]
fn a_spare_worker_warns_only_if_it_sees_no_commit() {
    in_each_kind_of_group(|_, config| {
        let (_, mut of_owner) = join(named(config.clone(), "a"));
        for (consumed, expected) in [(0, NO_COMMIT_SEEN), (1, "")] {
            println!("the owner consumes {consumed}");
            let (connector, stream) = join(named(job(&config), "b"));
            sleep(seconds(5));
            (0..consumed).for_each(|_| consume_one(&mut of_owner));
            of_owner.commit().unwrap();
            assert_eq!(warnings_of_success(&connector, stream), expected);
        }
    });
}

#[test]
fn a_member_that_advances_any_partition_is_not_stuck() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let owner = connect(named(config(&cluster), "a"));
        let mut of_owner = streams(&owner, TOPIC, 2);
        let (spare, stream) = join(named(job(&config(&cluster)), "b"));
        sleep(seconds(5));
        consume_one(&mut of_owner[0]);
        of_owner[0].commit().unwrap();
        assert_eq!(warnings_of_success(&spare, stream), "");
    });
}

#[test]
fn the_commit_of_another_member_hides_no_paused_partition() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 2);
        let (connector, stream) = join(named(job(&config(&cluster)), "a"));
        let (_, mut of_other) = join(named(config(&cluster), "b"));
        sleep(seconds(5));
        connector.pause(&[orders(0)]).unwrap();
        consume_one(&mut of_other);
        of_other.commit().unwrap();
        assert_eq!(warnings_of_success(&connector, stream), NOTHING_CONSUMED);
    });
}

#[test]
fn a_worker_with_nothing_to_do_stays_silent() {
    in_each_kind_of_group(|_, config| {
        assert_eq!(reasons(join(job(&config)).1), []);
        let (connector, stream) = join(job(&config));
        assert_eq!(warnings_of_success(&connector, stream), "");
    });
}

#[test]
fn a_partition_with_an_error_gets_no_warning() {
    in_each_kind_of_group(|cluster, config| {
        cluster.set_denied(ReadTopic, TOPIC, true);
        let (connector, _stream) = join(job(&config));
        let warnings = warnings_of(|| reach_limit(&connector));
        assert!(!warnings.contains("time limit"), "{warnings}");
    });
}

const NOTHING_CONSUMED: &str = "the time limit has expired before the run consumed any message, although offsets \
    remain in orders/0; check for a paused partition, and for a handler or another member that is stuck";

const NO_COMMIT_SEEN: &str = "the time limit has expired before the run consumed any message, and it has seen no \
    commit for the backlog of orders/0 from another member; check whether that member is stuck, or set its \
    auto.commit.interval.ms well below the limit";

/// Returns the warnings until the end of a run that succeeds at its time limit.
fn warnings_of_success(connector: &ConsumerConnector, stream: MessageStream) -> String {
    let warnings = warnings_of(|| reach_limit(connector));
    assert_eq!(reasons(stream), []);
    warnings
}
