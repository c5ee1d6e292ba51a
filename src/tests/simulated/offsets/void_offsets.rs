//! Stored offsets that would skip messages, after a move back.

use crate::config::OffsetsStorage;
use crate::tests::kit::*;

#[test]
fn manual_commits_lower_the_offset_after_a_truncation() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, _stream) = at_offset_10(cluster, config.auto_commit_enable(false));
        truncate(cluster, 6);
        assert_eq!(next_start(&connector, 0), Some(6));
    });
}

#[test]
fn manual_commits_lower_the_offset_after_a_reset() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let (connector, _stream) = at_offset_10(&cluster, manual(&cluster));
        truncate(&cluster, 6);
        assert_eq!(next_start(&connector, 0), Some(0));
    });
}

#[test]
fn a_lowered_offset_covers_no_uncommitted_message() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = at_offset_10(cluster, config.auto_commit_enable(false));
        produce_numbers(cluster, TOPIC, 1, 10..20);
        take(&mut stream, 10);
        consume(&mut stream);
        truncate(cluster, 15);
        assert_eq!(next_start(&connector, 0), Some(10));
    });
}

#[test]
fn a_refused_lowering_is_retried_without_the_new_messages() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = at_offset_10(&cluster, manual(&cluster));
        let refusal = refuse_commits();
        truncate(&cluster, 6);
        produce_numbers(&cluster, TOPIC, 1, 100..102);
        take(&mut stream, 2);
        consume(&mut stream);
        sleep(seconds(120));
        drop(refusal);
        sleep(seconds(3));
        assert_eq!(next_start(&connector, 0), Some(6));
    });
}

#[test]
fn a_failing_hook_does_not_keep_a_void_offset_stored() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, _stream) = at_offset_10(cluster, config);
        connector.set_commit_hook(|_| Err("the disk is full".into()));
        truncate(cluster, 6);
        assert_eq!(next_start(&connector, 0), Some(6));
    });
}

#[test]
fn a_shutdown_lowers_an_offset_that_is_still_void() {
    for commits_automatically in [false, true] {
        println!("automatic commits: {commits_automatically}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let config = config(&cluster).auto_commit_enable(commits_automatically);
            // The background commit fails once, and then pauses for 30 s, so only the shutdown can lower the offset.
            let config = config.offsets_channel_backoff(seconds(30));
            let config = config.set("offsets.commit.max.retries", "0");
            let (connector, mut stream) = at_offset_10(&cluster, config);
            let refusal = refuse_commits();
            truncate(&cluster, 6);
            // The hook refuses a last commit that covers these messages.
            connector.set_commit_hook(|_| Err("the disk is full".into()));
            produce_numbers(&cluster, TOPIC, 1, 100..102);
            take(&mut stream, 2);
            consume(&mut stream);
            assert_eq!(next_start(&connector, 0), Some(10));
            drop(refusal);
            connector.shutdown();
            assert_eq!(next_start(&connect(manual(&cluster)), 0), Some(6));
        });
    }
}

#[test]
fn a_void_offset_does_not_apply_after_a_rebalance() {
    // Kafka 0.8.2 has no leader epochs, so nothing else shows that the log has grown back.
    for commits_automatically in [false, true] {
        println!("automatic commits: {commits_automatically}");
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
            let config = in_kafka(&cluster).auto_commit_enable(commits_automatically);
            let (connector, mut stream) = at_offset_10(&cluster, config);
            let refusal = refuse_commits();
            truncate(&cluster, 0);
            produce_numbers(&cluster, TOPIC, 1, 100..112);
            cluster.add_partitions(TOPIC, 2).unwrap();
            sleep(seconds(60));
            drop(refusal);
            sleep(seconds(3));
            assert_eq!(next_start(&connector, 0), Some(0));
            assert_eq!(take(&mut stream, 12), values(0, 100..112));
        });
    }
}

#[test]
fn manual_commits_lower_the_offset_of_a_recreated_topic() {
    // Kafka 0.8.2 keeps the offsets of a deleted topic.
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let config = in_kafka(&cluster).auto_commit_enable(false);
        let (connector, _stream) = at_offset_10(&cluster, config);
        let refusal = refuse_commits();
        recreate(&cluster);
        drop(refusal);
        sleep(seconds(3));
        assert_eq!(next_start(&connector, 0), Some(0));
    });
}

#[test]
fn an_explicit_offset_of_a_truncated_log_is_lowered() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, mut stream) = at_offset_10(cluster, config.auto_commit_enable(false));
        truncate(cluster, 6);
        assert_eq!(commit_at(&connector, 10), 6);

        // A late commit must not undo one in the new log either.
        produce_numbers(cluster, TOPIC, 1, 100..102);
        take(&mut stream, 2);
        assert_eq!([8, 10].map(|it| commit_at(&connector, it)), [8, 8]);
        assert_eq!(next_start(&connector, 0), Some(8));
    });
}

#[test]
fn an_explicit_offset_of_a_deleted_topic_is_lowered() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, _stream) = at_offset_10(cluster, config.auto_commit_enable(false));
        recreate(cluster);
        assert_eq!(commit_at(&connector, 10), 0);
    });
}

#[test]
fn an_explicit_offset_is_also_lowered_after_a_rebalance() {
    in_each_kind_of_group(|cluster, config| {
        let config = config.auto_commit_enable(false);
        let (connector, _stream) = at_offset_10(cluster, config);
        truncate(cluster, 6);
        during_outage(cluster, || {});
        assert_eq!(commit_at(&connector, 10), 6);
    });
}

#[test]
fn a_seek_back_is_committed_only_with_automatic_commits() {
    in_each_kind_of_group(|cluster, config| {
        let (connector, _stream) = at_offset_10(cluster, config.clone());
        connector.seek(&orders(0), 3).unwrap();
        sleep(seconds(1));
        assert_eq!(next_start(&connector, 0), Some(3));
        connector.shutdown();

        let (connector, _stream) = join(config.auto_commit_enable(false));
        connector.seek(&orders(0), 1).unwrap();
        sleep(seconds(1));
        assert_eq!(next_start(&connector, 0), Some(3));
    });
}

#[test]
fn the_commit_of_a_seek_back_is_retried() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, _stream) = at_offset_10(&cluster, config(&cluster));
        let refusal = refuse_commits();
        connector.seek(&orders(0), 3).unwrap();
        sleep(seconds(20));
        drop(refusal);
        sleep(seconds(3));
        assert_eq!(next_start(&connector, 0), Some(3));
    });
}

#[test]
fn a_seek_to_an_uncommitted_message_sends_no_commit() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = at_offset_10(&cluster, config(&cluster));
        produce_numbers(&cluster, TOPIC, 1, 10..13);
        take(&mut stream, 3);
        cluster.take_requests();
        connector.seek(&orders(0), 11).unwrap();
        sleep(seconds(1));
        assert_eq!(requests(&cluster, Api::OffsetCommit), 0);
    });
}

fn manual(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster).auto_commit_enable(false)
}

fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
}

/// Returns a member that has read and committed ten messages.
fn at_offset_10(
    cluster: &EmbeddedCluster,
    config: ConsumerConfigBuilder,
) -> (ConsumerConnector, MessageStream) {
    produce_numbers(cluster, TOPIC, 1, 2..10);
    let (connector, mut stream) = join(config);
    take(&mut stream, 10);
    assert_eq!(stream.commit().unwrap(), [(orders(0), 10)]);
    (connector, stream)
}

/// Cuts the log in an election, and waits until the member has noticed it.
fn truncate(cluster: &EmbeddedCluster, end: i64) {
    cluster.truncate(TOPIC, 0, end).unwrap();
    cluster.cut_connections(0).unwrap();
    sleep(seconds(5));
}

/// Replaces the topic, and waits until the member has noticed it.
fn recreate(cluster: &EmbeddedCluster) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    produce_numbers(cluster, TOPIC, 1, 100..112);
    sleep(seconds(60));
}

/// Commits an explicit offset, and returns the stored one.
fn commit_at(connector: &ConsumerConnector, offset: i64) -> i64 {
    connector.commit_offsets_for([(orders(0), offset)]).unwrap()[0].1
}
