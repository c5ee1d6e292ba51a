//! Brokers that return with a shorter log, with and without an election.

use std::assert_matches;

use crate::configuration::AutoOffsetReset;
use crate::error::StreamError;
use crate::tests::kit::*;

/// The metadata of Kafka 4.4 has the epoch of the leader, and that of 2.3 does not.
const VERSIONS: [BrokerVersion; 2] = [BrokerVersion::V2_3, BrokerVersion::V4_4];

#[test]
fn a_short_log_without_an_election_is_read_again() {
    for version in VERSIONS {
        println!("{version:?}");
        simulate(move || {
            let (cluster, _connector, mut stream) =
                at_offset_10(version, AutoOffsetReset::Smallest);
            replace_end(&cluster, EmbeddedCluster::lose_end);
            let expected = [values(0, 0..6), values(0, 100..102)].concat();
            assert_eq!(take(&mut stream, 8), expected);
        });
    }
}

#[test]
fn a_short_log_without_an_election_stops_with_none() {
    for version in VERSIONS {
        println!("{version:?}");
        simulate(move || {
            let (cluster, _connector, mut stream) = at_offset_10(version, AutoOffsetReset::None);
            replace_end(&cluster, EmbeddedCluster::lose_end);
            let error = next(&mut stream).unwrap_err();
            assert_matches!(error, StreamError::NoOffset { .. });
        });
    }
}

#[test]
fn a_short_log_after_an_election_repeats_nothing() {
    for version in VERSIONS {
        println!("{version:?}");
        simulate(move || {
            let (cluster, _connector, mut stream) =
                at_offset_10(version, AutoOffsetReset::Smallest);
            replace_end(&cluster, EmbeddedCluster::truncate);
            assert_eq!(take(&mut stream, 2), values(0, 100..102));
        });
    }
}

#[test]
fn another_broker_proves_an_election_without_a_request() {
    // A broker before Kafka 2.1 knows its new epoch only once it has appended a message.
    simulate(|| {
        let builder = modern().version(BrokerVersion::V2_3).brokers(2);
        let cluster = SimulatedCluster::start(builder);
        cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
        produce_numbers(&cluster, TOPIC, 1, 0..10);
        let (_connector, mut stream) = join(config(&cluster));
        take(&mut stream, 10);
        consume(&mut stream);
        cluster.take_requests();
        cluster.elect_uncleanly(TOPIC, 0, 1, 6).unwrap();
        sleep(seconds(5));
        produce_numbers(&cluster, TOPIC, 1, 100..102);
        assert_eq!(take(&mut stream, 2), values(0, 100..102));
        assert_eq!(requests(&cluster, Api::OffsetForLeaderEpoch), 1);
    });
}

/// Returns a member that has read ten messages.
fn at_offset_10(
    version: BrokerVersion,
    reset: AutoOffsetReset,
) -> (SimulatedCluster, ConsumerConnector, MessageStream) {
    let cluster = SimulatedCluster::start(modern().version(version).topic(TOPIC, 1, 1));
    produce_numbers(&cluster, TOPIC, 1, 0..10);
    let connector = connect(config(&cluster).auto_offset_reset(reset));
    connector.commit_offsets_for([(orders(0), 0)]).unwrap();
    let mut stream = only_stream(&connector, TOPIC);
    take(&mut stream, 10);
    consume(&mut stream);
    (cluster, connector, stream)
}

/// Replaces the last four messages by two others, while the broker is down.
fn replace_end(
    cluster: &SimulatedCluster,
    cut: fn(&EmbeddedCluster, &str, i32, i64) -> Result<(), crate::Error>,
) {
    cluster.cut_power();
    sleep(seconds(2));
    cut(cluster, TOPIC, 0, 6).unwrap();
    produce_numbers(cluster, TOPIC, 1, 100..102);
    cluster.finish_start();
}
