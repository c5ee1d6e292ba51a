//! The counter of possible skips.

use crate::TopicFilter;
use crate::configuration::{AutoOffsetReset, OffsetsStorage};
use crate::monitoring::prometheus_text;
use crate::protocol::OffsetTime;
use crate::tests::kit::*;

#[test]
fn a_topic_created_between_two_runs_counts_once() {
    in_each_kind_of_group(|cluster, config| {
        let run = || skips_of(largest(&config), |_| {});
        assert_eq!(run(), 0, "a new group");
        assert_eq!(run(), 0, "a restart");
        create(cluster, "orders-monday");
        assert_eq!(run(), 1, "a skipped topic");
        assert_eq!(run(), 0, "the next restart");
    });
}

#[test]
fn a_member_that_joins_between_two_first_starts_counts() {
    // The second member finds an offset for only one partition, as in an old group that has lost the other one.
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        let config = largest(&config(&cluster));
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        let (first, _first_stream) = join(named(config.clone(), "a"));
        sleep(seconds(2));
        let (second, _second_stream) = join(named(config, "b"));
        cluster.heal(1).unwrap();
        sleep(seconds(5));
        assert_eq!([first, second].map(|it| it.stats().possible_skips), [0, 1]);
    });
}

#[test]
fn offsets_in_the_other_storage_count_only_with_largest() {
    for (reset, expected) in [
        (AutoOffsetReset::Largest, 1),
        (AutoOffsetReset::Smallest, 0),
    ] {
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V2_3), 1);
            let config = config(&cluster).dual_commit_enabled(false);
            let earlier = connect(config.clone().offsets_storage(OffsetsStorage::Kafka));
            earlier.commit_offsets_for([(orders(0), 1)]).unwrap();
            let config = config.offsets_storage(OffsetsStorage::ZooKeeper);
            let skips = skips_of(config.auto_offset_reset(reset), |_| {});
            assert_eq!(skips, expected, "{reset}");
        });
    }
}

#[test]
fn daily_topics_count_nothing() {
    in_each_kind_of_group(|cluster, config| {
        let config = largest(&config).set("metadata.max.age.ms", "2000");
        let skips = skips_of(config.clone(), |connector| {
            for topic in ["orders-monday", "orders-tuesday", "orders-monday"] {
                create(cluster, topic);
                sleep(seconds(10));
                assert!(
                    connector
                        .owned_partitions()
                        .contains(&TopicPartition::new(topic, 0))
                );
                cluster.delete_topic(topic).unwrap();
                sleep(seconds(10));
            }
        });
        assert_eq!((skips, skips_of(config, |_| {})), (0, 0));
    });
}

#[test]
fn a_lookup_of_a_time_before_the_log_counts_nothing() {
    in_each_kind_of_group(|cluster, config| {
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        let skips = skips_of(largest(&config), |connector| {
            let times = [(orders(0), OffsetTime::Timestamp(1000))];
            let found = connector.offsets_for_times(times).unwrap();
            connector.seek(&orders(0), found[0].1).unwrap();
            let is_early = |it: &Event| matches!(it, Event::TimeBeforeLog { .. });
            assert!(events(connector).iter().any(is_early));
        });
        assert_eq!(skips, 0);
    });
}

#[test]
fn a_quiet_partition_with_manual_commits_counts_nothing() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = largest(&config(&cluster)).auto_commit_enable(false);
        let earlier = connect(config.clone());
        earlier.commit_offsets_for([(orders(0), 2)]).unwrap();
        assert_eq!(skips_of(config, |_| {}), 0);
    });
}

#[test]
fn the_first_job_of_a_group_counts_nothing() {
    in_each_kind_of_group(|_, config| {
        assert_eq!(skips_of(largest(&config).stop_at_end(true), |_| {}), 0);
    });
}

/// Runs a member with a filter, and returns its possible skips. It must count no loss.
fn skips_of(config: ConsumerConfigBuilder, while_running: impl FnOnce(&ConsumerConnector)) -> u64 {
    let connector = connect(config);
    let filter = TopicFilter::whitelist("orders.*").unwrap();
    let _stream = connector.create_message_stream(filter).unwrap();
    sleep(seconds(3));
    while_running(&connector);
    connector.shutdown();
    let stats = connector.stats();
    assert_eq!(stats.losses, 0);
    let line = format!("kzc_possible_skips_total{{}} {}\n", stats.possible_skips);
    assert!(prometheus_text(&[(&[], &stats)]).contains(&line));
    stats.possible_skips
}

fn largest(config: &ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.clone().auto_offset_reset(AutoOffsetReset::Largest)
}

fn create(cluster: &SimulatedCluster, topic: &str) {
    cluster.create_topic(topic, 1, 1).unwrap();
    cluster.produce(topic, 0, ["0"]).unwrap();
}
