//! Deprecated bounded streams whose logs lose messages.

#![allow(deprecated)]

use super::overtaken::{gaps, meet_gap, read_through, small_queue};
use crate::tests::kit::job_cluster::*;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{
    BoundedOutcome, BoundedStream, ConsumerConfigBuilder, ConsumerConnector, IncompleteReason,
    StreamError,
};

#[test]
fn a_single_bounded_stream_reads_the_rest_after_a_gap() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, mut stream) = bounded(small_queue(cluster).stop_at_end(false));
            meet_gap(cluster, &connector);
            let offsets = Vec::from_iter(stream.by_ref().map(|it| it.unwrap().offset()));
            assert_eq!(offsets, Vec::from_iter(20..30));
            let report = stream.report().remove(0);
            assert_eq!(report.outcome, BoundedOutcome::Truncated { log_end: 30 });
            assert!(report.is_reached());
            let text = "the log has lost messages, and was read up to 30";
            assert_eq!(report.outcome.to_string(), text);
            assert_eq!(gaps(&connector).pop(), Some(0..20));
            connector.shutdown();
            assert_eq!(cluster.committed(), [Some(30)]);
        });
    });
}

#[test]
fn a_bounded_stream_that_seeks_past_a_gap_is_reached() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, mut stream) = bounded(small_queue(cluster));
            meet_gap(cluster, &connector);
            connector.seek(&orders(0), 25).unwrap();
            assert_eq!(stream.by_ref().map(Result::unwrap).count(), 5);
            assert_eq!(stream.report()[0].outcome, BoundedOutcome::Reached);
        });
    });
}

#[test]
fn a_bounded_stream_that_must_stop_at_a_gap_warns() {
    for (label, fails_on_loss, has_peer, is_shut_down) in [
        ("fail.on.data.loss", true, false, false),
        ("another member", false, true, false),
        ("a shutdown", false, false, true),
    ] {
        println!("{label}");
        simulate(move || {
            in_both_modes(1, 30, |cluster| {
                let config = small_queue(cluster).fail_on_data_loss(fails_on_loss);
                let (connector, mut stream) = bounded(named(config.clone(), "a"));
                let peer = has_peer.then(|| bounded(named(config, "b")));
                if has_peer {
                    // The first member learns of the second in its next rebalance.
                    sleep(seconds(5));
                }
                meet_gap(cluster, &connector);
                if is_shut_down {
                    connector.shutdown();
                }
                let warnings = warnings_of(|| assert!(stream.next().is_none(), "{label}"));
                assert_eq!(
                    stream.report()[0].outcome,
                    BoundedOutcome::Reading,
                    "{label}"
                );
                let count = warnings.matches("has lost the offsets 0 to 19").count();
                assert_eq!(count, 1, "{label}: {warnings}");
                if let Some((peer, _)) = peer {
                    peer.shutdown();
                }
                connector.shutdown();
                assert!(cluster.committed()[0] <= Some(0), "{label}");
            });
        });
    }
}

#[test]
fn a_bounded_stream_without_resets_is_not_reached_at_a_gap() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            commit(cluster, [0]);
            let config = small_queue(cluster).set("auto.offset.reset", "none");
            let (connector, mut stream) = bounded(config);
            meet_gap(cluster, &connector);
            assert!(matches!(
                stream.next(),
                Some(Err(StreamError::NoOffset { .. }))
            ));
            let warnings = warnings_of(|| assert!(stream.next().is_none()));
            assert_eq!(stream.report()[0].outcome, BoundedOutcome::Reading);
            assert!(warnings.contains("the log has lost"), "{warnings}");
        });
    });
}

#[test]
fn a_stall_after_a_passed_gap_is_no_truncation() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, mut stream) = bounded(small_queue(cluster).set("stop.wait.ms", "5000"));
            meet_gap(cluster, &connector);
            read_through(&mut stream, 21);
            connector.pause(&[orders(0)]).unwrap();
            let reasons = stream
                .by_ref()
                .map(|it| it.unwrap_err().incomplete_reason());
            assert_eq!(Vec::from_iter(reasons), [Some(IncompleteReason::Stalled)]);
            assert_eq!(stream.report()[0].outcome, BoundedOutcome::Reading);
        });
    });
}

#[test]
fn a_bounded_stream_reports_a_real_truncation() {
    for (reset, position, log_end) in [("smallest", 5, 10), ("largest", 15, 10), ("none", 15, 15)] {
        println!("reset {reset:?}, position {position:?}");
        simulate(move || {
            in_both_modes(1, 30, |cluster| {
                commit(cluster, [0]);
                let config = small_queue(cluster).set("auto.offset.reset", reset);
                let (connector, mut stream) = bounded(config.set("stop.wait.ms", "5000"));
                cluster.servers.truncate(TOPIC, 0, 10).unwrap();
                connector.seek(&orders(0), position).unwrap();
                stream.by_ref().for_each(drop);
                let expected = BoundedOutcome::Truncated { log_end };
                assert_eq!(stream.report()[0].outcome, expected, "{reset}");
            });
        });
    }
}

fn bounded(config: ConsumerConfigBuilder) -> (ConsumerConnector, BoundedStream) {
    let connector = connect(config);
    let mut streams = connector.create_bounded_streams([(TOPIC, 1)]).unwrap();
    (connector, streams.remove(TOPIC).unwrap().remove(0))
}
