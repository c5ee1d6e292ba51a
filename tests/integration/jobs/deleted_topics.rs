//! The ends of a job belong to the topics that existed at its start.

use kafka_zk_consumer::TopicFilter;
use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::embedded::{Api, ResponseFault};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::monitoring::IncompleteReason::TopicDeleted;
use kafka_zk_consumer::protocol::ErrorCode;

use super::*;

#[test]
fn a_deletion_is_reported_until_a_run_commits() {
    let cluster = cluster_with_orders(1, 3);
    cluster.create_topic("old", 1, 1).unwrap();
    cluster.produce("old", 0, ["a"]).unwrap();
    let reports = |commits: bool| {
        let config = steady_config(&cluster, "g").stop_at_end(true);
        let connector = connect(config.fail_on_data_loss(true).auto_commit_enable(false));
        let filter = TopicFilter::whitelist("orders|old").unwrap();
        let mut streams = connector
            .create_message_streams_by_filter(&filter, 1)
            .unwrap();
        streams[0].by_ref().for_each(|it| drop(it.unwrap()));
        if commits {
            connector.commit_offsets().unwrap();
        }
        connector.shutdown();
        let events = events_so_far(&connector);
        events
            .filter(|it| matches!(it, Event::TopicDeleted { .. }))
            .count()
    };
    assert_eq!(reports(true), 0);
    cluster.delete_topic("old").unwrap();
    assert_eq!([false, false, true, false].map(reports), [1, 1, 1, 0]);
}

#[test]
fn a_waiting_worker_fails_at_once_for_the_topic_of_another() {
    for is_created_again in [false, true] {
        in_both_modes(1, 10, |cluster| {
            let config = |id| {
                cluster
                    .config()
                    .consumer_id(id)
                    .client_id(id)
                    .stop_wait(10 * LIMIT)
            };
            let (owner, _unread) = worker(config("a"));
            let (waiting, stream) = worker(config("b"));
            wait_until(LIMIT, "one owner", || {
                (
                    owner.owned_partitions().len(),
                    waiting.owned_partitions().len(),
                ) == (1, 0)
            });
            cluster.servers.delete_topic(TOPIC).unwrap();
            if is_created_again {
                create_again(&cluster.servers);
                owner.shutdown();
            }
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(incomplete(&reader), [(0, TopicDeleted)]);
            assert_eq!(reader.all_values(), [""; 0]);
        });
    }
}

#[test]
fn a_topic_that_is_replaced_before_the_join_is_not_read() {
    in_both_modes(1, 10, |cluster| {
        // The message in flight keeps the partition, and so the next worker in its first rebalance.
        let (first, mut blocked) = worker(cluster.config().consumer_id("z").client_id("z"));
        take(&mut blocked, 1);
        let rebalances = || {
            events_so_far(&first)
                .filter(|it| matches!(it, Event::RebalanceStarted { .. }))
                .count()
        };
        rebalances();
        let config = cluster.config().consumer_id("a").client_id("a");
        let joining = std::thread::spawn(|| worker(config.rebalance_max_retries(1000)));
        wait_until(LIMIT, "the join of the next worker", || rebalances() > 0);
        cluster.servers.delete_topic(TOPIC).unwrap();
        create_again(&cluster.servers);
        drop(blocked);
        let reader = Reader::read_to_the_end([joining.join().unwrap().1]);
        assert_eq!(incomplete(&reader), [(0, TopicDeleted)]);
        assert_eq!(reader.all_values(), [""; 0]);
    });
}

#[test]
fn a_topic_that_is_deleted_before_its_ends_are_known_fails() {
    let cluster = quick_cluster().brokers(2).start().unwrap();
    for (topic, leader) in [(TOPIC, 1), ("bills", 0)] {
        cluster
            .create_assigned_topic(topic, &[vec![leader]])
            .unwrap();
        produce_numbers(&cluster, topic, 1, 0..3);
    }
    cluster.stop(1).unwrap();
    let config = steady_config(&cluster, "g").stop_at_end(true);
    let stream = connect(config.stop_wait(10 * LIMIT)).create_message_stream([TOPIC, "bills"]);
    cluster.delete_topic(TOPIC).unwrap();
    let reader = Reader::read_to_the_end([stream.unwrap()]);
    assert_eq!(incomplete(&reader), [(0, TopicDeleted)]);
    assert_eq!(reader.all_values(), values(0, 0..3));
}

#[test]
fn the_end_of_a_replaced_topic_is_no_success() {
    // No periodic check comes in time, and the new log has the position and the end of the old one.
    in_both_modes(1, 10, |cluster| {
        let connector = connect(cluster.config().rebalance_backoff(10 * LIMIT));
        let streams = connector.create_message_streams_for([orders(0)], 1);
        connector.pause(&[orders(0)]).unwrap();
        connector.seek(&orders(0), 4).unwrap();
        cluster.servers.delete_topic(TOPIC).unwrap();
        create_again(&cluster.servers);
        connector.resume(&[orders(0)]).unwrap();
        let reader = Reader::read_to_the_end(streams.unwrap());
        assert_eq!(incomplete(&reader), [(0, TopicDeleted)]);
    });
}

/// Creates the topic with more messages than the first one had.
fn create_again(servers: &EmbeddedCluster) {
    servers.create_topic(TOPIC, 1, 1).unwrap();
    produce_numbers(servers, TOPIC, 1, 100..120);
}

#[test]
fn a_failed_metadata_request_is_no_deletion() {
    // Before it releases its partitions, a worker checks whether their topics exist.
    let cluster = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = cluster
        .offsets_topic(1, 1)
        .topic(TOPIC, 1, 1)
        .start()
        .unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..10);
    let config = broker_config(&cluster.servers(), "g").stop_at_end(true);
    let config = config.auto_commit_interval(10 * LIMIT);
    let (_connector, mut stream) = worker(config.consumed_on(ConsumedOn::Return));
    take(&mut stream, 3);
    let spoil = |api, code| cluster.spoil_response(0, api, ResponseFault::Error(code));
    for _ in 0..10_000 {
        spoil(Api::Metadata, ErrorCode::LeaderNotAvailable).unwrap();
    }
    cluster.take_requests();
    spoil(Api::Heartbeat, ErrorCode::RebalanceInProgress).unwrap();
    // The offset of a deleted topic would not be committed.
    let first = wait_for(LIMIT, "the end of the revocation", || {
        let mut requests = cluster.take_requests().into_iter().map(|(api, _)| api);
        requests.find(|it| matches!(it, Api::OffsetCommit | Api::JoinGroup))
    });
    assert_eq!(first, Api::OffsetCommit);
}
