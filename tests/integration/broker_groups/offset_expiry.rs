//! The expiry of offsets on the embedded cluster.

use std::assert_matches;
use std::time::Duration;

use super::*;
use crate::scenarios::offset_expiry;

const PLACE: Place<'_> = ("orders", 0);

#[test]
fn offsets_expire_after_the_last_member_has_left() {
    offset_expiry::offsets_expire_after_the_last_member_has_left(&kafka_4().start().unwrap());
}

#[test]
fn commit_after_the_expiry_starts_a_new_group() {
    let cluster = with_empty_group(kafka_4());
    cluster.age_offsets(Duration::MAX).unwrap();
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (-1, 0));
    cluster.commit_outside(GROUP, PLACE, 0);
    cluster.age_offsets(WEEK - Duration::from_secs(1)).unwrap();
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (0, 0));
}

#[test]
fn expiry_without_a_coordinator_fails_and_can_be_retried() {
    let cluster = with_empty_group(kafka_4());
    cluster.stop(0).unwrap();
    let error = cluster.age_offsets(WEEK).unwrap_err();
    assert_matches!(error, Error::Partition { .. });
    cluster.restart(0).unwrap();
    cluster.age_offsets(Duration::ZERO).unwrap();
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (-1, 0));
}

#[test]
fn expired_offsets_stay_deleted_in_a_data_folder() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = with_empty_group(kafka_4().data_dir(folder.path()));
    cluster.age_offsets(WEEK).unwrap();
    drop(cluster);
    let cluster = kafka_4().data_dir(folder.path()).start().unwrap();
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (-1, 0));
}

#[test]
fn older_versions_reject_the_expiry() {
    let error = BrokerVersion::V2_3.start(1).age_offsets(WEEK).unwrap_err();
    assert!(error.to_string().contains("BrokerVersion::V4_4"), "{error}");
}

/// Starts a cluster with a group that has had a member, and has an offset.
fn with_empty_group(builder: ClusterBuilder) -> EmbeddedCluster {
    let cluster = builder.topic(PLACE.0, 1, 1).start().unwrap();
    let connector = connect(broker_config(&cluster.servers(), GROUP));
    let _streams = streams(&connector, PLACE.0, 1);
    connector.shutdown();
    cluster.commit_outside(GROUP, PLACE, 0);
    cluster
}
