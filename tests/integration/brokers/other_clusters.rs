//! Addresses that pass to another cluster, wiped clusters, and mirrored offsets.

use std::assert_matches;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::admin::GroupAdmin;
use kafka_zk_consumer::configuration::{AutoOffsetReset, OffsetsStorage};
use kafka_zk_consumer::embedded::{
    Api, BrokerVersion, ClusterBuilder, EmbeddedCluster, EmbeddedZooKeeperOptions,
};
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{OffsetCommitPartition, OffsetCommitRequest, OffsetFetchRequest};

use crate::kit::*;
use crate::support::*;

const BOTH_KINDS: [BrokerVersion; 2] = [BrokerVersion::V2_3, BrokerVersion::V4_4];

fn builder(version: BrokerVersion) -> ClusterBuilder {
    quick_cluster().version(version).offsets_topic(1, 1)
}

/// Starts two brokers. Broker 1 holds `orders` and the offsets, and stays their leader after its death.
fn home(version: BrokerVersion) -> EmbeddedCluster {
    let builder = builder(version).broker_session_timeout(10 * LIMIT);
    let cluster = builder.brokers(2).start().unwrap();
    for topic in ["__consumer_offsets", TOPIC] {
        cluster.create_assigned_topic(topic, &[vec![1]]).unwrap();
    }
    cluster.produce(TOPIC, 0, values(0, 0..2)).unwrap();
    cluster
}

/// Kills broker 1, and starts another cluster with the same topic at its address.
fn take_address(home: &EmbeddedCluster, version: BrokerVersion) -> EmbeddedCluster {
    home.kill(1).unwrap();
    let builder = builder(version).broker_port(home.bootstrap()[1].port);
    let foreign = builder.topic(TOPIC, 1, 1).start().unwrap();
    foreign.produce(TOPIC, 0, values(0, 100..110)).unwrap();
    foreign
}

/// Waits for `count` metadata requests, and checks that there were no others.
fn expect_only_checks(foreign: &EmbeddedCluster, count: usize) {
    let mut seen = 0;
    wait_until(LIMIT, "requests to the other cluster", || {
        for (api, _) in foreign.take_requests() {
            assert_matches!(api, Api::ApiVersions | Api::Metadata);
            seen += usize::from(api == Api::Metadata);
        }
        seen >= count
    });
}

fn settings(cluster: &EmbeddedCluster, version: BrokerVersion) -> ConsumerConfigBuilder {
    if version == BrokerVersion::V4_4 {
        return broker_config(&cluster.servers(), GROUP);
    }
    steady_config(cluster, GROUP).set("offsets.storage", "kafka")
}

fn client(cluster: &EmbeddedCluster) -> SimpleConsumer {
    let address = cluster.bootstrap().remove(0);
    SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap()
}

fn id_of(cluster: &EmbeddedCluster) -> String {
    let metadata = client(cluster).topic_metadata(&[]).unwrap();
    metadata.cluster_id.unwrap()
}

#[test]
fn a_member_neither_reads_nor_commits_in_another_cluster() {
    for version in BOTH_KINDS {
        let home = home(version);
        let config = settings(&home, version);
        let admin = GroupAdmin::connect(&config.clone().build().unwrap()).unwrap();
        let mut stream = only_stream(&connect(config), TOPIC);
        assert_eq!(take(&mut stream, 2), values(0, 0..2));
        let foreign = take_address(&home, version);
        expect_only_checks(&foreign, 10);
        assert_eq!(admin.topics(&[]).unwrap()[&orders(0)].end, None);
        home.restart_on_new_port(1).unwrap();
        home.produce(TOPIC, 0, values(0, 2..4)).unwrap();
        assert_eq!(take(&mut stream, 2), values(0, 2..4), "{version}");
        expect_only_checks(&foreign, 0);
    }
}

#[test]
fn one_of_two_bootstrap_servers_moves_no_member_in_an_outage() {
    let home = home(BrokerVersion::V4_4);
    let mut stream = only_stream(&connect(settings(&home, BrokerVersion::V4_4)), TOPIC);
    take(&mut stream, 2);
    home.kill(0).unwrap();
    let foreign = take_address(&home, BrokerVersion::V4_4);
    expect_only_checks(&foreign, 10);
    home.restart(0).unwrap();
    home.restart_on_new_port(1).unwrap();
    home.produce(TOPIC, 0, values(0, 2..3)).unwrap();
    assert_eq!(take(&mut stream, 1), values(0, 2..3));
}

#[test]
fn produce_writes_nothing_to_another_cluster() {
    for version in BOTH_KINDS {
        let home = home(version);
        let to = match version {
            BrokerVersion::V4_4 => [String::from("--broker"), home.servers().remove(0)],
            _ => [String::from("--zookeeper"), home.connect_string()],
        };
        let mut command = Command::new(KZC);
        command.args(["produce", "--topic", TOPIC]).args(to);
        command.stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut kzc = KilledOnDrop(command.spawn().unwrap());
        let mut input = kzc.0.stdin.take().unwrap();
        let end = || home.describe().partition(TOPIC, 0).unwrap().log_end;
        // The second line shows that the first one is acknowledged.
        for count in [3, 4] {
            writeln!(input, "before").unwrap();
            wait_until(LIMIT, "a line", || end() == count);
        }
        let foreign = take_address(&home, version);
        writeln!(input, "after").unwrap();
        drop(input);
        expect_only_checks(&foreign, 4);
        home.restart_on_new_port(1).unwrap();
        let status = wait_for(LIMIT, "the end", || kzc.0.try_wait().unwrap());
        let stderr = std::io::read_to_string(kzc.0.stderr.take().unwrap()).unwrap();
        assert!(status.success() && end() >= 5, "{stderr}");
        assert!(stderr.contains(&id_of(&foreign)), "{stderr}");
        expect_only_checks(&foreign, 0);
    }
}

#[test]
fn a_member_continues_in_a_wiped_cluster() {
    for version in BOTH_KINDS {
        let (broker, port) = (free_port(), free_port());
        let start = |numbers| {
            let zookeeper = EmbeddedZooKeeperOptions {
                port,
                tick: Duration::from_millis(100),
                ..EmbeddedZooKeeperOptions::default()
            };
            let builder = builder(version).broker_port(broker).zookeeper(zookeeper);
            let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
            cluster.produce(TOPIC, 0, values(0, numbers)).unwrap();
            cluster
        };
        let old = start(0..5);
        let config = match version {
            BrokerVersion::V4_4 => settings(&old, version),
            _ => quick_config(&old, GROUP),
        };
        // The new topic must start at its first message, although ZooKeeper repeats the number of its transaction.
        let connector = connect(config.auto_offset_reset(AutoOffsetReset::Largest));
        let mut stream = only_stream(&connector, TOPIC);
        connector.seek(&orders(0), 0).unwrap();
        take(&mut stream, 5);
        drop(old);
        let _new = start(100..103);
        assert_eq!(take(&mut stream, 3), values(0, 100..103), "{version}");
    }
}

#[test]
fn a_group_continues_at_its_mirrored_offset() {
    let [source, target] = [(); 2].map(|()| {
        let cluster = builder(BrokerVersion::V4_4).topic(TOPIC, 1, 1);
        let cluster = cluster.start().unwrap();
        cluster.produce(TOPIC, 0, values(0, 0..5)).unwrap();
        cluster
    });
    run_job_on(broker_config(&source.servers(), GROUP), TOPIC);
    let request = OffsetFetchRequest {
        group: GROUP.into(),
        partitions: Some(vec![orders(0)]),
    };
    let stored = client(&source).fetch_offsets(&request, OffsetsStorage::Kafka);
    let metadata = stored.unwrap().partitions.remove(0).metadata;
    let word = format!(" cluster={}", id_of(&source));
    assert!(metadata.as_ref().unwrap().ends_with(&word), "{metadata:?}");

    let config = broker_config(&target.servers(), GROUP);
    // Creates the topic of the offsets.
    run_job_on(config.clone(), TOPIC);
    let partition = OffsetCommitPartition {
        topic_partition: orders(0),
        offset: 3,
        timestamp: None,
        metadata,
    };
    let request = OffsetCommitRequest {
        group: GROUP.into(),
        partitions: vec![partition],
        ..OffsetCommitRequest::default()
    };
    let response = client(&target).commit_offsets(&request, OffsetsStorage::Kafka);
    assert_eq!(response.unwrap().partitions[0].error, None);
    assert_eq!(run_job_on(config, TOPIC).0, values(0, 3..5));
}

#[test]
fn a_data_folder_keeps_the_cluster_id() {
    let folder = tempfile::tempdir().unwrap();
    let stored = builder(BrokerVersion::V4_4).data_dir(folder.path());
    let builders = [stored.clone(), stored, builder(BrokerVersion::V4_4)];
    let [first, second, other] = builders.map(|it| id_of(&it.start().unwrap()));
    assert!(first == second && first != other);
}
