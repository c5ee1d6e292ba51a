//! Sends recorded requests to embedded brokers, and compares the responses with those of Kafka 0.8.2.2.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::embedded::{BrokerVersion, ClusterBuilder, EmbeddedCluster, PartitionDescription};
use crate::protocol::tests::recorded;
use crate::protocol::{
    FetchResponse, FindCoordinatorResponse, ListOffsetsResponse, MessageSet, MetadataResponse,
    OffsetCommitResponse, OffsetFetchResponse, ProduceResponse, Reader, RequiredAcks, Response,
};
use crate::support::wait_until;

mod append_cost;
mod elections;
mod harness;
mod later_versions;
mod other_clients;

use harness::*;

#[test]
fn fetch_responses_match_recorded_ones() {
    let cluster = cluster(EmbeddedCluster::builder());
    fill(&cluster, "plain", "k082-fetch-v0-plain");
    fill(&cluster, "gz", "k082-fetch-v0-gzip");
    fill(&cluster, "sn", "k082-fetch-v0-snappy");
    fill(&cluster, "lz", "k082-fetch-v0-lz4");
    fill(&cluster, "follow", "k082-fetch-v0-debug-replica");
    let mut client = Client::of(&cluster, 0);
    for name in [
        "plain",
        "gzip",
        "snappy",
        "lz4",
        "mid-wrapper",
        "truncated",
        "truncated-in-header",
        "truncated-wrapper",
        "at-end",
        "empty-partition",
        "out-of-range-high",
        "out-of-range-negative",
        "unknown-topic",
        "unknown-partition",
        "not-leader",
        "debug-replica",
        "no-topics",
        "long-poll-expired",
    ] {
        client.replay(&format!("k082-fetch-v0-{name}"));
    }
    client.replay("k082-fetch-v1-answered-as-v0");
}

#[test]
fn produce_responses_match_recorded_ones() {
    let cluster = cluster(EmbeddedCluster::builder());
    fill(&cluster, "plain", "k082-fetch-v0-plain");
    for value in ["a", "b", "c"] {
        cluster.produce("repl", 0, [value]).unwrap();
    }
    let mut client = Client::of(&cluster, 0);
    for name in [
        "nested",
        "ok",
        "acks-all",
        "unknown-topic",
        "not-leader",
        "bad-crc",
        "internal-topic",
        "acks-2",
        "empty-set",
    ] {
        client.replay(&format!("k082-produce-v0-{name}"));
    }
    client.replay("k082-produce-v1-answered-as-v0");
    client.replay("k082-fetch-v0-nested");
    // There is no response to the first request.
    client.send("k082-produce-v0-acks-0");
    client.replay("k082-list-offsets-v0-latest");
    client.send("k082-produce-v0-acks-0-error");
    assert_eq!(client.receive(), None);
}

#[test]
fn list_offsets_responses_match_recorded_ones() {
    let cluster = cluster(EmbeddedCluster::builder().log_segment_bytes(400));
    for _ in 0..12 {
        cluster.produce("seg", 0, ["x".repeat(100)]).unwrap();
    }
    let mut client = Client::of(&cluster, 0);
    for name in [
        "latest-many",
        "earliest-many",
        "timestamp-old",
        "zero-offsets",
        "unknown",
        "not-leader",
    ] {
        client.replay(&format!("k082-list-offsets-v0-{name}"));
    }
    client.replay("k082-produce-v0-set-larger-than-segment");
    Client::of(&cluster, 1).replay("k082-list-offsets-v0-empty-partition");
}

#[test]
fn responses_about_a_trimmed_log_match_recorded_ones() {
    let cluster = cluster(EmbeddedCluster::builder().log_segment_bytes(250));
    cluster.set_log_start("trim", 0, 20).unwrap();
    fill(&cluster, "trim", "k082-fetch-v0-log-start");
    fill(&cluster, "trim", "k082-fetch-v0-log-start");
    let mut client = Client::of(&cluster, 0);
    client.replay("k082-fetch-v0-log-start");
    client.replay("k082-fetch-v0-out-of-range-low");
    client.replay("k082-list-offsets-v0-earliest");
}

#[test]
fn responses_with_a_slow_follower_match_recorded_ones() {
    let cluster = cluster(EmbeddedCluster::builder());
    let tp = TopicPartition::new("hw", 0);
    let set = recorded_set("k082-fetch-v0-below-hw");
    let first = MessageSet::from(set.as_bytes()[..entry_ends(set.as_bytes())[0]].to_vec());
    cluster.produce_set(&tp, &first, RequiredAcks::All).unwrap();
    cluster.produce_set(&tp, &set, RequiredAcks::All).unwrap();
    cluster.set_replicating(1, false).unwrap();
    for _ in 0..3 {
        cluster
            .produce_set(&tp, &first, RequiredAcks::Leader)
            .unwrap();
    }
    let mut client = Client::of(&cluster, 0);
    for name in [
        "k082-fetch-v0-at-hw",
        "k082-fetch-v0-below-hw",
        "k082-fetch-v0-above-hw",
        "k082-list-offsets-v0-latest-is-hw",
        "k082-produce-v0-timed-out",
    ] {
        client.replay(name);
    }
    cluster.set_replicating(1, true).unwrap();
    assert_eq!(partition(&cluster, "hw", 0).high_watermark, 7);
}

#[test]
fn metadata_responses_match_recorded_ones() {
    let empty = EmbeddedCluster::builder().brokers(2).start().unwrap();
    Client::of(&empty, 0).replay("k082-metadata-v0-empty-cluster");

    let cluster = cluster(EmbeddedCluster::builder());
    let mut client = Client::of(&cluster, 0);
    for name in ["two-topics", "unknown", "duplicate-topic", "null-client-id"] {
        client.replay(&format!("k082-metadata-v0-{name}"));
    }
    cluster.kill(1).unwrap();
    let is_noticed = || !cluster.describe().brokers[1].is_registered;
    wait_until(LIMIT, "the broker's session expires", is_noticed);
    client.replay("k082-metadata-v0-leader-unavailable");
    client.replay("k082-metadata-v0-replica-unavailable");
}

#[test]
fn responses_to_topic_creation_match_recorded_ones() {
    let creating = cluster(EmbeddedCluster::builder().auto_create_topics(1, 1));
    let mut client = Client::of(&creating, 0);
    client.replay("k082-metadata-v0-unknown-autocreate");
    client.replay("k082-metadata-v0-invalid-name");
    assert!(creating.describe().partition("fresh-topic", 0).is_some());
    let failing = cluster(EmbeddedCluster::builder().auto_create_topics(1, 5));
    Client::of(&failing, 0).replay("k082-metadata-v0-create-fails");
}

#[test]
fn the_reaction_to_unknown_requests_depends_on_the_version() {
    let unknown = [
        "k082-fetch-v3",
        "k082-list-offsets-v1",
        "k082-metadata-v1-null",
    ];
    let api_versions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    let old = cluster(EmbeddedCluster::builder());
    let mut client = Client::of(&old, 0);
    client.send_bytes(&api_versions);
    assert_eq!(client.receive(), None);
    for name in unknown {
        let mut client = Client::of(&old, 0);
        client.send(name);
        assert_eq!(client.receive(), None, "{name}");
    }
    let newer = cluster(EmbeddedCluster::builder().version(BrokerVersion::V0_9_0));
    let mut client = Client::of(&newer, 0);
    client.send_bytes(&api_versions);
    for name in unknown {
        client.send(name);
        client.replay("k082-metadata-v0-two-topics");
    }
}

/// Requests about offsets in ZooKeeper, in the order of recording.
const OFFSETS_IN_ZOOKEEPER: [&str; 7] = [
    "commit-v0",
    "fetch-v0",
    "fetch-v0-none",
    "fetch-v0-unknown-topic",
    "commit-v0-unknown-topic",
    "commit-v0-metadata-too-large",
    "fetch-v0-garbage",
];

/// The first requests to the coordinator.
const OFFSETS_IN_LOG: [&str; 6] = [
    "commit-v1",
    "fetch-v1",
    "fetch-v1-none",
    "fetch-v1-unknown-topic",
    "fetch-v1-unknown-partition",
    "fetch-v1-all",
];

/// Unusual commits, recorded last.
const ODD_COMMITS: [&str; 4] = [
    "commit-v1-metadata-too-large",
    "commit-v1-unknown-topic",
    "commit-v1-generation",
    "commit-v1-timestamp",
];

fn write_invalid_offset(cluster: &EmbeddedCluster, group: &str) {
    let session = cluster.zookeeper().local_session();
    let path = format!("/consumers/{group}/offsets/seg/0");
    let mode = crate::embedded::CreateMode::Persistent;
    session.create_with_parents(&path, b"x", mode).unwrap();
}

/// Starts a cluster in which, as in the recordings, broker 0 coordinates `g2`, and broker 1 `g1`.
fn with_offsets_topic(builder: ClusterBuilder) -> EmbeddedCluster {
    let cluster = cluster(builder.offsets_topic(8, 2));
    let replicas: Vec<Vec<i32>> = (0..8).map(|n| vec![(n + 1) % 2, n % 2]).collect();
    cluster
        .create_assigned_topic("__consumer_offsets", &replicas)
        .unwrap();
    cluster
}

#[test]
fn find_coordinator_responses_match_recorded_ones() {
    let fresh = cluster(EmbeddedCluster::builder().offsets_topic(8, 2));
    Client::of(&fresh, 0).replay("k082-find-coordinator-v0-creating");
    assert!(
        fresh
            .describe()
            .partition("__consumer_offsets", 7)
            .is_some()
    );

    let cluster = with_offsets_topic(EmbeddedCluster::builder());
    let mut client = Client::of(&cluster, 0);
    client.replay("k082-find-coordinator-v0-broker0");
    client.replay("k082-find-coordinator-v0-broker1");
    client.replay("k082-find-coordinator-v1");
    cluster.stop(1).unwrap();
    client.replay("k082-find-coordinator-v0-failover");
}

#[test]
fn responses_about_zookeeper_offsets_match_recorded_ones() {
    let cluster = with_offsets_topic(EmbeddedCluster::builder());
    write_invalid_offset(&cluster, "g2");
    let mut client = Client::of(&cluster, 0);
    client.replay_all("k082-offset-", &OFFSETS_IN_ZOOKEEPER);
    let session = cluster.zookeeper().local_session();
    let stored = session.get("/consumers/g2/offsets/multi/1").unwrap().0;
    assert_eq!(stored, b"2");
}

#[test]
fn committed_offsets_survive_a_change_of_coordinator() {
    let cluster = with_offsets_topic(EmbeddedCluster::builder());
    let mut client = Client::of(&cluster, 0);
    client.replay_all("k082-offset-", &OFFSETS_IN_LOG);
    let mut other = Client::of(&cluster, 1);
    other.replay("k082-offset-fetch-v1-not-coordinator");
    other.replay("k082-offset-commit-v1-not-coordinator");
    // Each offset is a separate message.
    let end = || partition(&cluster, "__consumer_offsets", 3).log_end;
    assert_eq!(end(), 3);
    cluster.stop(0).unwrap();
    assert_eq!(other.offsets(), [Some(6), Some(2), Some(3)]);
    let metadata = other.fetch_offsets().partitions.remove(0).metadata;
    assert_eq!(metadata.as_deref(), Some("hello"));
    cluster.restart(0).unwrap();
    cluster.move_leader("__consumer_offsets", 3, 0).unwrap();
    let mut client = Client::of(&cluster, 0);
    client.replay_all("k082-offset-", &ODD_COMMITS);
    assert_eq!(end(), 7);
    client.send("k082-offset-commit-v2");
    assert_eq!(client.receive(), None);
}

#[test]
fn committed_offsets_survive_a_restart_and_a_damaged_log() {
    let folder = tempfile::tempdir().unwrap();
    let start = || EmbeddedCluster::builder().data_dir(folder.path());
    let offsets = |cluster: &EmbeddedCluster| Client::of(cluster, 0).offsets();
    let first = with_offsets_topic(start());
    Client::of(&first, 0).replay("k082-offset-commit-v1");
    assert_eq!(offsets(&first), [Some(6), Some(2), Some(3)]);
    drop(first);
    let second = start().brokers(2).start().unwrap();
    assert_eq!(offsets(&second), [Some(6), Some(2), Some(3)]);
    drop(second);
    let segment = folder
        .path()
        .join("logs/__consumer_offsets/3/00000000000000000000.log");
    let bytes = fs::read(&segment).unwrap();
    fs::write(&segment, &bytes[..bytes.len() - 1]).unwrap();
    let third = start().brokers(2).start().unwrap();
    let left = offsets(&third);
    assert_eq!(left.iter().flatten().count(), 2, "{left:?}");
    Client::of(&third, 0).replay("k082-offset-commit-v1");
    assert_eq!(offsets(&third), [Some(6), Some(2), Some(3)]);
}

#[test]
fn an_unreplicated_commit_is_not_visible() {
    let cluster = with_offsets_topic(EmbeddedCluster::builder());
    let mut client = Client::of(&cluster, 0);
    cluster.set_replicating(1, false).unwrap();
    client.send("k082-offset-commit-v1");
    wait_until(LIMIT, "the commit is in the log", || {
        partition(&cluster, "__consumer_offsets", 3).log_end == 3
    });
    let offset_now = || Client::of(&cluster, 0).offsets()[0];
    assert_eq!(offset_now(), None);
    cluster.set_replicating(1, true).unwrap();
    let response = client.receive().unwrap();
    let expected = recorded::frame("k082-offset-commit-v1", "response");
    assert_eq!(content(8, &response), content(8, &expected[4..]));
    assert_eq!(offset_now(), Some(6));
}

#[test]
fn a_loading_coordinator_returns_an_error() {
    let builder = EmbeddedCluster::builder().offsets_load_time(Duration::from_hours(1));
    let cluster = with_offsets_topic(builder);
    Client::of(&cluster, 0).replay("k082-offset-fetch-v1-loading");
}

#[test]
fn zookeeper_nodes_match_those_of_0_8_2() {
    let cluster = cluster(EmbeddedCluster::builder());
    let session = cluster.zookeeper().local_session();
    let json = |path: &str| -> serde_json::Value {
        serde_json::from_slice(&session.get(path).unwrap().0).unwrap()
    };
    let broker = json("/brokers/ids/1");
    assert_eq!(broker["port"], cluster.bootstrap()[1].port);
    assert_eq!(broker["version"], 1);
    let topic = json("/brokers/topics/multi");
    let replicas = serde_json::json!({"0": [0], "1": [1], "2": [0]});
    assert_eq!(topic["partitions"], replicas);
    let state = json("/brokers/topics/repl/partitions/0/state");
    assert_eq!(state["leader"], 0);
    assert_eq!(state["isr"], serde_json::json!([0, 1]));
    assert_eq!(json("/controller")["brokerid"], 0);
    cluster.stop(0).unwrap();
    let state = json("/brokers/topics/repl/partitions/0/state");
    assert_eq!(
        (&state["leader"], &state["leader_epoch"]),
        (&1.into(), &1.into())
    );
    assert_eq!(session.exists("/brokers/ids/0").unwrap(), None);
    assert_eq!(json("/controller")["brokerid"], 1);
    cluster.restart(0).unwrap();
    let state = json("/brokers/topics/repl/partitions/0/state");
    assert_eq!(state["isr"], serde_json::json!([0, 1]));
    assert!(session.exists("/brokers/ids/0").unwrap().is_some());
}

#[test]
fn dropping_a_cluster_interrupts_all_waits() {
    let cluster = cluster(EmbeddedCluster::builder());
    let address = cluster.bootstrap()[0].to_string();
    // The threads wait for a request, for a message, and for the end of a fault.
    let mut idle = Client::of(&cluster, 0);
    let mut polling = Client::of(&cluster, 0);
    polling.send("k082-fetch-v0-long-poll-woken");
    let mut waiting = Client::of(&cluster, 1);
    let silence = crate::embedded::ConnectionFault::Silence;
    cluster.disturb(1, silence).unwrap();
    waiting.send("k082-metadata-v0-two-topics");
    let begun = Instant::now();
    drop(cluster);
    assert!(begun.elapsed() < Duration::from_secs(2));
    for client in [&mut idle, &mut polling, &mut waiting] {
        // The interrupted fetch may still get a response.
        while client.receive().is_some() {}
    }
    let refused = TcpStream::connect(address).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
}

#[test]
fn a_broker_restarts_on_the_same_or_a_new_port() {
    let cluster = cluster(EmbeddedCluster::builder());
    let first = cluster.bootstrap()[0].clone();
    cluster.kill(0).unwrap();
    assert!(cluster.kill(7).is_err());
    TcpStream::connect(first.to_string()).unwrap_err();
    cluster.restart(0).unwrap();
    assert!(cluster.restart(0).is_err(), "it is running");
    assert_eq!(cluster.bootstrap()[0], first);
    TcpStream::connect(first.to_string()).unwrap();
    cluster.stop(0).unwrap();
    cluster.restart_on_new_port(0).unwrap();
    let second = cluster.bootstrap()[0].clone();
    assert_ne!(second, first);
    TcpStream::connect(second.to_string()).unwrap();
    TcpStream::connect(first.to_string()).unwrap_err();
}

#[test]
fn a_broker_whose_session_expires_registers_again() {
    let cluster = cluster(EmbeddedCluster::builder());
    let session = cluster.zookeeper().local_session();
    let owner = || session.exists("/brokers/ids/0").unwrap()?.ephemeral_owner;
    let expired = owner().unwrap();
    assert!(cluster.zookeeper().expire_session(expired));
    let is_back = || owner().is_some_and(|owner| owner != expired);
    wait_until(LIMIT, "the broker has a new session", is_back);
}

#[test]
fn retention_by_age_can_empty_a_log() {
    let folder = tempfile::tempdir().unwrap();
    let start = || {
        EmbeddedCluster::builder()
            .brokers(2)
            .topic("orders", 1, 2)
            .data_dir(folder.path())
    };
    let old = start().log_retention(Duration::from_millis(100));
    let old = old.start().unwrap();
    old.produce("orders", 0, ["a", "b", "c"]).unwrap();
    wait_until(LIMIT, "all messages are deleted", || {
        let orders = partition(&old, "orders", 0);
        (orders.log_start, orders.high_watermark) == (3, 3)
    });
    drop(old);
    let young = start().start().unwrap();
    assert_eq!(partition(&young, "orders", 0).log_start, 3);
    assert_eq!(young.produce("orders", 0, ["d"]).unwrap(), 3);
}

/// The segment size of messages does not limit commits either.
#[test]
fn retention_keeps_committed_offsets() {
    let builder = EmbeddedCluster::builder()
        .log_segment_bytes(100)
        .log_retention_bytes(100);
    let cluster = with_offsets_topic(builder);
    let mut client = Client::of(&cluster, 0);
    client.replay("k082-offset-commit-v1");
    for _ in 0..10 {
        client.replay("k082-offset-commit-v1-timestamp");
        cluster.produce("multi", 0, ["x".repeat(50)]).unwrap();
    }
    wait_until(LIMIT, "old messages are deleted", || {
        partition(&cluster, "multi", 0).log_start > 5
    });
    assert_eq!(partition(&cluster, "__consumer_offsets", 3).log_start, 0);
    cluster.stop(0).unwrap();
    let offsets = Client::of(&cluster, 1).offsets();
    assert_eq!(offsets.iter().flatten().count(), 3, "{offsets:?}");
}

#[test]
fn zookeeper_gets_missed_changes_after_a_restart() {
    let cluster = EmbeddedCluster::builder().start().unwrap();
    cluster.zookeeper().stop();
    cluster.create_topic("missed", 1, 1).unwrap();
    cluster.zookeeper().restart().unwrap();
    let session = cluster.zookeeper().local_session();
    wait_until(LIMIT, "the missed topic is in zookeeper", || {
        let topic = session.exists("/brokers/topics/missed").unwrap();
        topic.is_some()
    });
    cluster.create_topic("later", 1, 1).unwrap();
    assert!(session.exists("/brokers/topics/later").unwrap().is_some());
}

#[test]
fn offset_responses_match_those_of_0_9_0() {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V0_9_0);
    let cluster = cluster(builder.offsets_topic(8, 2));
    // As in the recordings: broker 0 coordinates `g1`, and broker 1 `g2`.
    let replicas: Vec<Vec<i32>> = (0..8).map(|n| vec![n % 2, (n + 1) % 2]).collect();
    cluster
        .create_assigned_topic("__consumer_offsets", &replicas)
        .unwrap();
    write_invalid_offset(&cluster, "g1");
    let mut client = Client::of(&cluster, 0);
    client.replay("k090-find-coordinator-v0-broker0");
    client.replay("k090-find-coordinator-v0-broker1");
    client.replay_all("k090-offset-", &OFFSETS_IN_ZOOKEEPER);
    client.replay_all("k090-offset-", &OFFSETS_IN_LOG);
    let mut other = Client::of(&cluster, 1);
    other.replay("k090-offset-fetch-v1-not-coordinator");
    other.replay("k090-offset-commit-v1-not-coordinator");
    client.replay_all("k090-offset-", &ODD_COMMITS);
    let newer = [
        "commit-v2",
        "commit-v2-retention",
        "commit-v2-unknown-member",
        "fetch-v1-after-v2",
        "fetch-v2-answered-as-v1",
    ];
    client.replay_all("k090-offset-", &newer);
    // Unsupported versions get no response, and the connection stays open.
    client.send("k090-offset-commit-v3");
    client.send("k090-find-coordinator-v1");
    client.replay("k090-offset-fetch-v1-after-v2");
    cluster.stop(1).unwrap();
    client.replay("k090-find-coordinator-v0-failover");
}
