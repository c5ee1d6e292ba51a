//! How many connections and round trips a client needs.

use crate::net::{Broker, CallEnd, ConnectionPool, SimpleConsumer};
use crate::protocol::FetchRequest;
use crate::tests::kit::*;
use crate::thread::Stopper;

#[test]
fn a_start_needs_few_connections_and_round_trips() {
    for (is_job, most_round_trips) in [(false, 27), (true, 36)] {
        simulate(move || {
            let (cluster, round_trip) = (start(modern(), 4), millis(60));
            network(|it| it.round_trip = round_trip);
            let ((), took) = timed(|| {
                let (connector, mut stream) = join(config(&cluster).stop_at_end(is_job));
                take(&mut stream, 8);
                assert!(!is_job || stream.next().is_none());
                connector.shutdown();
            });

            assert!(connections() <= 5, "{}", connections());
            assert!(took <= most_round_trips * round_trip, "{took:?}");
        });
    }
}

#[test]
fn a_job_ends_with_three_connections() {
    for (&protocol, buffer) in PROTOCOLS.iter().flat_map(|it| [(it, "-1"), (it, "65536")]) {
        simulate(move || {
            let cluster = start(over(protocol), 2);
            network(|it| (it.round_trip, it.limit) = (millis(2), Some(3)));
            let config = config(&cluster).set("socket.receive.buffer.bytes", buffer);
            let (connector, mut stream) = join(config.stop_at_end(true));
            assert_eq!(stream.by_ref().map(Result::unwrap).count(), 4);
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn commits_and_lookups_share_the_third_connection() {
    for &protocol in PROTOCOLS {
        simulate(move || {
            let cluster = start(over(protocol), 1);
            network(|it| (it.round_trip, it.limit) = (millis(50), Some(3)));
            let config = config(&cluster).auto_commit_interval(millis(100));
            let (connector, mut stream) = join(config.session_timeout(seconds(10)));
            for end in 3..40 {
                cluster.produce(TOPIC, 0, ["more"]).unwrap();
                take(&mut stream, 1);
                assert_eq!(
                    connector.log_ranges([orders(0)]).unwrap()[&orders(0)],
                    0..end
                );
                sleep(millis(170));
            }
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn each_other_name_of_the_only_broker_costs_one_connection() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let port = cluster.bootstrap()[0].port;
        network(|it| ["one", "two"].map(|name| it.add_name(name, 1)));
        let counts = ["127.0.0.1:", "one:", "one:,two:"].map(|servers| {
            let (before, servers) = (connections(), servers.replace(':', &format!(":{port}")));
            let config = config(&cluster).bootstrap_servers(servers);
            let _member = join(config.metadata_max_age(seconds(2)));
            sleep(seconds(20));
            connections() - before
        });
        assert!(
            counts[1] <= counts[0] + 1 && counts[2] <= counts[0] + 2,
            "{counts:?}"
        );
    });
}

#[test]
fn a_silent_fetch_opens_no_connection_to_another_name() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let alias = network(|it| Route::ToAddress(it.add_name("other", 1)[0]));
        let servers = format!("other:{}", cluster.bootstrap()[0].port);
        let _member = join(config(&cluster).bootstrap_servers(servers));
        sleep(seconds(1));
        network(|it| it.cut(Route::All, None));
        sleep(seconds(20));
        assert_eq!(network(|it| it.connections(alias)), 1);
    });
}

#[test]
fn a_connection_is_replaced_after_its_idle_time() {
    for (limit, expected) in [
        ("4000", 1),
        ("6000", 0),
        ("-1", 0),
        ("0", 0),
        ("9223372036854775807", 0),
    ] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let connector = connect(config(&cluster).set("connections.max.idle.ms", limit));
            sleep(seconds(5));
            connector.log_ranges([orders(0)]).unwrap();
            assert_eq!(connections(), 1 + expected, "{limit}");
            assert_eq!(network(|it| it.open_connections(Route::All)), 1);
        });
    }
}

#[test]
fn the_next_borrower_of_a_connection_waits_for_its_quota() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let pool = ConnectionPool::default();
        let (broker, never) = (
            Broker {
                id: 0,
                address: cluster.bootstrap().remove(0),
            },
            Stopper::new(),
        );
        let borrow = || {
            SimpleConsumer::over(pool.lend(
                &broker,
                Default::default(),
                &CallEnd::at(&never.signal()),
            ))
        };
        cluster.set_quota(0, std::num::NonZeroU32::new(20)).unwrap();
        let response = borrow()
            .fetch(&FetchRequest::default().fetch(orders(0), 0, 1000))
            .unwrap();
        let (_, took) = timed(|| borrow().topic_metadata(&[]).unwrap());
        assert!(
            took > seconds(2) && took >= response.throttle_time.unwrap(),
            "{took:?}"
        );
        assert_eq!(connections(), 1);
    });
}
