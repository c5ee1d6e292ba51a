//! Clusters whose first broker lists no topic, or only some partitions, after a power cut.

use std::assert_matches;

use crate::configuration::AutoOffsetReset;
use crate::embedded::AccessRight;
use crate::monitoring::IncompleteReason;
use crate::protocol::MetadataResponse;
use crate::tests::kit::old_logs::system_time;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::{StartPhase, edit_responses};
use crate::{Error, StreamError, TopicFilter, TopicScan};

use BrokerVersion::{V2_3, V4_4};

/// Longer than `rebalance.backoff.ms`, after which a missing topic counts as deleted.
pub(super) const PHASE: Duration = seconds(7);

/// The replicas of a topic of which broker 0 lists the partitions 0 and 3.
pub(super) const SKIPPING_LIST: &[&[i32]] = &[&[0], &[1], &[2], &[0], &[1], &[2]];

/// Broker 0 lists the partitions 0 and 1, but does not lead partition 1.
const SHORT_LIST: &[&[i32]] = &[&[0, 1], &[2, 0], &[1, 2]];

#[test]
fn a_running_job_waits_for_its_topic() {
    for has_filter in [false, true] {
        println!("with a filter: {has_filter}");
        simulate(move || {
            let cluster = cluster(V4_4, SKIPPING_LIST);
            let connector = connect(without_zookeeper(&cluster).stop_at_end(true));
            let mut stream = if has_filter {
                let filter = TopicFilter::whitelist("ord.*").unwrap();
                let streams = connector.create_message_streams_by_filter(&filter, 1);
                streams.unwrap().remove(0)
            } else {
                connector.create_message_stream(TOPIC).unwrap()
            };
            take(&mut stream, 1);
            restart(&cluster);
            assert_eq!(count(stream), 11);
        });
    }
}

#[test]
fn a_running_scan_waits_for_its_topic() {
    for replicas in [SKIPPING_LIST, SHORT_LIST] {
        println!("{replicas:?}");
        simulate(move || {
            let cluster = cluster(V4_4, replicas);
            let scan = TopicScan::new(TOPIC).open(without_zookeeper(&cluster));
            restart(&cluster);
            assert_eq!(count(scan.unwrap()), 2 * replicas.len());
        });
    }
}

#[test]
fn a_running_scan_without_topic_ids_fails() {
    simulate(|| {
        let cluster = cluster(V2_3, SKIPPING_LIST);
        let scan = TopicScan::new(TOPIC).open(without_zookeeper(&cluster));
        restart(&cluster);
        let error = scan.unwrap().find_map(Result::err).unwrap();
        let reason = error.incomplete_reason();
        assert_eq!(reason, Some(IncompleteReason::TopicDeleted), "{error}");
    });
}

#[test]
fn a_service_without_commits_continues_at_its_position() {
    simulate(|| {
        let cluster = cluster(V4_4, &[&[0]]);
        let config = without_zookeeper(&cluster)
            .auto_commit_enable(false)
            .auto_offset_reset(AutoOffsetReset::Largest);
        let (_connector, mut stream) = join(config);
        sleep(seconds(5));
        cluster.produce(TOPIC, 0, ["before"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["before"]);
        cluster.cut_power();
        cluster.produce(TOPIC, 0, ["during"]).unwrap();
        sleep(seconds(3));
        cluster.start_slowly(0, PHASE);
        sleep(seconds(20));
        cluster.produce(TOPIC, 0, ["after"]).unwrap();
        assert_eq!(take(&mut stream, 2), ["during", "after"]);
    });
}

#[test]
fn a_leader_that_joins_again_keeps_all_partitions() {
    simulate(|| {
        let cluster = cluster(V4_4, SHORT_LIST);
        let (connector, _stream) = join(without_zookeeper(&cluster));
        cluster.cut_power();
        // The lease ends, so the member joins as soon as it has a coordinator.
        sleep(seconds(60));
        cluster.start_alone(0, StartPhase::OwnPartitions);
        sleep(seconds(30));
        cluster.finish_start();
        sleep(seconds(15));
        assert_eq!(connector.owned_partitions().len(), 3);
    });
}

#[test]
fn a_leader_finds_omitted_partitions_within_seconds() {
    simulate(|| {
        let cluster = starting(SKIPPING_LIST, StartPhase::OwnPartitions);
        let (connector, mut stream) = join(without_zookeeper(&cluster));
        take(&mut stream, 4);
        stream.commit().unwrap();
        sleep(PHASE);
        assert_eq!(connector.owned_partitions(), [orders(0), orders(3)]);
        cluster.finish_start();
        let (_, took) = timed(|| take(&mut stream, 8));
        assert!(took < seconds(10), "{took:?}");
    });
}

#[test]
fn a_scan_that_begins_during_the_start_reads_all_or_fails() {
    for (replicas, right) in [
        (SKIPPING_LIST, (12, vec![])),
        (SHORT_LIST, (4, vec![orders(2)])),
    ] {
        println!("{replicas:?}");
        simulate(move || {
            let cluster = starting(replicas, StartPhase::OwnPartitions);
            let config = without_zookeeper(&cluster);
            let scan = TopicScan::new(TOPIC).since(system_time(0));
            let reader = spawn(move || outcome(scan.open(config).unwrap()));
            sleep(PHASE);
            cluster.finish_start();
            assert_eq!(reader.join().unwrap(), right);
        });
    }
}

#[test]
fn a_scan_fails_if_its_topic_is_replaced_during_its_wait() {
    simulate(|| {
        let cluster = cluster(V4_4, &[&[0], &[1]]);
        cluster.stop(1).unwrap();
        let config = without_zookeeper(&cluster);
        let scan = TopicScan::new(TOPIC).since(system_time(0));
        let reader = spawn(move || scan.open(config).unwrap().find_map(Result::err));
        sleep(PHASE);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 3, 1).unwrap();
        cluster.restart(1).unwrap();
        let error = reader.join().unwrap().expect("the scan has succeeded");
        let reason = error.incomplete_reason();
        assert_eq!(reason, Some(IncompleteReason::TopicDeleted), "{error}");
    });
}

#[test]
fn only_a_cluster_without_topics_may_be_starting() {
    for (is_starting, has_filter) in [(true, false), (true, true), (false, false), (false, true)] {
        let log = warnings_of(|| {
            simulate(move || {
                let cluster = starting(SKIPPING_LIST, StartPhase::NoTopics);
                if !is_starting {
                    cluster.finish_start();
                }
                let scan = if has_filter {
                    TopicScan::new(TopicFilter::whitelist("ordres.*").unwrap())
                } else {
                    TopicScan::new("ordres")
                };
                let (error, took) = timed(|| scan.open(without_zookeeper(&cluster)).unwrap_err());
                assert_matches!(error, Error::UnknownTopic { .. });
                assert!(took < seconds(1), "{took:?}");
            });
        });
        assert_eq!(log.contains("starting"), is_starting, "{log}");
    }
}

#[test]
fn only_a_cluster_without_topics_delays_a_deletion() {
    type Fault = fn(&SimulatedCluster);
    let at_once = seconds(0)..seconds(8);
    let after_doubt = seconds(60)..seconds(68);
    let cut_power: Fault = SimulatedCluster::cut_power;
    let lose_topics: Fault = |cluster| {
        cluster.cut_power();
        cluster.set_denied(AccessRight::DescribeTopic, "__consumer_offsets", true);
    };
    let rows: [(&str, Fault, &'static [i32], _); 6] = [
        ("healthy", |_| {}, &[], &at_once),
        ("a dead broker", |it| it.stop(1).unwrap(), &[], &at_once),
        ("a finished start", restart, &[], &at_once),
        ("all brokers return", cut_power, &[0, 1, 2], &at_once),
        ("one broker returns", lose_two_brokers, &[0], &at_once),
        ("no topic is left", lose_topics, &[0, 1, 2], &after_doubt),
    ];
    for (label, before, returning, right) in rows {
        let right = right.clone();
        println!("{label}");
        simulate(move || {
            let cluster = cluster(V4_4, &[&[0]]);
            // The job cannot fetch, so it keeps checking its topic.
            let connector = connect(
                without_zookeeper(&cluster)
                    .stop_at_end(true)
                    .stop_wait(seconds(300))
                    .consumer_timeout(None),
            );
            cluster.set_emptied_fetches(0, &[Some(millis(100))]);
            let mut stream = connector.create_message_stream(TOPIC).unwrap();
            before(&cluster);
            sleep(seconds(5));
            cluster.delete_topic(TOPIC).unwrap();
            returning.iter().for_each(|it| cluster.heal(*it).unwrap());
            let (error, took) = timed(|| stream.next().unwrap().unwrap_err());
            let reason = error.incomplete_reason();
            assert_eq!(reason, Some(IncompleteReason::TopicDeleted), "{error}");
            assert!(right.contains(&took), "{took:?}");
        });
    }
}

#[test]
fn a_topic_that_is_replaced_after_an_outage_is_read_whole() {
    // The member sees no other topic, so the deletion looks like a start. The new log is longer than its position.
    for has_ids in [true, false] {
        println!("with topic ids: {has_ids}");
        simulate(move || {
            let cluster = cluster(V4_4, &[&[0]]);
            cluster.set_denied(AccessRight::DescribeTopic, "__consumer_offsets", true);
            let _tap = edit_responses(move |response: &mut MetadataResponse| {
                if !has_ids {
                    response.topic_ids.clear();
                }
            });
            let (_connector, mut stream) = join(without_zookeeper(&cluster));
            // We commit nothing, because the embedded brokers keep the offsets of a deleted topic, unlike real ones.
            take(&mut stream, 2);
            lose_two_brokers(&cluster);
            sleep(seconds(5));
            cluster.delete_topic(TOPIC).unwrap();
            cluster.heal(0).unwrap();
            sleep(seconds(20));
            cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
            cluster.produce(TOPIC, 0, ["a", "b", "c", "d"]).unwrap();
            assert_eq!(take(&mut stream, 2), ["a", "b"]);
        });
    }
}

#[test]
fn a_deletion_in_an_outage_does_not_stall_other_topics() {
    simulate(|| {
        let cluster = cluster(V4_4, &[&[0]]);
        cluster.create_assigned_topic("other", &[vec![2]]).unwrap();
        let connector = connect(without_zookeeper(&cluster));
        let mut stream = connector.create_message_stream([TOPIC, "other"]).unwrap();
        take(&mut stream, 2);
        stream.commit().unwrap();
        lose_two_brokers(&cluster);
        // The lease ends, so the member must list both topics to join again.
        sleep(seconds(50));
        cluster.delete_topic("other").unwrap();
        cluster.heal(0).unwrap();
        cluster.produce(TOPIC, 0, ["after"]).unwrap();
        let (values, took) = timed(|| take(&mut stream, 1));
        assert_eq!(values, ["after"]);
        assert!(took < seconds(10), "{took:?}");
    });
}

#[test]
fn the_first_lookup_after_an_outage_reports_a_deletion() {
    simulate(|| {
        let cluster = cluster(V4_4, &[&[0]]);
        let connector = connect(without_zookeeper(&cluster));
        connector.describe_topics(TOPIC).unwrap();
        cluster.cut_power();
        connector.describe_topics(TOPIC).unwrap_err();
        cluster.delete_topic(TOPIC).unwrap();
        cluster.finish_start();
        let error = connector.describe_topics(TOPIC).unwrap_err();
        assert_matches!(error, Error::UnknownTopic { .. });
    });
}

#[test]
fn a_scan_keeps_its_list_after_a_wait() {
    for version in [V2_3, V4_4] {
        println!("{version:?}");
        simulate(move || {
            let cluster = cluster(version, &[&[1]]);
            cluster.stop(1).unwrap();
            let config = cluster.consumer_config(GROUP);
            let filter = TopicFilter::whitelist("o.*").unwrap();
            let scan = TopicScan::new(filter).since(system_time(0));
            let reader = spawn(move || count(scan.open(config).unwrap()));
            sleep(PHASE);
            // The scan does not read this topic, and its second list finds no message there.
            cluster.create_assigned_topic("other", &[vec![2]]).unwrap();
            cluster.stop(2).unwrap();
            cluster.restart(1).unwrap();
            sleep(PHASE);
            cluster.restart(2).unwrap();
            assert_eq!(reader.join().unwrap(), 2);
        });
    }
}

/// Starts three brokers, with two messages in each partition. Broker 0 coordinates the group.
fn cluster(version: BrokerVersion, replicas: &[&[i32]]) -> SimulatedCluster {
    let builder = modern().version(version).brokers(3);
    let cluster = SimulatedCluster::start(builder.topic("__consumer_offsets", 1, 1));
    let replicas = Vec::from_iter(replicas.iter().map(|it| it.to_vec()));
    cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
    for partition in (0..).take(replicas.len()) {
        cluster.produce(TOPIC, partition, ["0", "1"]).unwrap();
    }
    cluster
}

/// Returns a cluster of which only broker 0 runs.
pub(super) fn starting(replicas: &[&[i32]], phase: StartPhase) -> SimulatedCluster {
    let cluster = cluster(V4_4, replicas);
    cluster.cut_power();
    cluster.start_alone(0, phase);
    cluster
}

pub(super) fn without_zookeeper(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    let servers = cluster.bootstrap()[0].to_string();
    ConsumerConfigBuilder::default()
        .group_id(GROUP)
        .set("bootstrap.servers", servers)
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .consumer_timeout(Some(seconds(60)))
}

fn restart(cluster: &SimulatedCluster) {
    cluster.cut_power();
    sleep(seconds(3));
    cluster.start_slowly(0, PHASE);
}

/// Cuts the power, after which only broker 0 can return.
fn lose_two_brokers(cluster: &SimulatedCluster) {
    cluster.cut_power();
    (1..3).for_each(|it| cluster.stop(it).unwrap());
}

/// Counts the messages of a job that must succeed.
pub(super) fn count(stream: MessageStream) -> usize {
    stream.map(Result::unwrap).count()
}

/// Returns the number of the messages of a job, and the partitions that the brokers have omitted or listed too late.
pub(super) fn outcome(stream: MessageStream) -> (usize, Vec<TopicPartition>) {
    let (mut messages, mut omitted) = (0, Vec::new());
    for item in stream {
        match item {
            Ok(_) => messages += 1,
            Err(StreamError::Incomplete {
                topic_partition,
                reason,
                ..
            }) if reason.contains("fail_on_data_loss(false)") && reason.contains("the brokers") => {
                omitted.push(topic_partition);
            }
            Err(error) => panic!("{error}"),
        }
    }
    (messages, omitted)
}
