//! Consumers that exceed the quota of a broker.

use std::assert_matches;
use std::num::NonZeroU32;

use crate::embedded::BrokerVersion;
use crate::monitoring::Event;
use crate::tests::kit::*;

/// Starts a broker with a quota and one message of 1,000 bytes.
fn limited(version: BrokerVersion, bytes_per_second: u32) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(quick_cluster().version(version).topic(TOPIC, 1, 1));
    cluster
        .produce(TOPIC, 0, ["x".repeat(1_000).as_str()])
        .unwrap();
    cluster
        .set_quota(0, NonZeroU32::new(bytes_per_second))
        .unwrap();
    cluster
}

#[test]
fn quota_is_reported_once_and_not_as_a_failure() {
    // The first throttle time of 5 s exceeds the socket timeout and the tolerance for silence.
    simulate(|| {
        let cluster = limited(BrokerVersion::V2_3, 200);
        let connector = connect(steady_config(&cluster, "g").socket_timeout(seconds(4)));
        let mut stream = only_stream(&connector, TOPIC);
        for offset in 0..3 {
            assert_eq!(next(&mut stream).unwrap().offset(), offset);
            cluster
                .produce(TOPIC, 0, ["x".repeat(200).as_str()])
                .unwrap();
        }
        let reports: Vec<Event> = events_so_far(&connector)
            .filter(|it| {
                matches!(
                    it,
                    Event::Throttled { .. }
                        | Event::BrokerSilent { .. }
                        | Event::FetchFailed { .. }
                )
            })
            .collect();
        assert_matches!(reports[..], [Event::Throttled { .. }]);
    });
}

#[test]
fn delayed_response_of_an_old_broker_reports_the_quota() {
    simulate(|| {
        let cluster = limited(BrokerVersion::V0_9_0, 10_000);
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = only_stream(&connector, TOPIC);
        assert_eq!(next(&mut stream).unwrap().offset(), 0);
        wait_for_event(&connector.events(), "the quota", |it| {
            matches!(it, Event::Throttled { .. })
        });
    });
}

#[test]
fn shutdown_ends_the_wait_for_a_quota() {
    simulate(|| {
        let cluster = limited(BrokerVersion::V2_3, 1);
        let connector = connect(steady_config(&cluster, "g"));
        let _stream = only_stream(&connector, TOPIC);
        wait_for_event(
            &connector.events(),
            "the quota",
            |it| matches!(it, Event::Throttled { time, .. } if time.as_secs() >= 1_000),
        );
        let ((), took) = timed(|| connector.shutdown());
        assert_eq!(took, Duration::ZERO);
    });
}
