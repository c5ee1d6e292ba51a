//! Transactions on the embedded cluster, with and without faults.

use std::assert_matches;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::TransactionId;
use kafka_zk_consumer::protocol::{IsolationLevel, MessageFormat, MessageSetBuilder, RequiredAcks};

use super::*;
use crate::scenarios::transactions;

const PLACE: Place<'_> = ("orders", 0);
const OFFSETS: &str = "__consumer_offsets";

#[test]
fn responses_show_open_and_ended_transactions() {
    transactions::responses_show_open_and_ended_transactions(&kafka_4().start().unwrap());
}

#[test]
fn offsets_are_pending_until_the_transaction_ends() {
    transactions::offsets_are_pending_until_the_transaction_ends(&kafka_4().start().unwrap());
}

#[test]
fn consumer_reads_only_committed_messages_from_0_11_on() {
    for version in [BrokerVersion::V0_11_0, BrokerVersion::V2_3] {
        let cluster = start(quick_cluster().version(version));
        cluster.abort(open(&cluster));
        cluster.commit(open(&cluster));
        open(&cluster);
        let config = zookeeper_config(&cluster.connect_string(), GROUP);
        let config = config.isolation_level(IsolationLevel::ReadCommitted);
        assert_eq!(run_job_on(config, "orders").0, ["a", "b"]);
    }
}

#[test]
fn new_leader_knows_transactions_and_pending_offsets() {
    let cluster = kafka_4().brokers(2).start().unwrap();
    for topic in ["orders", OFFSETS] {
        cluster.create_assigned_topic(topic, &[vec![1, 0]]).unwrap();
    }
    cluster.abort(open(&cluster));
    let mut id = open(&cluster);
    cluster.send_offset(&mut id, GROUP, PLACE, 5);
    cluster.stop(1).unwrap();
    assert_eq!(view(&cluster, 0), "end 5, stable 3, aborted [0]: 0 2=abort");
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (-1, UNSTABLE));
    cluster.commit(id);
    assert_eq!(view(&cluster, 3), "end 6, stable 6, aborted []: 3 5=commit");
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (5, 0));
}

#[test]
fn transaction_is_open_until_the_replicas_have_its_marker() {
    let cluster = kafka_4().brokers(2).topic("orders", 1, 2).start().unwrap();
    let id = open(&cluster);
    cluster.set_replicating(1, false).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.commit_transaction(id));
        wait_until(LIMIT, "the marker", || {
            cluster.describe().partition("orders", 0).unwrap().log_end == 3
        });
        assert_eq!(view(&cluster, 0), "end 2, stable 0, aborted []:");
        cluster.set_replicating(1, true).unwrap();
    });
    assert_eq!(view(&cluster, 0), "end 3, stable 3, aborted []: 0 2=commit");
}

#[test]
fn end_without_a_leader_fails_and_can_be_retried() {
    let cluster = start(kafka_4());
    let id = open(&cluster);
    cluster.stop(0).unwrap();
    let error = cluster.abort_transaction(id).unwrap_err();
    assert_matches!(error, Error::Partition { .. });
    cluster.restart(0).unwrap();
    cluster.abort(id);
    cluster.abort(id);
    assert_eq!(view(&cluster, 0), "end 3, stable 3, aborted [0]: 0 2=abort");
}

#[test]
fn truncation_reopens_or_removes_a_transaction() {
    let cluster = start(kafka_4());
    let first = open(&cluster);
    cluster.abort(first);
    let second = open(&cluster);
    cluster.truncate("orders", 0, 2).unwrap();
    assert_eq!(view(&cluster, 0), "end 2, stable 0, aborted []:");
    cluster.commit(second);
    cluster.abort(first);
    assert_eq!(view(&cluster, 0), "end 3, stable 3, aborted [0]: 0 2=abort");
}

#[test]
fn transaction_stays_open_when_its_messages_are_deleted() {
    let cluster = start(kafka_4());
    let mut id = open(&cluster);
    cluster.set_log_start("orders", 0, 2).unwrap();
    cluster.send(&mut id, PLACE, 0);
    assert_eq!(view(&cluster, 2), "end 4, stable 2, aborted []:");
    cluster.abort(id);
    assert_eq!(view(&cluster, 2), "end 5, stable 5, aborted [0]: 2 4=abort");
}

#[test]
fn compaction_keeps_the_marker_of_remaining_messages() {
    let cluster = start(kafka_4());
    cluster.commit(open(&cluster));
    cluster.commit(open(&cluster));
    cluster.compact("orders", 0, 2..6).unwrap();
    assert_eq!(view(&cluster, 0), "end 6, stable 6, aborted []: 0 2=commit");
}

#[test]
fn recreated_topic_gets_no_marker() {
    let cluster = start(kafka_4());
    let id = open(&cluster);
    cluster.delete_topic("orders").unwrap();
    cluster.create_topic("orders", 1, 1).unwrap();
    cluster.commit(id);
    assert_eq!(view(&cluster, 0), "end 0, stable 0, aborted []:");
}

#[test]
fn transactions_survive_in_a_data_folder() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = start(kafka_4().data_dir(folder.path()));
    cluster.abort(open(&cluster));
    let mut id = open(&cluster);
    cluster.send_offset(&mut id, GROUP, PLACE, 5);
    drop(cluster);
    let cluster = kafka_4().data_dir(folder.path()).start().unwrap();
    assert_ne!(cluster.begin("next"), id);
    assert_eq!(view(&cluster, 0), "end 5, stable 3, aborted [0]: 0 2=abort");
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (-1, UNSTABLE));
    cluster.commit(id);
    assert_eq!(view(&cluster, 3), "end 6, stable 6, aborted []: 3 5=commit");
    assert_eq!(cluster.stable_offset(GROUP, PLACE), (5, 0));
}

/// Programs and data folders can have such batches, and no method could end their transaction.
#[test]
fn batch_of_another_producer_opens_no_transaction() {
    let cluster = start(kafka_4());
    let mut set = MessageSetBuilder::new()
        .in_format(MessageFormat::V2)
        .transaction_of(7);
    set.message(0, None, Some(b"a")).unwrap();
    let (tp, set) = (TopicPartition::new("orders", 0), set.build().unwrap());
    cluster.produce_set(&tp, &set, RequiredAcks::All).unwrap();
    assert_eq!(view(&cluster, 0), "end 1, stable 1, aborted []: 0");
}

#[test]
fn errors_name_the_cause() {
    let assert_error = |error: Option<Error>, text: &str| {
        let error = error.unwrap().to_string();
        assert!(error.contains(text), "{error}");
    };
    let old = BrokerVersion::V0_10_2.start(1);
    let text = "Kafka 0.10.2 has no transactions; use BrokerVersion::V0_11_0";
    assert_error(old.begin_transaction().err(), text);
    let old_format = start(
        quick_cluster()
            .version(BrokerVersion::V2_3)
            .message_format(MessageFormat::V1),
    );
    assert_error(
        old_format.begin_transaction().err(),
        "use MessageFormat::V2",
    );

    let cluster = start(kafka_4());
    let id = open(&cluster);
    let send_offset = |group, partition| {
        cluster
            .commit_offset_in_transaction(id, group, "orders", partition, 0)
            .err()
    };
    assert_error(send_offset(GROUP, 1), "does not exist");
    let long_name = "g".repeat(40_000);
    assert_error(send_offset(&long_name, 0), "more than 32767 bytes");
    cluster.commit(id);
    assert_error(send_offset(GROUP, 0), "committed already");
    assert_error(cluster.abort_transaction(id).err(), "committed already");
    let late = cluster.produce_in_transaction(id, "orders", 0, []);
    assert_error(late.err(), "committed already");
}

fn start(builder: ClusterBuilder) -> EmbeddedCluster {
    builder.topic("orders", 1, 1).start().unwrap()
}

/// Begins a transaction with two messages.
fn open(cluster: &EmbeddedCluster) -> TransactionId {
    let mut id = cluster.begin_transaction().unwrap();
    cluster.send(&mut id, PLACE, epoch_millis());
    id
}

fn view(cluster: &EmbeddedCluster, offset: i64) -> String {
    transactions::view(cluster, PLACE, offset, IsolationLevel::ReadCommitted)
}
