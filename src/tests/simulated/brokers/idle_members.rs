//! Members whose partitions are all idle.

use crate::tests::kit::*;

#[test]
fn an_idle_fetcher_sends_ten_requests_a_second() {
    for &protocol in PROTOCOLS {
        with_idle_member(protocol, |cluster, _, _| {
            cluster.take_requests();
            sleep(seconds(2));
            assert_eq!(requests(cluster, Api::Fetch), 20);
        });
    }
}

#[test]
fn a_long_poll_returns_a_message_over_the_same_connection() {
    idle(|cluster, connector, stream| {
        let before = connections();
        cluster.produce(TOPIC, 1, ["2"]).unwrap();
        assert_eq!(
            timed(|| take(stream, 1)),
            (vec!["2".into()], Duration::ZERO)
        );
        assert_eq!(connections(), before);
        assert_no_warning(connector);
    });
}

#[test]
fn a_seek_waits_100_ms_at_most_and_keeps_its_connection() {
    idle(|_, connector, stream| {
        let before = connections();
        for round in 0..10 {
            sleep(millis(2000 + 55 * round));
            connector.seek(&orders(0), 0).unwrap();
            let (values, took) = timed(|| take(stream, 2));
            assert_eq!(values, ["0", "1"]);
            assert!(took <= millis(100), "{took:?}");
        }
        assert_eq!(connections(), before);
        assert_no_warning(connector);
    });
}

#[test]
fn pauses_and_resumes_need_no_new_connection() {
    idle(|cluster, connector, stream| {
        network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), FOREVER));
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(3));
        cluster.produce(TOPIC, 0, ["paused"]).unwrap();
        cluster.produce(TOPIC, 1, ["other"]).unwrap();
        assert_eq!(take(stream, 1), ["other"]);
        sleep(seconds(3));
        connector.resume(&[orders(0)]).unwrap();
        let (values, took) = timed(|| take(stream, 1));
        assert_eq!(values, ["paused"]);
        assert!(took <= millis(100), "{took:?}");
        assert_no_warning(connector);
    });
}

#[test]
fn a_shutdown_ends_a_long_poll_at_once() {
    idle(|_, connector, _| assert_eq!(timed(|| connector.shutdown()).1, Duration::ZERO));
}

#[test]
fn a_long_poll_ends_when_its_topic_is_created_again() {
    idle(|cluster, _, stream| {
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 2, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a", "b", "c"]).unwrap();
        assert_eq!(take(stream, 3), ["a", "b", "c"]);
    });
}

#[test]
fn a_broker_that_falls_silent_in_a_long_poll_is_reported() {
    idle(|cluster, connector, _| {
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        sleep(seconds(5));
        assert!(
            events(connector)
                .iter()
                .any(|it| matches!(it, Event::BrokerSilent { .. }))
        );
        cluster.heal(0).unwrap();
    });
}

type Test = fn(&EmbeddedCluster, &ConsumerConnector, &mut MessageStream);

fn idle(test: Test) {
    with_idle_member(SecurityProtocol::Plaintext, test);
}

/// Runs `test` during a long poll of a member that has read two partitions.
fn with_idle_member(protocol: SecurityProtocol, test: Test) {
    simulate(move || {
        let cluster = start(over(protocol), 2);
        let (connector, mut stream) = join(config(&cluster));
        take(&mut stream, 4);
        sleep(millis(3333));
        test(&cluster, &connector, &mut stream);
    });
}
