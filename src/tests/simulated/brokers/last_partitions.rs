//! Runs with an end whose first list lacks the last partitions, and so looks whole.

use std::sync::Arc;

use super::starting_clusters::{outcome, without_zookeeper};
use crate::protocol::MetadataResponse;
use crate::sync::unix_millis;
use crate::tests::kit::old_logs::{system_time, timed_message};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulator::{RequestTap, edit_responses};
use crate::{TopicFilter, TopicScan};

/// `stop.wait.ms`.
const WAIT: Duration = seconds(20);

#[test]
fn the_commits_of_a_group_fail_its_job_after_the_rest() {
    simulate(|| {
        let cluster = caught_up_with_new_messages();
        let short_list = only_first_partition();
        assert_eq!(run_job(job(&cluster)), (1, vec![orders(1)]));
        assert_eq!(run_job(job(&cluster).fail_on_data_loss(false)), (0, vec![]));
        drop(short_list);
        assert_eq!(run_job(job(&cluster)), (1, vec![]));
    });
}

#[test]
fn a_job_waits_for_a_partition_that_its_group_has_committed() {
    simulate(|| {
        let cluster = caught_up_with_new_messages();
        let short_list = only_first_partition();
        let config = job(&cluster);
        let worker = spawn(move || run_job(config));
        sleep(WAIT / 2);
        drop(short_list);
        assert_eq!(worker.join().unwrap(), (2, vec![]));
    });
}

#[test]
fn an_added_partition_or_a_smaller_topic_fails_no_job() {
    simulate(|| {
        let cluster = caught_up_with_new_messages();
        let (connector, stream) = join(job(&cluster));
        cluster.add_partitions(TOPIC, 3).unwrap();
        cluster.produce(TOPIC, 2, ["added"]).unwrap();
        assert_eq!(outcome(stream), (2, vec![]));
        connector.shutdown();

        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        cluster.produce(TOPIC, 0, ["new"]).unwrap();
        let (result, took) = timed(|| run_job(job(&cluster)));
        assert_eq!(result, (1, vec![]));
        assert!(took < WAIT, "{took:?}");
    });
}

#[test]
fn a_scan_fails_for_a_late_partition_with_its_messages() {
    const MINUTE: i64 = 60_000;
    // The age of the message in the second partition, and of the end of the window.
    for (label, age, until, omitted) in [
        ("a message", Some(0), None, vec![orders(1)]),
        ("no message", None, None, vec![]),
        ("a message of the window", Some(9), Some(5), vec![orders(1)]),
        ("a message after the window", Some(3), Some(5), vec![]),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().topic(TOPIC, 2, 1));
            let time = |age: i64| unix_millis() - age * MINUTE;
            for (partition, age) in [(0, Some(9)), (1, age)] {
                if let Some(age) = age {
                    let messages = [timed_message("m", time(age))];
                    cluster
                        .produce_messages(TOPIC, partition, messages)
                        .unwrap();
                }
            }
            let mut scan = TopicScan::new(TOPIC);
            if let Some(age) = until {
                scan = scan.until(system_time(time(age)));
            }
            assert_eq!(
                outcome(open_with_short_list(&scan, &cluster)),
                (1, omitted.clone())
            );
        });
    }
}

#[test]
fn a_job_without_a_group_fails_for_a_late_partition() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let short_list = only_first_partition();
        let connector = ConsumerConnector::connect_without_group(job(&cluster).build().unwrap());
        let stream = connector.unwrap().create_message_stream(TOPIC).unwrap();
        drop(short_list);
        assert_eq!(outcome(stream), (2, vec![orders(1)]));
    });
}

#[test]
fn a_late_partition_of_an_ended_topic_fails_the_last_stream() {
    simulate(|| {
        let cluster = start(modern().topic("bills", 1, 1), 2);
        cluster.produce("bills", 0, ["0"]).unwrap();
        let short_list = only_first_partition();
        let connector = ConsumerConnector::connect_without_group(job(&cluster).build().unwrap());
        let counts = [(TOPIC, 1), ("bills", 1)];
        let mut streams = connector.unwrap().create_message_streams(counts).unwrap();
        drop(short_list);
        let mut read = |topic| outcome(streams.remove(topic).unwrap().remove(0));
        assert_eq!(read(TOPIC), (2, vec![]));
        assert_eq!(read("bills"), (1, vec![orders(1)]));
    });
}

#[test]
fn a_scan_with_zookeeper_takes_no_second_list() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        let stream = TopicScan::new(TOPIC).open(config(&cluster)).unwrap();
        cluster.add_partitions(TOPIC, 2).unwrap();
        cluster.produce(TOPIC, 1, ["added"]).unwrap();
        assert_eq!(outcome(stream), (2, vec![]));
    });
}

#[test]
fn a_scan_that_accepts_losses_warns_of_a_late_partition() {
    let log = warnings_of(|| {
        simulate(|| {
            let cluster = start(modern(), 2);
            let scan = TopicScan::new(TOPIC).fail_on_data_loss(false);
            assert_eq!(outcome(open_with_short_list(&scan, &cluster)), (2, vec![]));
        });
    });
    assert!(log.contains("the run omits orders/1"), "{log}");
}

#[test]
fn a_further_topic_of_a_filter_counts_with_older_messages() {
    for (age, is_omitted) in [(0, false), (60_000, true)] {
        println!("age {age}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let scan = TopicScan::new(TopicFilter::whitelist("o.*").unwrap());
            let stream = scan.open(without_zookeeper(&cluster)).unwrap();
            sleep(seconds(1));
            cluster.create_topic("other", 1, 1).unwrap();
            let messages = [timed_message("m", unix_millis() - age)];
            cluster.produce_messages("other", 0, messages).unwrap();
            let omitted = is_omitted.then(|| TopicPartition::new("other", 0));
            assert_eq!(outcome(stream), (2, Vec::from_iter(omitted)));
        });
    }
}

#[test]
fn a_scan_fails_if_a_late_partition_stays_without_a_leader() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2));
        cluster
            .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
            .unwrap();
        cluster.stop(1).unwrap();
        let stream = open_with_short_list(&TopicScan::new(TOPIC), &cluster);
        let errors = Vec::from_iter(stream.map(|it| it.unwrap_err().to_string()));
        let is_expected =
            matches!(&errors[..], [it] if it.contains("no leader of orders/1 is known"));
        assert!(is_expected, "{errors:?}");
    });
}

/// Returns a cluster whose group has committed both partitions, each of which has one later message.
fn caught_up_with_new_messages() -> SimulatedCluster {
    let cluster = start(modern(), 2);
    assert_eq!(run_job(job(&cluster)), (4, vec![]));
    for partition in 0..2 {
        cluster.produce(TOPIC, partition, ["2"]).unwrap();
    }
    cluster
}

fn only_first_partition() -> Arc<dyn RequestTap> {
    edit_responses(|response: &mut MetadataResponse| {
        for topic in &mut response.topics {
            topic.partitions.retain(|it| it.partition == 0);
        }
    })
}

fn open_with_short_list(scan: &TopicScan, cluster: &EmbeddedCluster) -> MessageStream {
    let _short_list = only_first_partition();
    scan.open(without_zookeeper(cluster).stop_wait(WAIT))
        .unwrap()
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    without_zookeeper(cluster).stop_at_end(true).stop_wait(WAIT)
}

fn run_job(config: ConsumerConfigBuilder) -> (usize, Vec<TopicPartition>) {
    let (connector, stream) = join(config);
    let result = outcome(stream);
    connector.shutdown();
    result
}
