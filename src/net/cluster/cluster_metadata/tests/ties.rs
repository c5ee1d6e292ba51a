//! Tests when a state node decides a leader, and how often it is read.

use std::assert_matches;

use super::*;
use Confirmation::{IfDoubtful, IfReachable, Required};

/// The label, the confirmation, the leader that each responding broker names, the stored leader, the expected leader,
/// and the expected reads.
type Row = (&'static str, Confirmation, &'static [i32], i32, i32, usize);

#[test]
fn a_decision_holds_until_two_brokers_agree() {
    refresh_in_turn(
        2,
        &[
            ("tie", IfReachable, &[1, 2], 2, 2, 1),
            ("the decided leader", IfDoubtful, &[2], 2, 2, 0),
            ("the former leader", IfDoubtful, &[1], 2, 2, 1),
            ("no second broker", IfReachable, &[1], 2, 2, 1),
            ("another election", IfDoubtful, &[1], 1, 1, 1),
            ("agreement", IfReachable, &[2, 2], 2, 2, 0),
            ("forgotten", IfDoubtful, &[2], 2, 2, 0),
        ],
    );
}

#[test]
fn a_single_response_causes_a_read_only_if_required() {
    refresh_in_turn(1, &[("the only broker", Required, &[1], 1, 1, 0)]);
    refresh_in_turn(
        2,
        &[
            ("agreement", Required, &[1, 1], 1, 1, 0),
            ("ordinary", IfDoubtful, &[1], 2, 1, 0),
            ("optional", IfReachable, &[1], 2, 1, 0),
            ("required", Required, &[1], 2, 2, 1),
        ],
    );
}

#[test]
fn a_dead_replica_counts_as_a_second_broker() {
    let mut led = partition(0, Some(1), Some(ErrorCode::ReplicaNotAvailable));
    led.replicas = vec![1];
    let outdated = replaying(vec![MetadataResponse {
        brokers: vec![somewhere(1)],
        topics: vec![topic("a", vec![led])],
        ..MetadataResponse::default()
    }]);
    let directory = Directory::of(vec![outdated.as_broker(1)]);
    *directory.leader.lock() = Some(-1);
    let metadata = metadata_of(&directory);
    assert_eq!(leader_of_round(&metadata, Required), None);
}

#[test]
fn a_tie_waits_for_a_slow_zookeeper() {
    for confirmation in [IfReachable, Required] {
        // Neither broker names the stored leader, so chance cannot pass the test.
        let [first, second] = [1, 2].map(|leader| naming(leader, 3));
        let directory = Directory::of(vec![first.as_broker(1), second.as_broker(2)]);
        *directory.leader.lock() = Some(3);
        *directory.leader_delay.lock() = Duration::from_millis(600);
        let view = metadata_of(&directory).confirm(&names(&["a"]), confirmation, &never().signal());
        let leader = id_of_leader(&view.unwrap(), "a", 0);
        assert_eq!(leader, Some(3), "{confirmation:?}");
    }
}

#[test]
fn a_tie_is_an_error_if_zookeeper_fails() {
    let [first, second] = [1, 2].map(|leader| naming(leader, 2));
    let directory = Directory::of(vec![first.as_broker(1), second.as_broker(2)]);
    directory.is_lost.store(true, Ordering::SeqCst);
    let result = metadata_of(&directory).all_topics(Required, &never().signal());
    assert_matches!(result, Err(Error::SessionExpired));
}

/// Refreshes one cache for each row. The responses list this many `brokers`.
fn refresh_in_turn(brokers: i32, rows: &[Row]) {
    let directory = Directory::of(Vec::new());
    let metadata = metadata_of(&directory);
    for &(label, confirmation, named, stored, expected, reads) in rows {
        let servers = Vec::from_iter(named.iter().map(|leader| naming(*leader, brokers)));
        *directory.brokers.lock() = (1..)
            .zip(&servers)
            .map(|(id, it)| it.as_broker(id))
            .collect();
        *directory.leader.lock() = Some(stored);
        let leader = leader_of_round(&metadata, confirmation);
        assert_eq!(leader, Some(expected), "{label}");
        assert_eq!(
            directory.leader_reads.swap(0, Ordering::SeqCst),
            reads,
            "{label}"
        );
    }
}

/// Requests the metadata, and returns the leader of the only partition.
fn leader_of_round(metadata: &ClusterMetadata, confirmation: Confirmation) -> Option<i32> {
    let topics = names(&["a"]);
    let query = MetadataQuery::new(&topics, confirmation);
    let result = metadata.request(query, &CallEnd::at(&never().signal()));
    let (_, response, _) = result.unwrap();
    response.topics[0].partitions[0].leader
}

/// Starts a broker that names `leader` once, and lists this many `brokers`.
fn naming(leader: i32, brokers: i32) -> FakeBroker {
    let mut led = partition(0, Some(leader), None);
    led.replicas.retain(|id| *id <= brokers);
    replaying(vec![MetadataResponse {
        brokers: (1..=brokers).map(somewhere).collect(),
        topics: vec![topic("a", vec![led])],
        ..MetadataResponse::default()
    }])
}
