//! Partitions that get a leader when a fault ends.

use super::*;

#[test]
fn a_partition_created_on_a_dead_broker_gets_a_leader() {
    let builder = EmbeddedCluster::builder().broker_session_timeout(Duration::from_hours(1));
    let cluster = builder.brokers(2).topic("grown", 1, 1).start().unwrap();
    cluster.kill(1).unwrap();
    cluster.create_topic("new", 2, 1).unwrap();
    cluster.add_partitions("grown", 2).unwrap();
    assert_eq!(partition(&cluster, "new", 1).leader, None);
    cluster.restart(1).unwrap();
    for topic in ["new", "grown"] {
        assert_eq!(partition(&cluster, topic, 1).leader, Some(1), "{topic}");
        assert_eq!(cluster.produce(topic, 1, ["a"]).unwrap(), 0, "{topic}");
    }
}

#[test]
fn a_follower_that_replicates_again_is_elected() {
    let cluster = two_replicas();
    cluster.produce("t", 0, ["a"]).unwrap();
    cluster.set_replicating(1, false).unwrap();
    cluster.stop(0).unwrap();
    cluster.set_replicating(1, true).unwrap();
    assert_eq!(partition(&cluster, "t", 0).leader, Some(1));
    assert_eq!(cluster.produce("t", 0, ["b"]).unwrap(), 1);
}

#[test]
fn a_follower_that_is_out_of_sync_is_not_elected() {
    let cluster = two_replicas();
    cluster.stop(1).unwrap();
    cluster.produce("t", 0, ["a"]).unwrap();
    cluster.stop(0).unwrap();
    cluster.restart(1).unwrap();
    cluster.set_replicating(1, true).unwrap();
    assert_eq!(partition(&cluster, "t", 0).leader, None);
}

fn two_replicas() -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().brokers(2);
    builder.topic("t", 1, 2).start().unwrap()
}
