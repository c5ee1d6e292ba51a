//! Topics that are created again, added partitions, and leaders that are replaced.

use std::time::Duration;

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::admin::{GroupAdmin, ResetTarget};
use kafka_zk_consumer::configuration::{AutoOffsetReset, OffsetsStorage};
use kafka_zk_consumer::embedded::{Api, BrokerVersion, ResponseFault};
use kafka_zk_consumer::monitoring::{ConnectorState, Event};
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::{
    NewMessage, OffsetCommitPartition, OffsetCommitRequest, OffsetFetchRequest,
};

use crate::kit::two_brokers::*;
use crate::kit::*;
use crate::support::*;

#[test]
fn a_topic_that_returns_after_a_rebalance_is_read_whole() {
    let cluster = cluster_on(&[0]);
    write(&cluster, 0..5);
    let config = settings(&cluster)
        .auto_offset_reset(AutoOffsetReset::None)
        .auto_commit_enable(false);
    let connector = connect(config.rebalance_backoff(Duration::from_millis(100)));
    let mut stream = only_stream(&connector, TOPIC);
    connector.seek(&orders(0), 0).unwrap();
    cluster.delete_topic(TOPIC).unwrap();
    wait_until(LIMIT, "an empty assignment", || {
        matches!(
            connector.state(),
            ConnectorState::Consuming { partitions: 0, .. }
        )
    });
    cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
    write(&cluster, 100..103);
    assert_eq!(take(&mut stream, 3), values(0, 100..103));
    wait_for_event(&connector.events(), "the report", is_recreated);
}

#[test]
fn the_offset_of_a_deleted_topic_does_not_count() {
    let cluster = cluster_on(&[0]);
    write(&cluster, 0..5);
    run_job(settings(&cluster));
    // The job must not conclude from the old offset that there is nothing to do.
    recreate(&cluster, 100..105);
    let (read, events) = run_job(settings(&cluster).auto_offset_reset(AutoOffsetReset::Largest));
    assert_eq!(read, values(0, 100..105));
    assert!(events.iter().any(is_recreated));
}

#[test]
fn a_stored_epoch_reveals_an_unclean_election() {
    let cluster = cluster_on(&[0, 1]);
    write(&cluster, 0..10);
    write(&cluster, 10..40);
    assert_eq!(run_job(settings(&cluster)).0.len(), 40);
    // A job with nothing to do must keep the epoch.
    assert_eq!(run_job(settings(&cluster)).0.len(), 0);
    cluster.elect_uncleanly(TOPIC, 0, 1, 10).unwrap();
    write(&cluster, 100..160);
    let (read, events) = run_job(settings(&cluster));
    assert_eq!(read, values(0, 100..160));
    assert!(events.iter().any(|it| matches!(
        it,
        Event::LogTruncated {
            from: 40,
            to: 10,
            ..
        }
    )));
}

#[test]
fn a_leader_without_the_stored_epoch_is_reported() {
    let cluster = cluster_on(&[0, 1]);
    write(&cluster, 0..8);
    cluster.move_leader(TOPIC, 0, 1).unwrap();
    write(&cluster, 8..10);
    run_job(settings(&cluster));
    cluster.move_leader(TOPIC, 0, 0).unwrap();
    write(&cluster, 10..12);
    // The embedded leader then responds like one whose first epoch reaches the stored offset.
    cluster.compact(TOPIC, 0, 8..10).unwrap();
    let (read, events) = run_job(settings(&cluster));
    assert_eq!(read, values(0, 10..12));
    let missing = Event::StoredEpochMissing {
        topic_partition: orders(0),
        offset: 10,
        leader_epoch: 1,
    };
    assert!(events.contains(&missing), "{events:?}");
}

#[test]
fn offsets_of_other_clients_count_with_any_metadata() {
    let cluster = cluster_on(&[0]);
    write(&cluster, 0..10);
    let broker = SimpleConsumer::new(
        cluster.bootstrap().remove(0),
        SimpleConsumerOptions::default(),
    )
    .unwrap();
    for metadata in [None, Some("kzc9 topic=x"), Some("{\"partitions\": 1}")] {
        let partition = OffsetCommitPartition {
            topic_partition: orders(0),
            offset: 7,
            timestamp: None,
            metadata: metadata.map(String::from),
        };
        let request = OffsetCommitRequest {
            group: GROUP.into(),
            partitions: vec![partition],
            ..OffsetCommitRequest::default()
        };
        let response = broker
            .commit_offsets(&request, OffsetsStorage::Kafka)
            .unwrap();
        assert_eq!(response.partitions[0].error, None);
        assert_eq!(run_job(settings(&cluster)).0, values(0, 7..10));
    }
}

#[test]
fn a_reset_writes_metadata_only_where_the_group_has_it() {
    let cluster = cluster_on(&[0]);
    write(&cluster, 0..10);
    let broker = SimpleConsumer::new(cluster.bootstrap().remove(0), Default::default()).unwrap();
    let admin = GroupAdmin::connect(&settings(&cluster).build().unwrap()).unwrap();
    let metadata_after_reset = || {
        let target = ResetTarget::Offsets([(orders(0), 4)].into());
        let plan = admin.plan_reset(GROUP, &[], &target, false).unwrap();
        admin.reset(&plan).unwrap();
        let request = OffsetFetchRequest {
            group: GROUP.into(),
            partitions: Some(vec![orders(0)]),
        };
        let response = broker.fetch_offsets(&request, OffsetsStorage::Kafka);
        response
            .unwrap()
            .partitions
            .remove(0)
            .metadata
            .unwrap_or_default()
    };
    // The group is new, and then has an offset without the text.
    assert_eq!([metadata_after_reset(), metadata_after_reset()], ["", ""]);
    run_job(settings(&cluster));
    assert!(metadata_after_reset().starts_with("kzc1 partitions=1"));
}

#[test]
fn a_member_leaves_a_former_leader_that_serves_as_follower() {
    let cluster = cluster_on(&[1, 0]);
    write(&cluster, 0..1);
    let mut stream = only_stream(&connect(settings(&cluster)), TOPIC);
    take(&mut stream, 1);
    cluster.set_replicating(1, false).unwrap();
    cluster.elect_uncleanly(TOPIC, 0, 0, 1).unwrap();
    write(&cluster, 1..5);
    assert_eq!(take(&mut stream, 4), values(0, 1..5));
}

#[test]
fn the_next_job_reads_an_added_partition_from_its_start() {
    for (version, storage) in [
        (BrokerVersion::V0_8_2, "zookeeper"),
        (BrokerVersion::V0_9_0, "kafka"),
        (BrokerVersion::V4_4, ""),
    ] {
        let cluster = quick_cluster()
            .version(version)
            .offsets_topic(1, 1)
            .topic(TOPIC, 1, 1);
        let cluster = cluster.start().unwrap();
        let config = match storage {
            "" => settings(&cluster),
            _ => steady_config(&cluster, GROUP)
                .set("offsets.storage", storage)
                .dual_commit_enabled(false),
        };
        let config = config.auto_offset_reset(AutoOffsetReset::Largest);
        write(&cluster, 0..3);
        assert_eq!(run_job(config.clone()).0, [""; 0]);
        cluster.add_partitions(TOPIC, 2).unwrap();
        cluster.produce(TOPIC, 1, values(1, 0..5)).unwrap();
        assert_eq!(run_job(config).0, values(1, 0..5), "{version}");
    }
}

#[test]
fn in_a_new_group_every_partition_starts_at_its_end() {
    // The offsets of the first member must not make the other partition look new.
    let cluster = cluster_on(&[0]);
    cluster.add_partitions(TOPIC, 2).unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..3);
    let config = settings(&cluster).auto_offset_reset(AutoOffsetReset::Largest);
    let first: ConsumerConnector = connect(config.clone().stop_at_end(true));
    Reader::read_to_the_end(first.create_message_streams_for([orders(0)], 1).unwrap());
    assert_eq!(run_job(config).0, [""; 0]);
}

#[test]
fn by_duration_starts_that_long_ago() {
    let cluster = cluster_on(&[0]);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let message = |(minutes, value): (u128, &'static str)| NewMessage {
        value: Some(value.as_bytes()),
        timestamp: Some((now - minutes * 60_000).try_into().unwrap()),
        ..NewMessage::default()
    };
    cluster
        .produce_messages(TOPIC, 0, [(90, "old"), (20, "recent")].map(message))
        .unwrap();
    let config = settings(&cluster).set("auto.offset.reset", "by_duration:PT1H");
    assert_eq!(run_job(config).0, ["recent"]);
    let error = settings(&cluster)
        .set("auto.offset.reset", "by_duration:1h")
        .build()
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("`1h` is not a duration such as PT6M"),
        "{error}"
    );
}

#[test]
fn a_member_waits_for_an_offset_in_an_open_transaction() {
    let cluster = cluster_on(&[0]);
    write(&cluster, 0..1);
    for _ in 0..3 {
        let fault = ResponseFault::Error(ErrorCode::UnstableOffsetCommit);
        cluster.spoil_response(0, Api::OffsetFetch, fault).unwrap();
    }
    let connector = connect(settings(&cluster).offsets_commit_max_retries(0));
    take(&mut only_stream(&connector, TOPIC), 1);
    assert_eq!(connector.stats().rebalance_failures, 0);
}
