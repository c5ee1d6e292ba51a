//! Topics that are replaced in an instant, by a log that has the member's position.

use std::assert_matches;

use crate::config::{AutoOffsetReset, OffsetsStorage};
use crate::coordination::TopicFilter;
use crate::embedded::ResponseFault;
use crate::error::{ErrorCode, IncompleteReason};
use crate::protocol::OffsetTime;
use crate::stream::Message;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;

const NEW: [&str; 3] = ["a", "b", "c"];

#[test]
fn a_long_fetch_wait_does_not_hide_a_new_topic() {
    for (is_chosen, by_name) in [(false, false), (true, false), (false, true)] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = member(&cluster, is_chosen, by_name);
            connector.pause(&[orders(0), other()]).unwrap();
            // This ends the fetch long before `fetch.wait.max.ms`.
            cluster.produce(TOPIC, 0, ["old"]).unwrap();
            sleep(if by_name { seconds(1) } else { millis(1) });
            recreate(&cluster);
            connector.resume(&[orders(0)]).unwrap();
            if is_chosen {
                assert_ends_at_new_topic(&mut stream);
            } else {
                assert_eq!(take(&mut stream, 3), NEW);
            }
        });
    }
}

#[test]
fn a_resume_with_a_full_queue_notices_a_new_topic() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = paused_with_backlog(&cluster);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        // A batch across the old position would look like damage, which also starts a check of the id.
        for _ in 0..25 {
            cluster.produce(TOPIC, 0, ["new"]).unwrap();
        }
        connector.resume(&[orders(0)]).unwrap();
        sleep(millis(10));
        let offsets = slowly(&mut stream)
            .filter(|it| it.topic() == TOPIC)
            .map(|it| it.offset());
        assert_eq!(Vec::from_iter(offsets), Vec::from_iter(0..25));
    });
}

#[test]
fn a_resume_with_a_full_queue_checks_the_ids_only_once() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = paused_with_backlog(&cluster);
        cluster.take_requests();
        assert_eq!(slowly(&mut stream).take(50).count(), 50);
        assert_eq!(requests(&cluster, Api::Metadata), 0, "a steady member");
        connector.resume(&[orders(0)]).unwrap();
        sleep(millis(10));
        assert_eq!(slowly(&mut stream).take(50).count(), 50);
        assert_eq!(requests(&cluster, Api::Metadata), 1, "after the resume");
    });
}

#[test]
fn a_fetch_that_waits_at_the_broker_needs_no_check_of_ids() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let _member = member(&cluster, true, true);
        // The second partition can reach the fetcher during its first long fetch. It then starts after that one, and
        // another thread requests metadata for its lag.
        sleep(seconds(20));
        cluster.take_requests();
        sleep(seconds(35));
        assert_eq!(requests(&cluster, Api::Metadata), 0);
    });
}

#[test]
fn a_fetch_by_id_needs_no_check_after_a_pause() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = member(&cluster, true, false);
        connector.pause(&[orders(0), other()]).unwrap();
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        sleep(seconds(15));
        cluster.take_requests();
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
        assert_eq!(requests(&cluster, Api::Metadata), 0);
    });
}

#[test]
fn a_brief_rejection_of_the_id_causes_no_warning() {
    for code in [ErrorCode::UnknownTopicId, ErrorCode::InconsistentTopicId] {
        simulate(move || {
            let cluster = start(modern(), 1);
            cluster
                .spoil_response(0, Api::Fetch, ResponseFault::Error(code))
                .unwrap();
            let (connector, mut stream) = join(config(&cluster));
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
            assert_no_warning(&connector);
        });
    }
}

#[test]
fn fetches_by_name_while_the_leader_reports_no_id() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = member(&cluster, true, false);
        let view = cluster.handler(0).shared;
        view.change(|state| state.topics.get_mut(TOPIC).unwrap()[0].topic_id = None);
        sleep(seconds(1));
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["2"]);
        assert_no_warning(&connector);
        // The next topic has an id.
        connector.pause(&[orders(0), other()]).unwrap();
        cluster.produce(TOPIC, 0, ["old"]).unwrap();
        sleep(seconds(2));
        recreate(&cluster);
        connector.resume(&[orders(0)]).unwrap();
        assert_ends_at_new_topic(&mut stream);
    });
}

#[test]
fn a_job_gets_no_message_of_a_topic_that_a_check_has_found() {
    // The request is planned before the check, and names the topic without an id.
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.produce(TOPIC, 0, ["2"]).unwrap();
        cluster.create_topic("other", 1, 1).unwrap();
        cluster.produce("other", 0, ["other"]).unwrap();
        let view = cluster.handler(0).shared;
        view.change(|state| state.topics.get_mut("other").unwrap()[0].topic_id = None);
        let connector = connect(config(&cluster).stop_at_end(true));
        let streams = connector.create_message_streams_for([orders(0), other()], 1);
        sleep(millis(10));
        connector.pause(&[orders(0)]).unwrap();
        connector.seek(&orders(0), 0).unwrap();
        sleep(millis(300));
        recreate(&cluster);
        connector.resume(&[orders(0)]).unwrap();
        let messages = streams.unwrap().remove(0).flatten();
        assert_eq!(messages.filter(|it| it.topic() == TOPIC).count(), 0);
    });
}

// This broker has no topic ids, and the rebalance needs several round trips before it reads the topic's node.
#[test]
fn a_job_gets_no_message_of_the_new_topic_during_a_rebalance() {
    simulate(|| {
        let cluster = with_numbers(modern().version(BrokerVersion::V2_3), 2, 2);
        let (connector, stream) = join(config(&cluster).stop_at_end(true));
        connector.pause(&[orders(0)]).unwrap();
        connector.seek(&orders(0), 0).unwrap();
        sleep(seconds(1));
        cluster.sessions.with(|it| it.round_trip = millis(500));
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 2, 1).unwrap();
        cluster.produce(TOPIC, 0, NEW).unwrap();
        sleep(millis(10));
        connector.resume(&[orders(0)]).unwrap();
        let messages = stream.flatten().filter(|it| it.partition() == 0);
        assert_eq!(Vec::from_iter(messages.map(|it| value(&it))), [""; 0]);
    });
}

#[test]
fn a_commit_during_the_replacement_skips_no_new_message() {
    for storage in [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka] {
        for (is_job, is_chosen) in [(false, false), (true, false), (true, true)] {
            // One in each round trip of the commit, and one after it.
            for delay in [50, 150, 250, 350] {
                simulate(move || replace_during_commit(storage, is_job, is_chosen, millis(delay)));
            }
        }
    }
}

#[test]
fn a_member_that_never_commits_leaves_the_report() {
    for commits in [false, true] {
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V2_3), 1);
            let manual = config(&cluster).auto_commit_enable(false);
            let earlier = connect(manual.clone());
            earlier.commit_offsets_for([(orders(0), 1)]).unwrap();
            let (connector, mut stream) = join(manual.clone());
            assert_eq!(take(&mut stream, 1), ["1"]);
            if commits {
                stream.commit().unwrap();
            }
            recreate(&cluster);
            sleep(seconds(30));
            assert_eq!(take(&mut stream, 3), NEW);
            connector.shutdown();
            let (next, mut stream) = join(manual);
            assert_eq!(take(&mut stream, 3), NEW);
            let is_reported = matches!(warnings(&next)[..], [Event::TopicRecreated { .. }]);
            assert_eq!(is_reported, !commits);
        });
    }
}

#[test]
fn a_reset_in_kafka_uses_up_no_report_of_another_topic() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        cluster.create_topic("other", 1, 1).unwrap();
        let earlier = connect(config(&cluster));
        earlier.commit_offsets_for([(other(), 0)]).unwrap();
        cluster.delete_topic("other").unwrap();
        let dry = config(&cluster)
            .offsets_storage(OffsetsStorage::Kafka)
            .auto_commit_enable(false)
            .stop_at_end(true)
            .fail_on_data_loss(true);
        for _ in 0..2 {
            let connector = connect(dry.clone());
            let filter = TopicFilter::whitelist("o.*").unwrap();
            let _streams = connector
                .create_message_streams_by_filter(&filter, 1)
                .unwrap();
            let is_report = |it: &Event| matches!(it, Event::TopicDeleted { .. });
            assert!(warnings(&connector).iter().any(is_report));
            recreate(&cluster);
            sleep(seconds(30));
            connector.shutdown();
        }
    });
}

#[test]
fn a_topic_that_is_replaced_before_its_claim_is_read_once() {
    let storages = [OffsetsStorage::ZooKeeper, OffsetsStorage::Kafka];
    for (delay, storage) in (650..2500)
        .step_by(100)
        .flat_map(|at| storages.map(|it| (at, it)))
    {
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V2_3), 1);
            let settings = config(&cluster)
                .offsets_storage(storage)
                .consumer_timeout(Some(seconds(10)));
            let connector = connect(settings.dual_commit_enabled(storage == OffsetsStorage::Kafka));
            cluster.sessions.with(|it| it.round_trip = millis(100));
            let member = connector.clone();
            let reading = spawn(move || {
                let stream = member.create_message_stream(TOPIC).unwrap();
                stream.map_while(Result::ok).count()
            });
            sleep(millis(delay));
            recreate(&cluster);
            let owner = cluster
                .zookeeper()
                .local_session()
                .get("/consumers/g/owners/orders/0");
            // Dual commits read Kafka first, and ZooKeeper then shows the new topic.
            let is_late = match storage {
                OffsetsStorage::Kafka => requests(&cluster, Api::OffsetFetch) > 0,
                _ => owner.is_ok(),
            };
            let count = reading.join().unwrap();
            assert!(
                is_late || count == NEW.len(),
                "{count} after {delay} ms in {storage:?}"
            );
        });
    }
}

#[test]
fn a_job_takes_no_start_from_the_next_topic() {
    for is_recreated in [false, true] {
        simulate(move || {
            let cluster = start(modern().version(BrokerVersion::V2_3), 1);
            let connector = connect(config(&cluster).stop_at_end(true));
            let streams = connector.create_message_streams_for([orders(0)], 1);
            connector.pause(&[orders(0)]).unwrap();
            if is_recreated {
                recreate(&cluster);
            }
            let starts = connector.offsets_for_times([(orders(0), OffsetTime::Earliest)]);
            connector.seek(&orders(0), starts.unwrap()[0].1).unwrap();
            connector.resume(&[orders(0)]).unwrap();
            let items = streams.unwrap().remove(0);
            let ends = Vec::from_iter(items.map(|it| it.err()?.incomplete_reason()));
            if is_recreated {
                assert_eq!(ends, [Some(IncompleteReason::TopicDeleted)]);
            } else {
                assert_eq!(ends, [None, None]);
            }
        });
    }
}

/// Replaces the topic a `delay` after the start of a member's last commit.
fn replace_during_commit(storage: OffsetsStorage, is_job: bool, is_chosen: bool, delay: Duration) {
    let cluster = start(modern().version(BrokerVersion::V2_3), 1);
    cluster.produce(TOPIC, 0, ["2"]).unwrap();
    let settings = config(&cluster)
        .offsets_storage(storage)
        .dual_commit_enabled(storage == OffsetsStorage::Kafka)
        .auto_commit_enable(false);
    let connector = connect(settings.clone().stop_at_end(is_job));
    let mut stream = if is_chosen {
        let streams = connector.create_message_streams_for([orders(0)], 1);
        streams.unwrap().remove(0)
    } else {
        connector.create_message_stream(TOPIC).unwrap()
    };
    assert_eq!(take(&mut stream, 1), ["0"]);
    stream.commit().unwrap();
    assert_eq!(take(&mut stream, 1), ["1"]);
    cluster.sessions.with(|it| it.round_trip = millis(100));
    let ending = spawn(move || {
        stream.commit().unwrap();
        connector.shutdown();
    });
    sleep(delay);
    recreate(&cluster);
    ending.join().unwrap();
    let (_next, mut stream) = join(settings.auto_offset_reset(AutoOffsetReset::Largest));
    let case = (storage, is_job, is_chosen, delay);
    assert_eq!(take(&mut stream, 1), NEW[..1], "{case:?}");
}

fn other() -> TopicPartition {
    TopicPartition::new("other", 0)
}

/// Starts a member whose fetches wait 10 s. With `by_name`, its second topic has no id, which excludes Fetch 13.
fn member(
    cluster: &EmbeddedCluster,
    is_chosen: bool,
    by_name: bool,
) -> (ConsumerConnector, MessageStream) {
    cluster.create_topic("other", 1, 1).unwrap();
    if by_name {
        let view = cluster.handler(0).shared;
        view.change(|state| state.topics.get_mut("other").unwrap()[0].topic_id = None);
    }
    let connector = connect(config(cluster).fetch_wait_max(seconds(10)));
    let mut stream = if is_chosen {
        connector
            .create_message_streams_for([orders(0), other()], 1)
            .unwrap()
            .remove(0)
    } else {
        connector.create_message_stream([TOPIC, "other"]).unwrap()
    };
    assert_eq!(take(&mut stream, 2), ["0", "1"]);
    sleep(millis(100));
    (connector, stream)
}

/// Starts a member that fetches by name. `orders` is paused at its end, and `other` keeps the queue full.
fn paused_with_backlog(cluster: &EmbeddedCluster) -> (ConsumerConnector, MessageStream) {
    cluster.create_topic("other", 1, 1).unwrap();
    let view = cluster.handler(0).shared;
    view.change(|state| state.topics.get_mut("other").unwrap()[0].topic_id = None);
    let config = config(cluster).fetch_message_max_bytes(200);
    let connector = connect(config.set("queued.max.message.chunks", "2"));
    let mut stream = connector.create_message_stream([TOPIC, "other"]).unwrap();
    assert_eq!(take(&mut stream, 2), ["0", "1"]);
    sleep(seconds(2));
    connector.pause(&[orders(0)]).unwrap();
    for _ in 0..200 {
        cluster.produce("other", 0, [[b'x'; 100]]).unwrap();
    }
    assert_eq!(slowly(&mut stream).take(75).count(), 75);
    (connector, stream)
}

/// Reads until the first error, at a pace that keeps the queue full, but causes no check of ids.
fn slowly(stream: &mut MessageStream) -> impl Iterator<Item = Message> {
    stream.map_while(Result::ok).inspect(|_| sleep(millis(20)))
}

/// Asserts that a stream of chosen partitions ends before any message of the new topic.
#[track_caller]
fn assert_ends_at_new_topic(stream: &mut MessageStream) {
    let error = next(stream).unwrap_err();
    assert_matches!(error, crate::StreamError::TopicRecreated { .. });
}

fn recreate(cluster: &EmbeddedCluster) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, NEW).unwrap();
}
