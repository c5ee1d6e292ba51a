//! Name servers that need longer than an attempt to connect.

use crate::tests::kit::*;
use crate::tests::search::seeds;
use crate::tests::simulator::{random, simulate_seed};

/// The time of a lookup if the first name server is silent.
const LOOKUP: Duration = seconds(5);

#[test]
fn a_member_with_a_short_session_finds_its_coordinator() {
    simulate(|| continues_after_slow_lookups(1, seconds(10), LOOKUP));
}

#[test]
fn a_member_continues_with_random_lookup_times() {
    for seed in seeds(20) {
        println!("seed {seed}");
        simulate_seed(seed, || {
            let brokers = 1 + i32::try_from(random() % 3).unwrap();
            let session = seconds(6 + random() % 40);
            let lookup = millis(random() % 15_000);
            println!("{brokers} brokers, session {session:?}, lookup {lookup:?}");
            continues_after_slow_lookups(brokers, session, lookup);
        });
    }
}

#[test]
fn the_lag_of_a_paused_member_still_grows() {
    simulate(|| {
        let cluster = with_name(modern().version(BrokerVersion::V0_8_2));
        let (connector, mut stream) = join(config(&cluster));
        take(&mut stream, 2);
        connector.pause(&[orders(0)]).unwrap();
        sleep(seconds(1));
        let lag = || connector.stats().partitions[0].current_lag().unwrap();
        let before = lag();
        reconnect_with(LOOKUP);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(seconds(30));
        assert_eq!(lag(), before + 1);
    });
}

fn continues_after_slow_lookups(brokers: i32, session: Duration, lookup: Duration) {
    let cluster = with_name(modern().brokers(brokers));
    let config = config(&cluster).session_timeout(session);
    let (connector, mut stream) = join(config.heartbeat_interval(session / 3));
    take(&mut stream, 2);
    consume(&mut stream);
    connector.commit_offsets().unwrap();
    reconnect_with(lookup);
    sleep(session * 2);
    cluster.produce(TOPIC, 0, ["2"]).unwrap();
    assert_eq!(take(&mut stream, 1), ["2"]);
}

fn with_name(builder: ClusterBuilder) -> SimulatedCluster {
    network(|it| it.add_name("kafka", 1));
    start(builder.advertised_host_name("kafka"), 1)
}

/// Closes all connections, and delays the lookups for the new ones.
fn reconnect_with(lookup: Duration) {
    network(|it| {
        it.lookup_time = lookup;
        it.cut(Route::All, Some(Duration::ZERO));
    });
}
