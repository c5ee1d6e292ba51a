//! Connections after a slow lookup of the broker's name.

use super::*;
use crate::cluster::resolver::LATE_LOOKUP;
use crate::cluster::resolver::tests::name_with;
use crate::cluster::slow_lookups::{MAX_AGE, SLOW};
use crate::tests::kit::*;

const ATTEMPT: Duration = seconds(3);

#[test]
fn a_late_lookup_serves_the_next_attempts_for_a_while() {
    simulate(|| {
        let (_cluster, mut dialer) = with_lookup_time(seconds(5));
        let error = dialer.connect(ATTEMPT).err().unwrap().chain();
        assert!(error.contains(LATE_LOOKUP), "{error}");
        assert!(dialer.connect(ATTEMPT).is_ok());
        // The lookup of the second attempt ends 3 s from here.
        sleep(MAX_AGE);
        assert!(dialer.connect(ATTEMPT).is_ok());
        sleep(seconds(4));
        assert!(dialer.connect(ATTEMPT).is_err());
    });
}

#[test]
fn a_lookup_that_leaves_too_little_time_serves_again() {
    simulate(|| {
        let (_cluster, mut dialer) = with_lookup_time(ATTEMPT - millis(100));
        network(|it| it.round_trip = millis(200));
        assert!(dialer.connect(ATTEMPT).is_err());
        assert!(dialer.connect(ATTEMPT).is_ok());
    });
}

#[test]
fn an_attempt_with_time_finds_a_moved_broker_at_once() {
    simulate(|| {
        let (_cluster, mut dialer) = with_lookup_time(ATTEMPT / 2 - millis(1));
        dialer.connect(ATTEMPT).unwrap();
        let new = network(|it| it.add_name("kafka", 1)[0]);
        assert_eq!(dialer.connect(ATTEMPT).unwrap().target.ip(), new);
    });
}

#[test]
fn a_quick_lookup_drops_the_result_of_a_slow_one() {
    simulate(|| {
        let (_cluster, mut dialer) = with_lookup_time(seconds(5));
        dialer.connect(seconds(30)).unwrap();
        network(|it| it.lookup_time = millis(1));
        let new = network(|it| it.add_name("kafka", 1)[0]);
        for timeout in [seconds(30), ATTEMPT] {
            let target = dialer.connect(timeout).unwrap().target;
            assert_eq!(target.ip(), new, "{timeout:?}");
        }
    });
}

#[test]
fn a_slow_lookup_finds_a_moved_broker_after_one_failure() {
    simulate(|| {
        let (_cluster, mut dialer) = with_lookup_time(ATTEMPT / 2);
        let old = Route::ToAddress(dialer.connect(ATTEMPT).unwrap().target.ip());
        network(|it| it.disturb(old, NetworkFault::Silence, FOREVER));
        let new = network(|it| it.add_name("kafka", 1)[0]);
        assert!(dialer.connect(ATTEMPT).is_err());
        assert_eq!(dialer.connect(ATTEMPT).unwrap().target.ip(), new);
    });
}

#[test]
fn a_real_thread_keeps_the_result_of_its_late_lookup() {
    let target = SocketAddr::from(([127, 0, 0, 1], 9092));
    let name = name_with(move || {
        sleep(SLOW);
        Ok(vec![target])
    });
    wait_until(LIMIT, "the address", || {
        resolve(&name, SLOW / 5, &Canceller::new()).is_ok_and(|it| it == [target])
    });
}

fn with_lookup_time(time: Duration) -> (SimulatedCluster, Dialer) {
    let cluster = start(modern(), 1);
    network(|it| {
        it.add_name("kafka", 1);
        it.lookup_time = time;
    });
    let address = BrokerAddress::new("kafka", cluster.bootstrap()[0].port);
    let options = SimpleConsumerOptions::of(&config(&cluster).build().unwrap());
    let dialer = Dialer::new(address, options.with_version(V0_10), Canceller::new());
    (cluster, dialer)
}
