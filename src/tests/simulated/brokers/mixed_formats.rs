//! Logs in which record batches follow an older format, which has no leader epochs.

use crate::monitoring::Event;
use crate::tests::kit::two_brokers::*;
use crate::tests::kit::*;

use BrokerVersion::{V0_10_2, V2_3};

#[test]
fn a_clean_election_after_a_rollback_is_no_truncation() {
    simulate(|| {
        let cluster = cluster();
        write(&cluster, 0..2);
        use_format_of(&cluster, V0_10_2);
        write(&cluster, 2..4);
        use_format_of(&cluster, V2_3);
        write(&cluster, 4..6);
        assert_eq!(run_job(with_stored_epochs(&cluster)).0, values(0, 0..6));
        write(&cluster, 6..8);
        let (read, events) = run_job(with_stored_epochs(&cluster));
        assert_eq!(read, values(0, 6..8));
        assert!(!events.iter().any(is_truncation), "{events:?}");
    });
}

#[test]
fn an_unclean_election_after_an_upgrade_is_noticed() {
    simulate(|| {
        let cluster = cluster();
        use_format_of(&cluster, V0_10_2);
        write(&cluster, 0..2);
        use_format_of(&cluster, V2_3);
        write(&cluster, 2..4);
        write(&cluster, 4..6);
        assert_eq!(run_job(with_stored_epochs(&cluster)).0, values(0, 0..6));
        cluster.move_leader(TOPIC, 0, 0).unwrap();
        cluster.elect_uncleanly(TOPIC, 0, 1, 4).unwrap();
        write(&cluster, 100..105);
        let (read, events) = run_job(with_stored_epochs(&cluster));
        assert_eq!(read, values(0, 100..105));
        assert!(events.iter().any(is_truncation), "{events:?}");
    });
}

/// Starts three brokers, of which broker 2 has no partition.
fn cluster() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(modern().version(V2_3).brokers(3));
    for topic in [TOPIC, "__consumer_offsets"] {
        cluster.create_assigned_topic(topic, &[vec![0, 1]]).unwrap();
    }
    cluster
}

/// Only offsets in Kafka have a leader epoch.
fn with_stored_epochs(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    let config = config(cluster).set("offsets.storage", "kafka");
    config.dual_commit_enabled(false)
}

/// Changes the format of new messages, with clean elections. A broker starts with the format of the oldest one.
fn use_format_of(cluster: &EmbeddedCluster, version: BrokerVersion) {
    for (broker, version) in [(2, version), (0, V2_3), (1, V2_3), (2, V2_3)] {
        cluster.stop(broker).unwrap();
        cluster.restart_as(broker, version).unwrap();
        sleep(seconds(5));
    }
}

fn is_truncation(event: &Event) -> bool {
    matches!(event, Event::LogTruncated { .. })
}
