//! Jobs and services that reach the limit of `stop_after`.

use std::assert_matches;

use crate::configuration::ConsumedOn;
use crate::embedded::AccessRight::ReadTopic;
use crate::monitoring::ConnectorState;
use crate::monitoring::IncompleteReason::{
    self, Abandoned, CommitFailed, Denied, MissingMessages, ShutDown, Stalled,
};
use crate::support::observe_log;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::spawn;
use crate::{Error, StreamError};

const LIMIT: Duration = seconds(5);

#[test]
fn the_limit_is_no_error_and_the_next_run_continues() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config));
        consume_one(&mut stream);
        reach_limit(&connector);
        assert_eq!(reasons(stream), []);
        assert_eq!(connector.stats().remaining, Some(1));

        let (connector, mut stream) = join(job(&config));
        connector.stop_after(LIMIT).unwrap();
        assert_eq!(take(&mut stream, 1), ["1"]);
        assert_eq!(reasons(stream), []);
        assert_eq!(connector.stats().remaining, Some(0));
    });
}

#[test]
fn batches_of_chosen_partitions_end_without_an_error() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(job(&config));
        let mut stream = chosen(&connector);
        reach_limit(&connector);
        let processed = stream.process_batch(LIMIT, |_| Ok::<_, StreamError>(()));
        assert_eq!(processed, Ok(None));
    });
}

#[test]
fn the_rest_of_another_member_is_no_error() {
    in_each_kind_of_group(|_, config| {
        let _owner = join(named(job(&config), "a"));
        let (connector, stream) = join(named(job(&config), "b"));
        reach_limit(&connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn the_limit_fails_a_job_that_no_run_continues() {
    in_each_kind_of_group(|_, config| {
        let check = |label, connector: &ConsumerConnector, stream| {
            reach_limit(connector);
            assert_eq!(reasons(stream), [ShutDown], "{label}");
        };
        let (connector, stream) = join(job(&config).auto_commit_enable(false));
        check("manual commits", &connector, stream);

        let built = job(&config).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(built).unwrap();
        check("no group", &connector, chosen(&connector));

        let connector = connect(job(&config));
        let streams = connector.create_message_streams_for_ranges([(orders(0), 0..2)], 1);
        check("ranges", &connector, streams.unwrap().remove(0));
    });
}

#[test]
fn a_limit_during_another_shutdown_omits_no_error() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config).drain_timeout(2 * LIMIT));
        take(&mut stream, 1);
        connector.stop_after(LIMIT).unwrap();
        spawn(move || connector.shutdown()).join().unwrap();
        assert_eq!(reasons(stream), [ShutDown]);
    });
}

#[test]
fn the_limit_hides_no_failed_commit() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config));
        connector.set_commit_hook(|_| Err("the disk is full".into()));
        consume_one(&mut stream);
        reach_limit(&connector);
        assert_eq!(reasons(stream), [CommitFailed]);
    });
}

#[test]
fn the_limit_hides_no_loss() {
    in_each_kind_of_group(|cluster, config| {
        let earlier = connect(config.clone());
        earlier.commit_offsets_for([(orders(0), 0)]).unwrap();
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        let (connector, stream) = join(job(&config).fail_on_data_loss(true));
        reach_limit(&connector);
        assert_eq!(reasons(stream), [MissingMessages]);
    });
}

#[test]
fn only_the_limit_reports_a_dropped_message() {
    in_each_kind_of_group(|_, config| {
        for (label, stop, expected) in stops(Abandoned) {
            let (connector, mut stream) = join(job(&config).consumed_on(ConsumedOn::Ack));
            drop(next(&mut stream).unwrap());
            next(&mut stream).unwrap().ack();
            stop(&connector);
            assert_eq!(reasons(stream), [expected], "{label}");
        }
    });
}

#[test]
fn a_message_dropped_after_the_limit_is_no_error() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(job(&config).consumed_on(ConsumedOn::Ack));
        let message = next(&mut stream).unwrap();
        connector.stop_after(LIMIT).unwrap();
        sleep(LIMIT + millis(500));
        drop(message);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn only_the_limit_reports_a_denied_topic() {
    in_each_kind_of_group(|cluster, config| {
        cluster.set_denied(ReadTopic, TOPIC, true);
        for (label, stop, expected) in stops(Denied) {
            let (connector, stream) = join(job(&config));
            sleep(seconds(1));
            stop(&connector);
            assert_eq!(reasons(stream), [expected], "{label}");
        }
    });
}

#[test]
fn only_the_limit_reports_a_missing_leader() {
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        cluster.stop(1).unwrap();
        for (label, stop, expected) in stops(Stalled) {
            let (connector, stream) = join(job(&config(&cluster)));
            stop(&connector);
            assert_eq!(reasons(stream).last(), Some(&expected), "{label}");
        }
    });
}

#[test]
fn a_run_without_any_broker_fails() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 1);
        cluster.stop(0).unwrap();
        let (connector, stream) = join(job(&config(&cluster)));
        reach_limit(&connector);
        assert_eq!(reasons(stream), [Stalled]);
    });
}

#[test]
fn an_outage_from_the_join_to_the_limit_fails_the_run() {
    in_each_kind_of_group(|cluster, config| {
        // With this delay, the outage begins before the first fetch.
        network(|it| it.round_trip = millis(20));
        let (connector, stream) = join(job(&config));
        during_outage(cluster, || reach_limit(&connector));
        assert_eq!(reasons(stream), [Stalled]);
    });
}

#[test]
fn a_failed_search_for_the_leader_fails_the_run() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 1);
        network(|it| it.round_trip = millis(20));
        let (connector, stream) = join(job(&config(&cluster)));
        network(|it| {
            it.cut(Route::All, Some(Duration::ZERO));
            it.disturb(Route::All, NetworkFault::Close(usize::MAX), FOREVER);
        });
        // The next assignment has no failed fetch, because it finds no leader.
        sleep(seconds(5));
        cluster.sessions.with(|it| it.disconnect(0, 0, 20_000));
        sleep(seconds(40));
        assert_eq!(connector.owned_partitions(), [orders(0)]);
        reach_limit(&connector);
        assert_eq!(reasons(stream), [Stalled]);
    });
}

#[test]
fn a_lost_session_counts_only_without_progress() {
    in_each_kind_of_group(|cluster, config| {
        for (consumed, expected) in [(0, &[Stalled][..]), (1, &[])] {
            let (connector, mut stream) = join(job(&config));
            (0..consumed).for_each(|_| consume_one(&mut stream));
            sleep(seconds(1));
            stream.commit().unwrap();
            during_outage(cluster, || reach_limit(&connector));
            assert_eq!(reasons(stream), expected, "{consumed} consumed");
        }
    });
}

#[test]
fn a_failed_fetch_counts_only_without_progress() {
    for (consumed, expected) in [(0, &[Stalled][..]), (1, &[])] {
        simulate(move || {
            let cluster = start(EmbeddedCluster::builder(), 1);
            let (connector, mut stream) = join(job(&config(&cluster)));
            (0..consumed).for_each(|_| consume_one(&mut stream));
            cluster.stop(0).unwrap();
            // Drops the fetched messages.
            connector.seek(&orders(0), consumed).unwrap();
            reach_limit(&connector);
            assert_eq!(reasons(stream), expected, "{consumed} consumed");
        });
    }
}

#[test]
fn a_failed_fetch_is_no_obstacle_while_messages_wait() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 1);
        cluster.produce(TOPIC, 0, ["more"; 1000]).unwrap();
        network(|it| it.round_trip = millis(200));
        let (connector, stream) = join(job(&config(&cluster)).fetch_message_max_bytes(1000));
        crate::support::wait_until(seconds(60), "a chunk", || connector.stats().chunks > 0);
        cluster.stop(0).unwrap();
        reach_limit(&connector);
        assert_eq!(reasons(stream), []);
    });
}

#[test]
fn the_limit_reports_the_partition_of_a_dropped_stream() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let connector = connect(job(&config(&cluster)));
        let mut streams = streams(&connector, TOPIC, 2);
        let stream = streams.remove(0);
        drop(streams);
        reach_limit(&connector);
        assert_eq!(reasons(stream), [Stalled]);
    });
}

#[test]
fn the_wait_for_a_slow_batch_stalls_no_other_stream() {
    simulate(|| {
        let cluster = start(modern(), 2);
        cluster.produce(TOPIC, 1, ["more"; 100]).unwrap();
        let connector = connect(job(&config(&cluster)).stop_wait(LIMIT));
        let mut streams = streams(&connector, TOPIC, 2);
        let (fast, mut slow) = (streams.remove(1), streams.remove(0));
        connector.stop_after(LIMIT).unwrap();
        let slow = spawn(move || {
            let store = |_: &[crate::Message]| {
                sleep(4 * LIMIT);
                Ok::<_, StreamError>(())
            };
            assert_eq!(slow.process_batch(seconds(1), store), Ok(Some(2)));
            reasons(slow)
        });
        for message in fast {
            message.unwrap();
            sleep(seconds(1));
        }
        assert_eq!(slow.join().unwrap(), []);
    });
}

#[test]
fn a_listener_that_hangs_after_the_limit_stalls_the_run() {
    struct Hangs(crossbeam_channel::Receiver<()>);

    impl crate::RebalanceListener for Hangs {
        fn on_revoke(
            &mut self,
            _: &ConsumerConnector,
            _: &[TopicPartition],
        ) -> crate::ListenerResult {
            let _ = crate::sync::receive_or_stop::<(), ()>(&self.0, &[], now() + seconds(300));
            Ok(())
        }
    }

    simulate(|| {
        let cluster = start(modern(), 1);
        let connector = connect(job(&config(&cluster)).stop_wait(LIMIT));
        let (end_hang, hang_ended) = unbounded();
        connector.set_rebalance_listener(Hangs(hang_ended)).unwrap();
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        consume_one(&mut stream);
        connector.stop_after(millis(1)).unwrap();
        sleep(seconds(1));
        assert_eq!(reasons(stream), [Stalled]);
        drop(end_hang);
        connector.shutdown();
    });
}

#[test]
fn an_outage_still_stalls_a_run_before_its_limit() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder(), 1);
        let (connector, mut stream) = join(job(&config(&cluster)).stop_wait(LIMIT));
        connector.stop_after(2 * LIMIT).unwrap();
        consume_one(&mut stream);
        cluster.stop(0).unwrap();
        // Drops the fetched message.
        connector.seek(&orders(0), 1).unwrap();
        assert_eq!(reasons(stream), [Stalled]);
    });
}

#[test]
fn a_second_call_replaces_the_limit_of_a_service() {
    in_each_kind_of_group(|_, config| {
        for first in [LIMIT / 2, 2 * LIMIT, Duration::MAX] {
            let (connector, stream) = join(config.clone());
            connector.stop_after(first).unwrap();
            connector.stop_after(LIMIT).unwrap();
            let (errors, took) = timed(|| reasons(stream));
            assert_eq!(
                (errors.len(), took.as_secs()),
                (0, LIMIT.as_secs()),
                "{first:?}"
            );
        }
    });
}

#[test]
fn the_timer_ends_with_its_limit_or_its_connector() {
    in_each_kind_of_group(|_, config| {
        let timers = || {
            sleep(seconds(1));
            network(|it| it.detached_threads("time-limit"))
        };
        let connector = connect(config);
        assert_eq!(timers(), 0);
        connector.stop_after(LIMIT).unwrap();
        assert_eq!(timers(), 1);
        connector.stop_after(Duration::MAX).unwrap();
        assert_eq!(timers(), 0);
        sleep(LIMIT);
        assert_eq!(connector.state(), ConnectorState::Created);
        connector.stop_after(LIMIT).unwrap();
        drop(connector);
        assert_eq!(timers(), 0);
    });
}

#[test]
fn a_limit_during_the_join_fails_it_after_the_shutdown() {
    in_each_kind_of_group(|_, config| {
        // The owner keeps its partition while this message is in flight.
        let (_, mut owner) = join(named(config.clone(), "b").drain_timeout(LIMIT));
        take(&mut owner, 1);
        let connector = connect(named(job(&config), "a"));
        let warnings = warnings_of(|| {
            connector.stop_after(seconds(1)).unwrap();
            let joined = connector.create_message_stream(TOPIC);
            assert_matches!(joined, Err(Error::Closed));
            assert_eq!(connector.state(), ConnectorState::ShutDown);
        });
        assert!(warnings.contains("time limit of 1s, before"), "{warnings}");
    });
}

#[test]
fn the_timer_logs_the_remaining_offsets() {
    in_each_kind_of_group(|_, config| {
        let (connector, _stream) = join(job(&config));
        let (sender, lines) = crossbeam_channel::unbounded();
        let record =
            move |it: &log::Record<'_>| _ = sender.send(format!("{} {}", it.level(), it.args()));
        observe_log(record, || reach_limit(&connector));
        let expected = "INFO shutting down at the time limit of 5s; remaining offsets: 2";
        assert!(lines.try_iter().any(|it| it == expected));
    });
}

type Stop = fn(&ConsumerConnector);

/// Returns both ways to stop a job at an `obstacle`, each with the reason that it must report.
fn stops(obstacle: IncompleteReason) -> [(&'static str, Stop, IncompleteReason); 2] {
    [
        ("stop_after", reach_limit, obstacle),
        ("shutdown", ConsumerConnector::shutdown, ShutDown),
    ]
}

pub(super) fn job(config: &ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.clone().stop_at_end(true)
}

fn chosen(connector: &ConsumerConnector) -> MessageStream {
    let streams = connector.create_message_streams_for([orders(0)], 1);
    streams.unwrap().remove(0)
}

/// Sets the limit, and waits until its shutdown has ended.
pub(super) fn reach_limit(connector: &ConsumerConnector) {
    connector.stop_after(LIMIT).unwrap();
    sleep(LIMIT + seconds(10));
    assert_eq!(connector.state(), ConnectorState::ShutDown);
}

pub(super) fn consume_one(stream: &mut MessageStream) {
    take(stream, 1);
    consume(stream);
}

/// Reads a stream to its end, and returns the reasons of its errors.
pub(super) fn reasons(stream: MessageStream) -> Vec<IncompleteReason> {
    let errors = stream.filter_map(Result::err);
    errors.map(|it| it.incomplete_reason().unwrap()).collect()
}
