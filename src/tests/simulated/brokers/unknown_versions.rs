//! Coordinators whose version no registration shows.

use std::assert_matches;

use crate::admin::{GroupAdmin, ResetTarget};
use crate::cluster::OFFSETS_TOPIC;
use crate::configuration::OffsetsStorage;
use crate::embedded::BrokerVersion::{V0_9_0, V2_3, V4_4};
use crate::tests::kit::*;
use crate::{ConsumerConfig, Error};

#[test]
fn no_commit_follows_an_address_to_another_cluster() {
    simulate(|| {
        let other = start(modern().version(V2_3), 1);
        let member = connect(in_kafka(&other));
        member.commit_offsets_for([(orders(0), 0)]).unwrap();
        assert_eq!(commit_after_address_passes_to(&other, V2_3), Some(2));
        assert_eq!(stored(&other), Some(0));
    });
}

#[test]
fn an_unregistered_broker_of_0_9_gets_no_api_versions() {
    // Only the second cluster has an id, for which the member needs the broker's version.
    for version in [V0_9_0, V2_3] {
        simulate(move || {
            let old = start(modern().version(V0_9_0), 1);
            commit_after_address_passes_to(&old, version);
            assert_eq!(old.unsupported_requests(), [""; 0], "{version}");
        });
    }
}

#[test]
fn a_group_admin_works_after_an_upgrade_of_its_brokers() {
    for version in [V0_9_0, V2_3] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let config = ConsumerConfig::builder()
                .bootstrap_servers(cluster.bootstrap()[0].to_string())
                .group_id(GROUP);
            let admin = GroupAdmin::connect(&config.build().unwrap()).unwrap();
            let error = admin.describe(GROUP).unwrap_err();
            assert_matches!(error, Error::UnsupportedVersion { .. });

            cluster.stop(0).unwrap();
            cluster.restart_as(0, V4_4).unwrap();
            let target = ResetTarget::Offsets([(orders(0), 1)].into());
            let plan = admin.plan_reset(GROUP, &[], &target, false).unwrap();
            admin.reset(&plan).unwrap();
            let group = admin.describe(GROUP).unwrap();
            assert_eq!(group.partitions[&orders(0)].offset(), Some(1), "{version}");
            assert_eq!(cluster.unsupported_requests(), [""; 0], "{version}");
        });
    }
}

/// Stops the coordinator of a new cluster between the commits of 1 and 2. Returns the offset in that cluster.
fn commit_after_address_passes_to(other: &EmbeddedCluster, version: BrokerVersion) -> Option<i64> {
    let home = SimulatedCluster::start(modern().version(version).brokers(2));
    home.create_assigned_topic(TOPIC, &[vec![1]]).unwrap();
    home.create_assigned_topic(OFFSETS_TOPIC, &[vec![0, 1]])
        .unwrap();
    home.produce(TOPIC, 0, ["0", "1"]).unwrap();
    let (connector, mut stream) = join(in_kafka(&home));
    take(&mut stream, 1);
    stream.commit().unwrap();

    let route = home.route_to(0);
    let redirect = NetworkFault::Redirect(other.bootstrap()[0].port);
    home.stop(0).unwrap();
    network(|it| it.disturb(route, redirect, FOREVER));
    sleep(seconds(1));
    take(&mut stream, 1);
    other.take_requests();
    stream.commit().unwrap();
    assert_ne!(
        other.take_requests(),
        [],
        "the member has not tried the address"
    );
    connector.shutdown();
    stored(&home)
}

fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
        .auto_commit_enable(false)
}

fn stored(cluster: &EmbeddedCluster) -> Option<i64> {
    let (connector, _stream) = join(in_kafka(cluster));
    connector.stats().partitions[0].committed
}
