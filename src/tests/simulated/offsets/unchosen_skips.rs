//! Starts at the end of a log while `auto.offset.reset` is not set.

use crate::AutoOffsetReset::Largest;
use crate::embedded::ResponseFault;
use crate::error::ErrorCode;
use crate::protocol::{ListOffsetsRequest, OffsetTime};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::before_requests;

const SILENCER: &str = "to start at the end without this warning, set auto.offset.reset=largest";

/// The two ways in which the lookup of a log's start fails: for its partitions, and as a whole.
const FAULTS: [ResponseFault; 2] = [
    ResponseFault::Error(ErrorCode::NotLeaderOrFollower),
    ResponseFault::WrongCorrelationId,
];

#[test]
fn a_new_service_logs_one_line_and_sends_no_event() {
    with_and_without_zookeeper(|cluster, config| {
        cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        let log = warnings_of(|| {
            let (connector, _stream) = join(unset(config.clone()));
            sleep(seconds(3));
            assert_no_warning(&connector);
            assert_eq!(connector.stats().possible_skips, 0);
        });
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.starts_with("the consumer passes over 3 messages"));
        assert!(log.ends_with(SILENCER), "{log}");

        // The restart finds the offset that the first run has committed.
        assert_eq!(warnings_of(|| serve(unset(config), seconds(3))), "");
    });
}

#[test]
fn the_line_comes_after_a_second_or_at_the_shutdown() {
    with_and_without_zookeeper(|_, config| {
        let (connector, _stream) = join(unset(config.clone()));
        assert_eq!(warnings_of(|| sleep(millis(900))), "");
        assert!(warnings_of(|| sleep(millis(600))).contains(SILENCER));
        assert_eq!(warnings_of(|| connector.shutdown()), "");

        let brief = unset(config).group_id("brief");
        assert!(warnings_of(|| serve(brief, millis(100))).contains(SILENCER));
    });
}

#[test]
fn a_chosen_start_or_an_empty_log_causes_no_line() {
    with_and_without_zookeeper(|cluster, config| {
        let log = warnings_of(|| {
            serve(config.clone().auto_offset_reset(Largest), seconds(3));

            let (connector, mut stream) = join(unset(config.clone()).group_id("seeks"));
            sleep(millis(500));
            connector.seek(&orders(0), 0).unwrap();
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
            sleep(seconds(3));
            connector.shutdown();

            let connector = connect(unset(config.clone()).group_id("no-member"));
            let _streams = connector.create_message_streams_for([orders(0)], 1);
            sleep(seconds(3));
            connector.shutdown();

            cluster.set_log_start(TOPIC, 0, 2).unwrap();
            serve(unset(config).group_id("emptied"), seconds(3));
        });
        assert_eq!(log, "");
    });
}

#[test]
fn a_failed_count_keeps_the_end_that_was_found() {
    for fault in FAULTS {
        simulate(move || {
            let cluster = start(modern(), 1);
            let log = warnings_of(|| {
                let (_connector, mut stream) =
                    while_counts_fail(&cluster, fault, || join(unset(config(&cluster))));
                assert_eq!(take(&mut stream, 1), ["new"]);
            });
            let line = "the consumer passes over any existing messages, because its group has no offset for orders/0;";
            assert_eq!(log.matches(line).count(), 1, "{log}");
        });
    }
}

#[test]
fn a_log_that_ends_at_0_needs_no_count() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 0);
        let log = warnings_of(|| serve(unset(config(&cluster)), seconds(3)));
        assert_eq!(log, "");
        assert_eq!(requests(&cluster, Api::ListOffsets), 1);
    });
}

// Its event needs the number, so it finds a later end, and reports the new message as skipped too.
#[test]
fn an_old_group_repeats_its_lookup_after_a_failed_count() {
    for fault in FAULTS {
        simulate(move || {
            let cluster = start(modern(), 2);
            connect(config(&cluster))
                .commit_offsets_for([(orders(1), 2)])
                .unwrap();
            let (connector, _stream) =
                while_counts_fail(&cluster, fault, || join(unset(config(&cluster))));
            sleep(seconds(10));
            let counts = vec![(orders(0), 3)];
            assert!(warnings(&connector).contains(&Event::BacklogSkipped { counts }));
        });
    }
}

#[test]
fn a_new_topic_keeps_its_end_beside_one_that_retries() {
    for fault in FAULTS {
        simulate(move || {
            let cluster = start(modern(), 1);
            cluster.create_topic("old", 3, 1).unwrap();
            let connector = connect(unset(config(&cluster)));
            let known = TopicPartition::new("old", 0);
            connector.commit_offsets_for([(known, 0)]).unwrap();
            // The fetcher can begin with one partition. During that request it gets the others, which share a lookup.
            network(|it| it.round_trip = millis(100));
            let mut stream = while_counts_fail(&cluster, fault, || {
                connector.create_message_stream([TOPIC, "old"]).unwrap()
            });
            assert_eq!(take(&mut stream, 1), ["new"]);
        });
    }
}

// Without the start, the job would continue at its end, and pass over the message 1.
#[test]
fn a_job_repeats_a_failed_lookup_of_the_start() {
    for fault in FAULTS {
        simulate(move || {
            let cluster = start(modern(), 1);
            let connector = connect(unset(config(&cluster)).stop_at_end(true));
            connector.commit_offsets_for([(orders(0), 0)]).unwrap();
            cluster.set_log_start(TOPIC, 0, 1).unwrap();
            // The job notes its ends during this call, and the broker rejects its offset a round trip later.
            network(|it| it.round_trip = millis(100));
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            while_counts_fail(&cluster, fault, || {});
            assert_eq!(take(&mut stream, 1), ["1"]);
        });
    }
}

fn unset(mut config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.remove("auto.offset.reset");
    config
}

fn with_and_without_zookeeper(test: fn(&SimulatedCluster, ConsumerConfigBuilder)) {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        println!("{version}");
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            test(&cluster, config(&cluster));
        });
    }
}

/// Runs a member for this time.
fn serve(config: ConsumerConfigBuilder, time: Duration) {
    let (connector, _stream) = join(config);
    sleep(time);
    connector.shutdown();
}

/// Calls `join`, and fails each lookup of a log's start for some seconds. Writes the message "new" before they end.
fn while_counts_fail<T>(
    cluster: &SimulatedCluster,
    fault: ResponseFault,
    join: impl FnOnce() -> T,
) -> T {
    let (sender, failures) = unbounded();
    let _tap = before_requests(move |_, request| {
        let request = request.downcast_ref::<ListOffsetsRequest>()?;
        if request.partitions[0].time != OffsetTime::Earliest {
            return None;
        }
        sender.send(()).unwrap();
        Some(fault)
    });
    let member = join();
    sleep(seconds(3));
    assert!(!failures.is_empty(), "no lookup has failed");
    cluster.produce(TOPIC, 0, ["new"]).unwrap();
    member
}
