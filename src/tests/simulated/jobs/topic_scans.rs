//! What a `TopicScan` reads, which keys it replaces, and when it fails to open.

use std::time::SystemTime;

use crate::configuration::IsolationLevel;
use crate::embedded::AccessRight;
use crate::monitoring::IncompleteReason;
use crate::protocol::MessageFormat;
use crate::runtime::spawn;
use crate::sync::unix_millis;
use crate::tests::kit::old_logs::{OldCluster, PRESENT, Past, RECENT, system_time, timed_message};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{Checkpoint, Error, TopicFilter, TopicScan};

use BrokerVersion::{V0_8_2, V0_10_0, V2_3, V4_4};

const STOP_WAIT: Duration = seconds(20);

#[test]
fn reads_whole_logs_and_windows_of_logs_with_a_past() {
    let rows: [(Past, &[i64], &[i64]); 6] = [
        (Past::Uneventful, &[0, 1, 2], &[1]),
        (Past::Shortened, &[2, 3, 4], &[3]),
        (Past::Compacted, &[1, 2, 3], &[2]),
        (Past::Upgraded, &[0, 1, 2, 3, 4], &[3]),
        (Past::QuietSinceUpgrade, &[0, 1], &[]),
        (Past::EndsWithMarker, &[0, 1, 2], &[1]),
    ];
    for (past, whole, part) in rows {
        println!("past {past:?}");
        for version in [V2_3, V4_4] {
            simulate(move || {
                let cluster = with_pasts(modern().version(version), &[past]);
                let label = format!("{past:?} on {version:?}");
                assert_eq!(offsets(scan(), config(&cluster)), whole, "{label}");
                assert_eq!(offsets(window(), config(&cluster)), part, "{label}");
            });
        }
    }
}

#[test]
fn an_emptied_quiet_partition_fails_no_scan() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Uneventful, Past::Emptied]);
        assert_eq!(offsets(scan(), config(&cluster)), [0, 1, 2]);
        assert_eq!(offsets(window(), config(&cluster)), [1]);
    });
}

#[test]
fn rounds_both_times_up() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Uneventful]);
        let time = system_time(RECENT[1]);
        let later = time + Duration::from_nanos(1);
        for (scan, right) in [
            (scan().since(time), vec![1, 2]),
            (scan().since(later), vec![2]),
            (scan().until(time), vec![0]),
            (scan().until(later), vec![0, 1]),
            (scan().since(time).until(time), vec![]),
            (scan().since(system_time(0)), vec![0, 1, 2]),
            (scan().since(SystemTime::now() + seconds(3600)), vec![]),
        ] {
            assert_eq!(offsets(scan.clone(), config(&cluster)), right, "{scan:?}");
        }
        let until_now = scan().until(SystemTime::now());
        assert_eq!(offsets(until_now, config(&cluster)), [0, 1, 2]);
    });
}

#[test]
fn a_window_up_to_now_waits_a_minute_for_late_messages() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Uneventful]);
        // The wait is no stall.
        let config = config(&cluster).stop_wait(STOP_WAIT);
        let warnings = warnings_of(|| {
            let scan = window().until(SystemTime::now());
            let reader = spawn(move || timed(|| offsets(scan, config)));
            sleep(seconds(50));
            let late = [timed_message("late", RECENT[2])];
            cluster.produce_messages(TOPIC, 0, late).unwrap();
            let (read, took) = reader.join().unwrap();
            assert_eq!(read, [1, 2, 3]);
            assert!(took < seconds(61), "{took:?}");
        });
        let is_explained = warnings.contains("waiting up to") && warnings.contains("--exit-at-end");
        assert!(is_explained && warnings.lines().count() == 1, "{warnings}");
    });
}

#[test]
fn a_later_message_in_each_partition_ends_that_wait() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Uneventful; 2]);
        let (end, config) = (unix_millis() - 1, config(&cluster));
        let scan = window().until(system_time(end));
        let reader = spawn(move || timed(|| offsets(scan, config)));
        for partition in 0..2 {
            sleep(seconds(10));
            let next = [timed_message("next", end)];
            cluster.produce_messages(TOPIC, partition, next).unwrap();
        }
        let (read, took) = reader.join().unwrap();
        assert_eq!(read, [1, 2, 1, 2]);
        assert!((seconds(20)..seconds(22)).contains(&took), "{took:?}");
    });
}

#[test]
fn a_recent_end_delays_only_a_strict_window() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Uneventful]);
        let end = SystemTime::now();
        for (scan, count) in [
            (scan().until(end), 3),
            (window().until(end - seconds(60)), 2),
            (window().until(end).fail_on_data_loss(false), 2),
            (window().until(end).after(Checkpoint::default()), 2),
            (scan().since(end).until(end), 0),
        ] {
            println!("{scan:?}");
            let (read, took) = timed(|| offsets(scan, config(&cluster)));
            assert_eq!(read.len(), count);
            assert!(took < seconds(1), "{took:?}");
        }
    });
}

#[test]
fn a_recent_window_without_timestamps_is_refused_at_once() {
    simulate(|| {
        let cluster = start(modern().version(V0_8_2), 1);
        let scan = window().until(SystemTime::now());
        let ((), took) = timed(|| assert_refused(&scan, &cluster, "until", "Kafka 0.10.1"));
        assert!(took < seconds(1), "{took:?}");
    });
}

#[test]
fn omits_later_messages_and_fails_for_a_new_partition() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.create_topic("other", 1, 1).unwrap();
        cluster.produce("other", 0, ["0"]).unwrap();
        let scan = TopicScan::new(TopicFilter::whitelist(".*").unwrap());
        let stream = scan.open(config(&cluster)).unwrap();
        cluster.add_partitions(TOPIC, 2).unwrap();
        for partition in 0..2 {
            cluster.produce(TOPIC, partition, ["new"]).unwrap();
        }
        let items = items(stream);
        assert_eq!(items.len(), 4, "{items:?}");
        assert_eq!(items.iter().position(Result::is_err), Some(3), "{items:?}");
    });
}

#[test]
fn keys_of_a_service_change_no_result() {
    for (key, value) in [
        ("auto.offset.reset", "largest"),
        ("auto.offset.reset", "none"),
        ("auto.offset.reset", "by_duration:PT1M"),
        ("stop.at.end", "false"),
        ("stop.at.time", "1"),
        ("consumer.timeout.ms", "0"),
        ("auto.commit.enable", "false"),
        ("group.id", ""),
    ] {
        println!("{key}={value}");
        simulate(move || {
            let cluster = with_pasts(modern(), &[Past::Shortened]);
            network(|it| it.round_trip = millis(20));
            let config = config(&cluster).set(key, value);
            let warnings = warnings_of(|| {
                assert_eq!(offsets(scan(), config.clone()), [2, 3, 4]);
                assert_eq!(offsets(window(), config), [3]);
            });
            assert_eq!(warnings, "");
        });
    }
}

#[test]
fn only_the_method_accepts_a_log_that_begins_too_late() {
    simulate(|| {
        let cluster = with_pasts(modern(), &[Past::Shortened]);
        let scan = scan().since(system_time(RECENT[0] - 1));
        let stream = scan.open(config(&cluster).fail_on_data_loss(false));
        let loss = Err(IncompleteReason::MissingMessages);
        assert_eq!(items(stream.unwrap()), [Ok(2), Ok(3), Ok(4), loss]);

        let strict = config(&cluster).fail_on_data_loss(true);
        assert_eq!(offsets(scan.fail_on_data_loss(false), strict), [2, 3, 4]);
    });
}

#[test]
fn waits_for_the_transactions_that_are_open_at_its_start() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let open = || {
            let id = cluster.begin_transaction().unwrap();
            let messages = [timed_message("open", PRESENT)];
            cluster
                .produce_in_transaction(id, TOPIC, 0, messages)
                .unwrap();
            id
        };
        let [committed, aborted] = [open(), open()];
        cluster.produce(TOPIC, 0, ["hidden"]).unwrap();
        let uncommitted = config(&cluster).isolation_level(IsolationLevel::ReadUncommitted);
        assert_eq!(offsets(scan(), uncommitted), [0, 1, 2, 3, 4]);

        let wait = seconds(30);
        let config = config(&cluster).stop_wait(wait);
        let warnings = warnings_of(|| {
            let mut stream = scan().open(config.clone()).unwrap();
            let (readable, took) = timed(|| take(&mut stream, 2));
            assert_eq!(readable, ["0", "1"]);
            assert!(took < seconds(1), "{took:?}");
            let (error, took) = timed(|| stream.next().unwrap().unwrap_err().to_string());
            assert!(
                error.contains("transaction at offset 2 is still open"),
                "{error}"
            );
            assert!((wait..wait + seconds(1)).contains(&took), "{took:?}");
        });
        let waiting = "waiting up to stop.wait.ms for the open transaction at offset 2 of orders/0";
        assert_eq!(warnings.matches(waiting).count(), 1, "{warnings}");

        let reader = spawn(move || offsets(scan(), config));
        sleep(wait / 3);
        // A busy producer always has an open transaction.
        open();
        cluster.commit_transaction(committed).unwrap();
        sleep(wait / 3);
        cluster.abort_transaction(aborted).unwrap();
        assert_eq!(reader.join().unwrap(), [0, 1, 2, 4]);
    });
}

#[test]
fn consumed_on_applies() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let stream = scan().open(config(&cluster).set("consumed.on", "ack"));
        let dropped = Err(IncompleteReason::Abandoned);
        assert_eq!(items(stream.unwrap()).last(), Some(&dropped));
    });
}

#[test]
fn the_error_of_unacknowledged_messages_names_the_key() {
    for max_pending in ["1", "100"] {
        println!("ack.max.pending={max_pending}");
        simulate(move || {
            let cluster = start(modern(), 2);
            let config = config(&cluster).set("consumed.on", "ack");
            let stream = scan().open(config.set("ack.max.pending", max_pending));
            let errors = Vec::from_iter(stream.unwrap().filter_map(Result::err));
            assert!(!errors.is_empty());
            for error in errors {
                assert!(error.to_string().contains("consumed.on=ack"), "{error}");
            }
        });
    }
}

#[test]
fn the_group_is_only_the_default_of_the_client_id() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let mut bare = config(&cluster);
        bare.remove("group.id");
        for (config, name) in [
            (bare.clone(), "topic-scan"),
            (bare.client_id("report"), "report"),
            (config(&cluster), GROUP),
        ] {
            assert_eq!(offsets(scan(), config), [0, 1], "{name}");
            let requests = cluster.take_requests();
            let fetch = requests.iter().rfind(|it| it.0 == Api::Fetch).unwrap();
            assert!(fetch.1.starts_with(name), "{name}: {fetch:?}");
        }
    });
}

#[test]
fn neither_reads_nor_stores_the_offsets_of_the_group() {
    in_each_kind_of_group(|_, config| {
        let stored = connect(config.clone()).commit_offsets_for([(orders(0), 1)]);
        stored.unwrap();
        let mut stream = scan().open(config.clone()).unwrap();
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        stream.commit().unwrap();
        assert_eq!(items(stream), []);
        let (_connector, stream) = join(config.stop_at_end(true));
        assert_eq!(items(stream), [Ok(1)]);
    });
}

#[test]
fn refuses_wrong_times_before_it_connects() {
    simulate(|| {
        let cluster = start(modern(), 1);
        // Both round to the same millisecond.
        let [early, late] = [1, 2].map(|it| system_time(PRESENT) + Duration::from_micros(it));
        let future = SystemTime::now() + seconds(3600);
        let ancient = system_time(0) - Duration::from_micros(1);
        for (scan, method, cause) in [
            (scan().since(late).until(early), "until", "before `since`"),
            (scan().until(future), "until", "in the future"),
            (scan().since(ancient), "since", "before 1970"),
            (scan().until(ancient), "until", "before 1970"),
        ] {
            println!("method {method:?}, cause {cause:?}");
            assert_refused(&scan, &cluster, method, cause);
            assert_eq!(connections(), 0, "{scan:?}");
        }
    });
}

#[test]
fn refuses_times_in_logs_without_timestamps() {
    for version in [V0_8_2, V0_10_0, V2_3] {
        println!("{version:?}");
        simulate(move || {
            let builder = modern().version(version);
            let cluster = start(builder.message_format(MessageFormat::V0), 1);
            for (scan, method) in [
                (scan().since(system_time(PRESENT)), "since"),
                (scan().until(system_time(PRESENT)), "until"),
                (window(), "until"),
            ] {
                assert_refused(&scan, &cluster, method, "Kafka 0.10.1");
            }
            assert_eq!(offsets(scan(), config(&cluster)), [0, 1]);
        });
    }
}

#[test]
fn a_missing_or_denied_topic_fails_at_once() {
    simulate(|| {
        let cluster = start(modern().topic("secret", 1, 1), 1);
        cluster.set_denied(AccessRight::DescribeTopic, "secret", true);
        let filter = TopicFilter::whitelist("missing.*").unwrap();
        for (scan, is_denied) in [
            (TopicScan::new([TOPIC, "missing"]), false),
            (TopicScan::new(filter), false),
            (TopicScan::new([TOPIC, "secret"]), true),
        ] {
            let (error, took) = timed(|| scan.open(config(&cluster)).unwrap_err());
            match (error, is_denied) {
                (Error::UnknownTopic { .. }, false) | (Error::TopicDenied { .. }, true) => {}
                (error, _) => panic!("{scan:?}: {error}"),
            }
            assert!(took < millis(300), "{scan:?}: {took:?}");
        }
    });
}

#[test]
fn a_shell_wildcard_is_corrected_only_in_the_text() {
    // A program can use `nearest` as the name of a topic.
    simulate(|| {
        let cluster = start(modern().topic("ev-b", 1, 1), 1);
        for (filter, name, end) in [
            ("ev-*", Some("ev-b"), "ev-.*, or the topic ev-b?"),
            ("x.*,ord*", None, "; did you mean the whitelist x.*|ord.*?"),
            ("ev-c", Some("ev-b"), "; did you mean ev-b?"),
            ("missing-.*", None, "matches missing-.*"),
        ] {
            println!("{filter}");
            let scan = TopicScan::new(TopicFilter::whitelist(filter).unwrap());
            let error = scan.open(config(&cluster)).unwrap_err();
            let Error::UnknownTopic { nearest, .. } = &error else {
                panic!("{error}");
            };
            assert_eq!(nearest.as_deref(), name);
            assert!(error.to_string().ends_with(end), "{error}");
        }
    });
}

#[test]
fn outlasts_a_restart_and_warns_once() {
    for version in [V2_3, V4_4] {
        println!("{version:?}");
        simulate(move || {
            let cluster = with_pasts(modern().version(version), &[Past::Compacted]);
            let config = config(&cluster);
            cluster.kill(0).unwrap();
            let warnings = warnings_of(|| {
                let reader = spawn(move || offsets(window(), config));
                sleep(seconds(10));
                cluster.restart(0).unwrap();
                let (read, took) = timed(|| reader.join().unwrap());
                assert_eq!(read, [2]);
                assert!(took < seconds(2), "{took:?}");
            });
            assert_eq!(warnings.matches("retrying for").count(), 1, "{warnings}");
        });
    }
}

#[test]
fn the_connection_and_the_lookups_share_one_stop_wait() {
    for (label, restarts_one) in [("no broker", false), ("then no leader", true)] {
        simulate(move || {
            let cluster = start(modern().brokers(2), 2);
            let config = config(&cluster).stop_wait(STOP_WAIT);
            cluster.kill(0).unwrap();
            cluster.kill(1).unwrap();
            let opener = spawn(move || timed(|| window().open(config).unwrap_err()));
            sleep(STOP_WAIT / 2);
            if restarts_one {
                cluster.restart(0).unwrap();
            }
            let (error, took) = opener.join().unwrap();
            match (error, restarts_one) {
                (Error::Bootstrap { .. }, false) | (Error::NoLeader { .. }, true) => {}
                (error, _) => panic!("{label}: {error}"),
            }
            let right = STOP_WAIT..STOP_WAIT + seconds(2);
            assert!(right.contains(&took), "{label}: {took:?}");
        });
    }
}

#[test]
fn without_since_a_dead_leader_fails_only_its_partition() {
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        cluster.stop(1).unwrap();
        let stream = scan().open(config(&cluster)).unwrap();
        let stalled = Err(IncompleteReason::Stalled);
        assert_eq!(items(stream), [Ok(0), Ok(1), stalled]);
    });
}

#[test]
fn retention_before_the_window_during_open_is_no_loss() {
    simulate(|| {
        let cluster = with_pasts(modern().brokers(2), &[Past::Uneventful; 2]);
        let config = config(&cluster);
        cluster.stop(1).unwrap();
        // The job has noted the start of partition 0, but cannot fetch it yet.
        cluster.set_denied(AccessRight::ReadTopic, TOPIC, true);
        let reader = spawn(move || offsets(scan().since(system_time(RECENT[2])), config));
        sleep(seconds(2));
        cluster.expire(&orders(0), 1);
        cluster.set_denied(AccessRight::ReadTopic, TOPIC, false);
        sleep(seconds(15));
        cluster.restart(1).unwrap();
        assert_eq!(reader.join().unwrap(), [2, 2]);
    });
}

fn scan() -> TopicScan {
    TopicScan::new(TOPIC)
}

/// Selects the second of the three recent messages.
fn window() -> TopicScan {
    let [_, since, until] = RECENT.map(system_time);
    scan().since(since).until(until)
}

/// Starts a cluster with a partition for each past.
fn with_pasts(builder: ClusterBuilder, pasts: &[Past]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(builder.topic(TOPIC, pasts.len().try_into().unwrap(), 1));
    for (number, past) in (0..).zip(pasts) {
        cluster.fill(&orders(number), *past, |it| it.to_string());
    }
    cluster
}

/// Runs a scan that must succeed.
fn offsets(scan: TopicScan, config: ConsumerConfigBuilder) -> Vec<i64> {
    let stream = scan.open(config).unwrap();
    stream.map(|it| it.unwrap().offset()).collect()
}

fn items(stream: MessageStream) -> Vec<Result<i64, IncompleteReason>> {
    let items = stream.map(|item| match item {
        Ok(message) => Ok(message.offset()),
        Err(error) => Err(error.incomplete_reason().unwrap()),
    });
    items.collect()
}

fn assert_refused(scan: &TopicScan, cluster: &EmbeddedCluster, method: &str, cause: &str) {
    let error = scan.open(config(cluster)).unwrap_err();
    let Error::InvalidArgument { name, reason, .. } = error else {
        panic!("{scan:?}: {error}");
    };
    assert_eq!(name, method, "{scan:?}");
    assert!(reason.contains(cause), "{scan:?}: {reason}");
}
