//! A partition or a broker that fails, hangs, is distant or has an uneven load, while others need their turns.

use std::num::NonZeroU32;

use crate::embedded::AccessRight;
use crate::tests::kit::*;

/// The size of a message, of which a fetch returns one.
const SIZE: usize = 1000;

#[test]
fn a_denied_topic_does_not_stall_the_others() {
    // Beyond the pause of the leader finder, the partition returns before the next plan.
    for right in [AccessRight::DescribeTopic, AccessRight::ReadTopic] {
        for round_trip in [0, 150, 400] {
            simulate(move || {
                let cluster = cluster(modern(), &[0]);
                cluster.create_topic("denied", 4, 1).unwrap();
                let denied = (0..4).map(|it| TopicPartition::new("denied", it));
                let (_connector, mut stream) = read(small(&cluster), denied.chain([orders(0)]));
                sleep(seconds(1));
                network(|it| it.round_trip = millis(round_trip));
                cluster.set_denied(right, "denied", true);
                sleep(seconds(3));
                fill(&cluster, 0, 20);
                let (_, took) = timed(|| take(&mut stream, 20));
                assert!(took <= millis(round_trip + 1) * 20 * 4, "{took:?}");
            });
        }
    }
}

#[test]
fn large_messages_get_turns_despite_other_backlogs() {
    // A broker sends one only as the first of a response, and an old session puts its written partition last each time.
    use BrokerVersion::{V0_10_2, V2_3, V4_4};
    for version in [V0_10_2, V2_3, V4_4] {
        for (partitions, fitting) in [(2, 50), (4, 3), (5, 2), (6, 4)] {
            simulate(move || {
                let builder = EmbeddedCluster::builder().version(version);
                let cluster = cluster(builder, &vec![0; partitions]);
                let all = Vec::from_iter((0..).take(partitions));
                for &partition in &all {
                    match partition {
                        1 => (0..3)
                            .for_each(|_| _ = cluster.produce(TOPIC, 1, [[1; 3 * SIZE]]).unwrap()),
                        _ => fill(&cluster, partition, 40),
                    }
                }
                network(|it| it.round_trip = millis(20));
                let config = small(&cluster).set("fetch.max.bytes", (fitting * SIZE).to_string());
                let config = config.consumer_timeout(Some(millis(5)));
                let (_connector, stream) = read(config, all.into_iter().map(orders));
                let written = stream.inspect(|_| _ = cluster.produce(TOPIC, 1, ["new"]).unwrap());
                let mut delivered = written.flatten().map(|it| it.partition());
                for _ in 0..3 {
                    let before = delivered.position(|it| it == 1).unwrap();
                    assert!(
                        before <= 4 * partitions,
                        "{version}: {before} of {partitions} come first"
                    );
                }
            });
        }
    }
}

#[test]
fn a_busy_handler_costs_the_fetches_of_an_idle_member() {
    // Some partitions wait for the turn of others, and the quiet topic keeps the fetcher sending requests.
    simulate(|| {
        let cluster = cluster(modern(), &[0; 20]);
        cluster.create_topic("quiet", 1, 1).unwrap();
        (0..20).for_each(|it| fill(&cluster, it, 4));
        network(|it| it.round_trip = millis(1));
        let connector = connect(small(&cluster).set("queued.max.bytes", (32 * SIZE).to_string()));
        let mut streams = connector
            .create_message_streams([(TOPIC, 1), ("quiet", 1)])
            .unwrap();
        let mut stream = streams.remove(TOPIC).unwrap().remove(0);
        for _ in 0..3 {
            take(&mut stream, 12);
            sleep(seconds(1));
            cluster.take_requests();
            sleep(seconds(1));
            let fetches = requests(&cluster, Api::Fetch);
            assert!(fetches <= 11, "{fetches} fetches wait for 100 ms each");
        }
    });
}

#[test]
fn small_backlogs_fill_each_response() {
    // Each backlog has many offsets, and ten backlogs fit into a response.
    simulate(|| {
        let cluster = cluster(modern(), &[0; 50]);
        (0..50).for_each(|it| _ = cluster.produce(TOPIC, it, [[1; 10]; 50]).unwrap());
        // If requests took no time, the fetcher could send further ones before the stream has run at all.
        network(|it| it.round_trip = millis(1));
        let config = config(&cluster).set("fetch.max.bytes", (10 * SIZE).to_string());
        let (_connector, mut stream) = read(config, (0..50).map(orders));
        take(&mut stream, 50 * 50);
        let fetches = requests(&cluster, Api::Fetch);
        assert!(fetches <= 7, "{fetches}");
    });
}

#[test]
fn backlogs_that_are_passed_over_cause_no_pause() {
    // Each response has one message. The others must not wait for the turn of a partition at the end of the line.
    simulate(|| {
        let cluster = cluster(modern(), &[0; 150]);
        (0..150).for_each(|it| _ = cluster.produce(TOPIC, it, [[1; 3 * SIZE]]).unwrap());
        let config = small(&cluster).set("queued.max.bytes", (100 * SIZE).to_string());
        let (_connector, mut stream) = read(config, (0..150).map(orders));
        let (_, took) = timed(|| take(&mut stream, 150));
        assert!(took < seconds(1), "{took:?}");
        // Only the starts need a lookup, which can begin before the fetcher has all partitions.
        let lookups = requests(&cluster, Api::ListOffsets);
        assert!(lookups <= 10, "{lookups}");
    });
}

#[test]
fn messages_that_exceed_responses_delay_no_other_stream() {
    // One turn of all backlogs takes more than two seconds.
    use BrokerVersion::{V0_10_2, V2_3, V4_4};
    let quota = &[None, None, Some(millis(100))][..];
    for (version, emptied) in [
        (V0_10_2, &[][..]),
        (V2_3, quota),
        (V4_4, quota),
        (V4_4, &[]),
    ] {
        let emptied = emptied.to_vec();
        simulate(move || {
            let cluster = cluster(EmbeddedCluster::builder().version(version), &[0; 60]);
            cluster.create_topic("quiet", 1, 1).unwrap();
            (0..120).for_each(|it| _ = cluster.produce(TOPIC, it % 60, [[1; 3 * SIZE]]).unwrap());
            cluster.set_emptied_fetches(0, &emptied);
            network(|it| it.round_trip = millis(40));
            let config = small(&cluster).set("fetch.max.bytes", SIZE.to_string());
            let connector = connect(config.set("queued.max.message.chunks", "200"));
            let mut streams = connector
                .create_message_streams([(TOPIC, 1), ("quiet", 1)])
                .unwrap();
            let mut large = streams.remove(TOPIC).unwrap().remove(0);
            let mut quiet = streams.remove("quiet").unwrap().remove(0);
            for _ in 0..4 {
                take(&mut large, 10);
                cluster.produce("quiet", 0, ["new"]).unwrap();
                let (_, took) = timed(|| take(&mut quiet, 1));
                assert!(took < millis(600), "{version}: {took:?}");
            }
        });
    }
}

#[test]
fn a_quota_takes_the_turn_of_no_backlog() {
    // Two requests name all partitions once, so each emptied response could meet the same half.
    for is_emptying in [true, false] {
        for key in ["fetch.max.bytes", "queued.max.bytes"] {
            simulate(move || {
                let cluster = cluster(modern(), &[0; 8]);
                (0..8).for_each(|it| fill(&cluster, it, 12));
                if is_emptying {
                    cluster.set_emptied_fetches(0, &[None, Some(millis(200))]);
                } else {
                    cluster.set_quota(0, NonZeroU32::new(20_000)).unwrap();
                }
                let config = small(&cluster).set(key, (9 * SIZE / 2).to_string());
                let (_connector, stream) = read(config, (0..8).map(orders));
                let mut turns = [0; 8];
                for message in stream.take(48) {
                    turns[usize::try_from(message.unwrap().partition()).unwrap()] += 1;
                }
                assert!(turns.iter().all(|it| *it >= 5), "{key}: {turns:?}");
            });
        }
    }
}

#[test]
fn a_reset_that_times_out_leaves_time_for_the_others() {
    // The reset needs a second broker, and each attempt takes 45 s.
    simulate(|| {
        let cluster = cluster(modern().brokers(2), &[0, 0]);
        let (connector, mut stream) = read(small(&cluster), [orders(0), orders(1)]);
        sleep(seconds(1));
        network(|it| it.disturb(cluster.route_to(1), NetworkFault::Silence, FOREVER));
        connector.seek(&orders(1), 500).unwrap();
        sleep(seconds(1));
        fill(&cluster, 0, 20);
        let (_, took) = timed(|| take(&mut stream, 20));
        assert!(took <= seconds(50), "{took:?}");
    });
}

#[test]
fn a_slow_stream_gets_the_messages_of_a_distant_broker() {
    for (distance, room) in [(150, 100 * SIZE), (1500, 100 * SIZE), (1500, SIZE)] {
        simulate(move || {
            let cluster = cluster(modern().brokers(2), &[0, 0, 1, 1]);
            (0..4).for_each(|it| fill(&cluster, it, 40));
            let far = NetworkFault::Distance(millis(distance));
            network(|it| it.disturb(cluster.route_to(1), far, FOREVER));
            let config = small(&cluster).set("queued.max.bytes", room.to_string());
            let (_connector, mut stream) = read(config, (0..4).map(orders));
            let mut shares = [0; 4];
            for message in stream.by_ref().take(60) {
                shares[usize::try_from(message.unwrap().partition()).unwrap()] += 1;
                sleep(seconds(2));
            }
            assert!(shares.iter().all(|it| *it >= 10), "{distance}: {shares:?}");
        });
    }
}

#[test]
fn a_slow_stream_gets_new_messages_of_a_quiet_broker() {
    // The fetcher of broker 1 waits for the other stream's partition whenever this queue has room.
    simulate(|| {
        let cluster = cluster(modern().brokers(2), &[0, 1]);
        cluster.create_assigned_topic("idle", &[vec![1]]).unwrap();
        fill(&cluster, 0, 60);
        fill(&cluster, 1, 1);
        let far = NetworkFault::Distance(millis(7));
        network(|it| it.disturb(cluster.route_to(1), far, FOREVER));
        let connector = connect(small(&cluster));
        let mut streams = connector
            .create_message_streams([(TOPIC, 1), ("idle", 1)])
            .unwrap();
        let mut stream = streams.remove(TOPIC).unwrap().remove(0);
        let mut of_quiet = 0;
        for message in stream.by_ref().take(40) {
            if message.unwrap().partition() == 1 {
                of_quiet += 1;
                fill(&cluster, 1, 1);
            }
            sleep(millis(1033));
        }
        assert!(of_quiet >= 5, "{of_quiet}");
    });
}

#[test]
fn brokers_that_hold_fetches_delay_others_for_seconds() {
    // Each of the two reserves the whole queue.
    for room in [SIZE, 8 * SIZE] {
        simulate(move || {
            let leaders = [&[0][..], &[1; 10], &[2; 10]].concat();
            let cluster = cluster(modern().brokers(3), &leaders);
            (1..21).for_each(|it| fill(&cluster, it, 20));
            let config = small(&cluster).set("queued.max.bytes", room.to_string());
            let (_connector, mut stream) = read(config, (0..21).map(orders));
            take(&mut stream, 30);
            for broker in [1, 2] {
                network(|it| it.disturb(cluster.route_to(broker), NetworkFault::Silence, FOREVER));
            }
            fill(&cluster, 0, 50);
            let healthy = stream
                .by_ref()
                .map(Result::unwrap)
                .filter(|it| it.partition() == 0);
            let (_, took) = timed(|| healthy.take(50).count());
            assert!(took <= seconds(5), "{room}: {took:?}");
        });
    }
}

/// Starts a cluster whose topic has an empty partition on each of the `leaders`.
fn cluster(builder: ClusterBuilder, leaders: &[i32]) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(builder.topic(crate::cluster::OFFSETS_TOPIC, 1, 1));
    let replicas = Vec::from_iter(leaders.iter().map(|it| vec![*it]));
    cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
    cluster
}

fn fill(cluster: &EmbeddedCluster, partition: i32, count: usize) {
    for _ in 0..count {
        cluster
            .produce(TOPIC, partition, [[b'x'; SIZE - 100]])
            .unwrap();
    }
}

fn small(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).set("fetch.message.max.bytes", SIZE.to_string())
}

/// Reads `partitions` in one stream, without a group whose lease the faults could end.
fn read(
    config: ConsumerConfigBuilder,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> (ConsumerConnector, MessageStream) {
    let connector = connect(config);
    let mut streams = connector.create_message_streams_for(partitions, 1).unwrap();
    (connector, streams.remove(0))
}
