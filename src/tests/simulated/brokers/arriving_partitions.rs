//! Partitions that arrive and leave in a handover, while the fetchers keep running.
//!
//! The member `m` keeps the first half of the partitions. The registration of `z` takes the second half away from it.

use std::ops::Range;
use std::sync::Arc;

use crate::tests::kit::*;

/// The time for a few requests.
const SOON: Duration = millis(500);

#[test]
fn arrivals_one_by_one_stop_no_other_partition() {
    const ROUND_TRIP: Duration = millis(150);
    simulate(|| {
        let cluster = cluster_of(&[0; 120]);
        let (connector, mut stream, owners) = join_before(&cluster, member(&cluster), 60..120);
        network(|it| it.round_trip = ROUND_TRIP);
        let (mut last, mut longest_pause) = (now(), Duration::ZERO);
        for owner in owners {
            end(&cluster, owner);
            cluster.produce(TOPIC, 0, ["stays"]).unwrap();
            // The partitions arrive faster than the broker responds to their lookups.
            sleep(ROUND_TRIP / 2);
            let batch = stream.next_batch(Duration::ZERO).unwrap().unwrap();
            longest_pause = longest_pause.max(now() - last);
            if !batch.is_empty() {
                last = now();
            }
        }
        assert!(longest_pause < 12 * ROUND_TRIP, "{longest_pause:?}");
        cluster.produce(TOPIC, 119, ["last"]).unwrap();
        while take(&mut stream, 1) != ["last"] {}
        assert_eq!(starts_of_partition_0(&connector), 1);
    });
}

#[test]
fn an_arrival_does_not_await_the_backoff_of_another() {
    for fault in ["no leader", "refused", "silent", "silent, and no leader"] {
        println!("{fault}");
        simulate(move || {
            let cluster = cluster_of(&[2, 1, 0, 0]);
            let config = member(&cluster).refresh_leader_backoff(seconds(20));
            let (_connector, mut stream, owners) = join_before(&cluster, config, 2..4);
            sleep(seconds(20));
            match fault {
                "no leader" => cluster.stop(1).unwrap(),
                "refused" => cluster.disturb(1, ConnectionFault::Refuse).unwrap(),
                _ => cluster.disturb(1, ConnectionFault::Silence).unwrap(),
            }
            if fault == "silent, and no leader" {
                cluster.stop(2).unwrap();
            }
            // By then, the leader finder has noticed the fault, and waits for its next attempt.
            sleep(seconds(6));
            for (partition, owner) in (2..).zip(owners) {
                cluster.produce(TOPIC, partition, ["arrived"]).unwrap();
                end(&cluster, owner);
                let (values, took) = timed(|| take(&mut stream, 1));
                assert_eq!(values, ["arrived"]);
                assert!(took < SOON, "partition {partition}: {took:?}");
                sleep(seconds(2));
            }
        });
    }
}

#[test]
fn a_broker_without_partitions_loses_its_fetcher() {
    simulate(|| {
        let cluster = cluster_of(&[0, 0, 1, 1]);
        // During its long request, the fetcher does not notice that its partitions have left.
        let _member = join(member(&cluster).fetch_wait_max(seconds(10)));
        sleep(seconds(1));
        assert_eq!(fetchers(), ["fetcher-0-0", "fetcher-1-0"]);
        let route = cluster.route_to(1);
        let open = || network(|it| it.open_connections(route));
        let before = open();
        register(&cluster);
        sleep(SOON);
        assert_eq!(fetchers(), ["fetcher-0-0"]);
        assert_eq!(open(), before - 1);
    });
}

#[test]
fn a_returning_partition_continues_and_leaks_nothing() {
    simulate(|| {
        let cluster = cluster_of(&[0, 1, 0, 1]);
        let (connector, mut stream) = join(member(&cluster));
        let info = || Arc::clone(connector.core.delivery.owned().info(&orders(3)).unwrap());
        let first = Arc::downgrade(&info());
        sleep(SOON);
        for round in 0..20 {
            let other = register(&cluster);
            sleep(millis(20 * round));
            end(&cluster, other);
            let value = round.to_string();
            cluster.produce(TOPIC, 3, [&value]).unwrap();
            assert_eq!(take(&mut stream, 1), [value]);
            assert!(stream.next_batch(SOON).unwrap().unwrap().is_empty());
        }
        assert_eq!(starts_of_partition_0(&connector), 1);
        assert_eq!(first.strong_count(), 0);
    });
}

#[test]
fn a_returning_partition_reports_its_missing_leader_again() {
    simulate(|| {
        let cluster = cluster_of(&[0, 1]);
        let (connector, _stream) = join(member(&cluster));
        cluster.stop(1).unwrap();
        for round in 0..2 {
            sleep(seconds(5));
            let is_report = |it: &Event| matches!(it, Event::NoLeader { .. });
            let reports = events(&connector).into_iter().filter(is_report).count();
            assert_eq!(reports, 1, "round {round}");
            let other = register(&cluster);
            sleep(SOON);
            end(&cluster, other);
        }
    });
}

/// Starts three brokers, and a topic whose partitions have these `leaders` and no other replica.
fn cluster_of(leaders: &[i32]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(BrokerVersion::V2_3).brokers(3));
    let replicas = Vec::from_iter(leaders.iter().map(|it| vec![*it]));
    cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
    cluster
}

fn member(cluster: &SimulatedCluster) -> ConsumerConfigBuilder {
    named(config(cluster), "m")
}

/// Starts a member that waits for the `second_half` of the partitions. Also returns the sessions that own those.
fn join_before(
    cluster: &SimulatedCluster,
    config: ConsumerConfigBuilder,
    second_half: Range<i32>,
) -> (ConsumerConnector, MessageStream, Vec<i64>) {
    let other = register(cluster);
    let owners = Vec::from_iter(second_half.map(|it| occupy(cluster, &owner_path(it), "g_z-0")));
    let (connector, stream) = join(config);
    sleep(SOON);
    end(cluster, other);
    sleep(SOON);
    (connector, stream, owners)
}

/// Registers the patient member `z`, which claims nothing. Returns its session.
fn register(cluster: &SimulatedCluster) -> i64 {
    let registration = r#"{"subscription":{"orders":1},"pattern":"static","patient":true}"#;
    occupy(cluster, &id_path("z"), registration)
}

fn occupy(cluster: &SimulatedCluster, path: &str, data: &str) -> i64 {
    cluster.sessions.with(|it| it.occupy(path, data)).unwrap()
}

fn end(cluster: &SimulatedCluster, session: i64) {
    cluster.sessions.with(|it| it.end_session(session));
}

/// Takes the events so far, and counts how often a fetcher has got partition 0.
fn starts_of_partition_0(connector: &ConsumerConnector) -> usize {
    let is_start = |event: &Event| match event {
        Event::FetchingFrom { partitions, .. } => partitions.contains(&orders(0)),
        _ => false,
    };
    events(connector).into_iter().filter(is_start).count()
}

fn fetchers() -> Vec<String> {
    let mut names = network(|it| Vec::from_iter(it.thread_names().map(str::to_owned)));
    names.retain(|it| it.starts_with("fetcher-"));
    names.sort();
    names
}
