//! Connections that are closed, or dropped in silence.

use crate::tests::kit::*;

#[test]
fn forgotten_connections_to_six_brokers_cost_no_lease() {
    for &protocol in PROTOCOLS {
        simulate(move || {
            let cluster = start(over(protocol).brokers(6), 1);
            network(|it| it.round_trip = millis(20));
            let (connector, mut stream) = join(config(&cluster).session_timeout(seconds(10)));
            take(&mut stream, 2);
            sleep(seconds(40));
            network(|it| it.cut(Route::All, None));
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            assert_eq!(take(&mut stream, 1), ["2"]);
            assert_eq!(connector.stats().sessions_lost, 0);
        });
    }
}

#[test]
fn a_forgotten_connection_delays_a_lookup_by_a_second() {
    // `start` creates `TOPIC` with one partition and two messages. The first lookup opens a connection, and `cut` drops
    // it so that neither end notices. The second lookup must wait only a second, and then open a new connection.
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let connector = connect(config(&cluster));
            let look_up = || connector.log_ranges([orders(0)]).unwrap()[&orders(0)].clone();
            look_up();
            network(|it| it.cut(Route::All, None));
            let (range, took) = timed(look_up);
            assert_eq!(range, 0..2);
            assert!(took < millis(1100), "{took:?}");
        });
    }
}

#[test]
fn the_last_commit_replaces_a_forgotten_connection() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(config(&cluster));
        sleep(seconds(1));
        take(&mut stream, 2);
        network(|it| it.cut(Route::All, None));
        connector.shutdown();
        assert_no_warning(&connector);
        let (next, took) = timed(|| take(&mut join(config(&cluster)).1, 1));
        assert_eq!(next, ["1"]);
        assert!(took < seconds(1), "the member has not left: {took:?}");
    });
}

#[test]
fn a_late_response_counts_and_its_request_is_sent_once() {
    for closed in [0, usize::MAX] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let connector = connect(config(&cluster));
            cluster.take_requests();
            network(|it| {
                it.round_trip = seconds(2);
                it.disturb(Route::All, NetworkFault::Close(closed), FOREVER);
            });
            assert_eq!(connector.log_ranges([orders(0)]).unwrap()[&orders(0)], 0..2);
            assert_eq!(requests(&cluster, Api::ListOffsets), 2);
        });
    }
}

#[test]
fn a_start_survives_one_closed_connection() {
    for (&protocol, version) in PROTOCOLS
        .iter()
        .flat_map(|it| [(it, BrokerVersion::V2_3), (it, BrokerVersion::V4_4)])
    {
        simulate(move || {
            let cluster = start(over(protocol).version(version), 1);
            network(|it| it.disturb(Route::All, NetworkFault::Close(1), FOREVER));
            assert_eq!(take(&mut join(config(&cluster)).1, 2), ["0", "1"]);
        });
    }
}

#[test]
fn closed_handshakes_cause_no_pause_as_rejected_logins_do() {
    for &protocol in PROTOCOLS {
        simulate(move || {
            let cluster = start(over(protocol), 1);
            let (_connector, mut stream) = join(config(&cluster));
            take(&mut stream, 2);
            network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), seconds(9)));
            cluster.cut_connections(0).unwrap();
            sleep(seconds(9));
            cluster.produce(TOPIC, 0, ["2"]).unwrap();
            let (_, took) = timed(|| take(&mut stream, 1));
            assert!(took < seconds(1), "{took:?}");
        });
    }
}

#[test]
fn a_slow_commit_is_sent_once_and_keeps_its_connection() {
    simulate(|| {
        let cluster = SimulatedCluster::start(
            modern()
                .brokers(2)
                .broker_session_timeout(seconds(3))
                .topic(TOPIC, 1, 1)
                .offsets_topic(1, 2),
        );
        cluster.produce(TOPIC, 0, ["0"]).unwrap();
        let (connector, mut stream) = join(config(&cluster).auto_commit_enable(false));
        take(&mut stream, 1);
        connector.log_ranges([orders(0)]).unwrap();
        sleep(seconds(1));
        // The commit waits for this replica until its session ends.
        cluster.kill(1).unwrap();
        let (_, took) = timed(|| connector.commit_offsets().unwrap());
        assert!(took >= seconds(3), "{took:?}");
        assert_eq!(requests(&cluster, Api::OffsetCommit), 1);
        let route = cluster.route_to(0);
        network(|it| assert_eq!(it.open_connections(route), it.connections(route)));
    });
}
