//! Nodes held by other sessions, and nodes deleted by other processes.

use std::assert_matches;
use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::{ConnectorState, Event};
use kafka_zk_consumer::{ConsumerConnector, Error, TopicPartition};

use super::resuming::cluster;
use crate::kit::*;
use crate::support::*;

const PARTITIONS: i32 = 4;
const PACE: Duration = Duration::from_millis(10);

pub(crate) fn rejects_an_id_in_use_after_a_bounded_wait(version: impl Version) {
    let cluster = cluster(version, PARTITIONS);
    let other = cluster.shell();
    other.put(&format!("/consumers/{GROUP}/ids"), "").unwrap();
    other.create_ephemeral(&id_path("a"), "{}").unwrap();
    let session = Duration::from_secs(2);
    let config = member_config(&cluster.connect_string(), "a", session)
        .build()
        .unwrap();
    let connector = ConsumerConnector::connect(config).unwrap();
    let begun = Instant::now();
    let refused = connector.create_message_streams([(TOPIC, 1)]).unwrap_err();
    assert_matches!(&refused, Error::MemberIdTaken { path, session }
            if *path == id_path("a") && *session == other.session_id());
    let took = begun.elapsed();
    let least = session + Duration::from_secs(3);
    assert!(took >= least && took < 5 * least, "{took:?}");
    assert_eq!(
        other.get(&id_path("a")).unwrap(),
        "{}",
        "the node of the other session is unchanged"
    );

    other.delete(&id_path("a")).unwrap();
    let _streams = connector.create_message_streams([(TOPIC, 1)]).unwrap();
    wait_for_owners(&other, &["a"; 4]);
}

pub(crate) fn retries_until_another_owner_releases_a_partition(version: impl Version) {
    // Kafka 0.8.2.2: a rebalance gave up silently after its last attempt.
    let cluster = cluster(version, PARTITIONS);
    let zookeeper = cluster.connect_string();
    let shell = cluster.shell();
    let journal = Journal::default();
    let config = member_config(&zookeeper, "a", Duration::from_secs(4))
        .rebalance_max_retries(3)
        .rebalance_backoff(Duration::from_millis(300));
    let member = Member::join(config, &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let offsets = watch_offsets(&zookeeper, GROUP, TOPIC, PARTITIONS);
    journal.wait_for_flow(PARTITIONS);

    let since = Instant::now();
    let other = take_partition(&zookeeper, 1);
    let reason = wait_for(LIMIT, "a reported failure", || {
        let is_failure = |event: &Event| matches!(event, Event::RebalanceFailed { .. });
        member.event(since, is_failure)?;
        member
            .events()
            .into_iter()
            .find_map(|(_, event)| match event {
                Event::RebalanceFailed {
                    attempts: 3,
                    reason,
                } => Some(reason),
                _ => None,
            })
    });
    assert!(reason.contains(&owner_path(1)), "{reason}");
    let is_lost = |event: &Event| {
        *event
            == Event::NodesLost {
                path: owner_path(1),
            }
    };
    assert!(member.event(since, is_lost).is_some());
    wait_until(LIMIT, "more attempts", || {
        matches!(
            member.connector.state(),
            ConnectorState::Rebalancing { failed_attempts, last_failure: Some(reason) }
                if failed_attempts > 5 && reason.contains(&owner_path(1))
        )
    });
    let is_failure = |event: &Event| {
        matches!(
            event,
            Event::RebalanceAttemptFailed { .. } | Event::RebalanceFailed { .. }
        )
    };
    let events = member.events().into_iter();
    let failures = events.filter(|(_, event)| is_failure(event)).count();
    assert_eq!(failures, 2, "repeated reports");
    assert_eq!(
        shell.get(&owner_path(1)).unwrap(),
        "other-0",
        "the node of the other session is unchanged"
    );

    let released = Instant::now();
    drop(other);
    wait_for_owners(&shell, &["a"; 4]);
    println!("claimed {:?} after the release", released.elapsed());
    journal.wait_for_flow(PARTITIONS);
    let written = producer.stop();
    journal.wait_for_all(&written);
    member.leave();
    offsets.finish();
    journal.assert_without_gap(&written);
}

/// Takes a partition from its owner.
fn take_partition(zookeeper: &str, partition: i32) -> ZooKeeperShell {
    let other = ZooKeeperShell::connect(zookeeper);
    let path = owner_path(partition);
    wait_until(LIMIT, "another session to own a partition", || {
        let _ = other.delete(&path);
        other.create_ephemeral(&path, "other-0").is_ok()
    });
    other
}

pub(crate) fn failed_start_reports_its_cause_and_cleans_up(version: impl Version) {
    let cluster = cluster(version, PARTITIONS);
    let zookeeper = cluster.connect_string();
    let other = cluster.shell();
    other
        .put(&format!("/consumers/{GROUP}/owners/{TOPIC}"), "")
        .unwrap();
    other.create_ephemeral(&owner_path(2), "other-0").unwrap();
    let config = member_config(&zookeeper, "a", Duration::from_secs(4))
        .rebalance_max_retries(3)
        .rebalance_backoff(Duration::from_millis(300))
        .build()
        .unwrap();
    let connector = ConsumerConnector::connect(config).unwrap();
    let refused = connector.create_message_streams([(TOPIC, 1)]).unwrap_err();
    assert_matches!(&refused, Error::RebalanceFailed { attempts, .. } if *attempts >= 3);
    assert!(
        refused.chain().contains(&owner_path(2)),
        "{}",
        refused.chain()
    );
    let owners = format!("/consumers/{GROUP}/owners/{TOPIC}");
    assert_eq!(other.children(&owners).unwrap(), ["2"]);
    assert_eq!(other.get(&owner_path(2)).unwrap(), "other-0");
    let ids = other.children(&format!("/consumers/{GROUP}/ids"));
    assert_eq!(ids.unwrap(), [""; 0]);
    assert_eq!(connector.state(), ConnectorState::Created);
    assert_eq!(connector.owned_partitions(), Vec::<TopicPartition>::new());

    other.delete(&owner_path(2)).unwrap();
    let mut streams = connector.create_message_streams([(TOPIC, 1)]).unwrap();
    let journal = Journal::default();
    let member = Member::of(connector, "a", streams.remove(TOPIC).unwrap(), &journal);
    wait_for_owners(&other, &["a"; 4]);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    journal.wait_for_flow(PARTITIONS);
    let written = producer.stop();
    journal.wait_for_all(&written);
    member.leave();
    journal.assert_without_gap(&written);
    journal.assert_without_repeats();
}

pub(crate) fn restores_deleted_nodes(version: impl Version) {
    let cluster = cluster(version, PARTITIONS);
    let zookeeper = cluster.connect_string();
    let shell = cluster.shell();
    let journal = Journal::default();
    let config = member_config(&zookeeper, "a", Duration::from_secs(3));
    let member = Member::join(config, &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let offsets = watch_offsets(&zookeeper, GROUP, TOPIC, PARTITIONS);
    journal.wait_for_flow(PARTITIONS);
    let session = shell.stat(&id_path("a")).unwrap().ephemeral_owner;
    let state = member.connector.state();

    // Deleting the registration must not cause a rebalance.
    for _ in 0..3 {
        shell.delete(&id_path("a")).unwrap();
        wait_until(LIMIT, "the restored registration", || {
            shell
                .stat(&id_path("a"))
                .is_ok_and(|stat| stat.ephemeral_owner == session)
        });
        wait_until(LIMIT, "a member that consumes", || {
            member.connector.state() == state
        });
    }
    let partitions = shell.get(&id_path("a")).unwrap();
    assert!(partitions.contains(TOPIC), "{partitions}");

    // Another member may have claimed the partition, so a lost owner node causes a rebalance.
    let since = Instant::now();
    shell.delete(&owner_path(3)).unwrap();
    let is_lost = |event: &Event| {
        *event
            == Event::NodesLost {
                path: owner_path(3),
            }
    };
    member.wait_for_event(since, "a report of the lost node", is_lost);
    wait_for_owners(&shell, &["a"; 4]);
    assert_eq!(shell.stat(&owner_path(3)).unwrap().ephemeral_owner, session);

    // Deletes all nodes at once, like `--delete-consumer-offsets` of Kafka's tools.
    let since = Instant::now();
    for partition in 0..PARTITIONS {
        // A member that notices one loss deletes its other nodes itself.
        if let Err(error) = shell.delete(&owner_path(partition)) {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
    // Last, because it starts a rebalance at once.
    shell.delete(&id_path("a")).unwrap();
    let is_done = |event: &Event| matches!(event, Event::RebalanceFinished { .. });
    member.wait_for_event(since, "a rebalance", is_done);
    wait_for_owners(&shell, &["a"; 4]);
    wait_until(LIMIT, "the registration", || shell.exists(&id_path("a")));
    journal.wait_for_flow(PARTITIONS);
    let written = producer.stop();
    journal.wait_for_all(&written);
    member.leave();
    offsets.finish();
    journal.assert_without_gap(&written);
}
