//! Distant brokers with a login.

use crate::tests::kit::*;

#[test]
fn a_distant_name_with_three_addresses_costs_no_lease() {
    for (round_trip, session) in [(150, 10), (200, 6)] {
        simulate(move || {
            let builder = over(SecurityProtocol::SaslSsl).brokers(2);
            let cluster = start(builder.advertised_host_name("far"), 2);
            network(|it| {
                it.round_trip = millis(round_trip);
                it.add_name("far", 3);
            });
            let (connector, mut stream) = join(config(&cluster).session_timeout(seconds(session)));
            take(&mut stream, 4);
            sleep(seconds(20));
            assert_no_warning(&connector);
            assert!(connections() <= 8, "{}", connections());
        });
    }
}

#[test]
fn a_silent_address_delays_one_connection_by_three_seconds() {
    simulate(|| {
        let cluster = start(
            over(SecurityProtocol::SaslSsl).advertised_host_name("far"),
            1,
        );
        network(|it| {
            let first = Route::ToAddress(it.add_name("far", 3)[0]);
            it.disturb(first, NetworkFault::Silence, FOREVER);
        });
        let (_, took) = timed(|| take(&mut join(config(&cluster)).1, 2));
        assert!(took <= millis(3100), "{took:?}");
    });
}

#[test]
fn a_short_session_survives_forgotten_distant_connections() {
    simulate(|| {
        let cluster = start(modern().brokers(6).advertised_host_name("far"), 1);
        network(|it| {
            it.round_trip = millis(200);
            it.add_name("far", 3);
        });
        let (connector, _stream) = join(
            config(&cluster)
                .session_timeout(seconds(6))
                .heartbeat_interval(seconds(2)),
        );
        sleep(seconds(30));
        network(|it| it.cut(Route::All, None));
        sleep(seconds(12));
        assert_eq!(connector.stats().sessions_lost, 0);
    });
}
