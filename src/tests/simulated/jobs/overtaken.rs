//! Retention deletes unread messages during a job.

use std::ops::Range;

use crate::configuration::ConsumedOn;
use crate::monitoring::Event;
use crate::monitoring::IncompleteReason::{Kept, MissingMessages, ShutDown};
use crate::offsets::GroupSession;
use crate::tests::kit::job_cluster::*;
use crate::tests::kit::*;
use crate::thread::Stopper;
use crate::{ConsumerConfigBuilder, ConsumerConnector, Message, MessageStream};

#[test]
fn the_ranges_of_a_single_worker_omit_exactly_two_gaps() {
    for consumed_on in [ConsumedOn::Next, ConsumedOn::Ack] {
        simulate(move || {
            in_both_modes(1, 60, |cluster| {
                let config = small_queue(cluster).consumed_on(consumed_on);
                let (connector, mut stream) = worker(config.fail_on_data_loss(true));
                let mut messages = read_through(&mut stream, 0);
                expire(cluster, 20);
                messages.extend(read_through(&mut stream, 20));
                expire(cluster, 40);
                messages.extend(read_through(&mut stream, 59));
                messages.iter().for_each(Message::ack);
                let reader = Reader::read_to_the_end([stream]);
                assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
                assert_eq!(cluster.committed(), [Some(60)]);

                let [first, second] = gaps(&connector).try_into().unwrap();
                assert_eq!(
                    (first.end, second.end, connector.stats().losses),
                    (20, 40, 2)
                );
                let read = [0..first.start, 20..second.start, 40..60];
                assert_eq!(
                    connector.ranges_read(),
                    read.clone().map(|it| (orders(0), it))
                );
                assert!(
                    messages
                        .iter()
                        .map(Message::offset)
                        .eq(read.into_iter().flatten())
                );
            });
        });
    }
}

#[test]
fn chosen_partitions_continue_but_never_past_their_end() {
    for (log_start, last) in [(20, Some(29)), (35, None)] {
        simulate(move || {
            in_both_modes(1, 30, |cluster| {
                let connector = connect(small_queue(cluster));
                let streams = connector.create_message_streams_for([orders(0)], 1);
                produce_numbers(&cluster.servers, TOPIC, 1, 30..40);
                expire(cluster, log_start);
                let reader = Reader::read_to_the_end(streams.unwrap());
                assert_eq!(
                    reader.offsets(TOPIC, 0).into_iter().rfind(|it| *it >= 20),
                    last
                );
                assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
                assert_eq!(gaps(&connector)[0].end, log_start.min(30));
                assert_eq!(cluster.committed(), [Some(30)]);
            });
        });
    }
}

#[test]
fn a_slow_handler_passes_a_gap_before_other_partitions_end() {
    simulate(|| {
        in_both_modes(2, 40, |cluster| {
            let (_connector, stream) = worker(small_queue(cluster));
            expire(cluster, 35);
            let slowly = stream.flatten().inspect(|_| sleep(millis(100)));
            let all = Vec::from_iter(slowly.map(|it| (it.partition(), it.offset())));
            assert!(
                all.contains(&(0, 39)) && all.ends_with(&[(1, 39)]),
                "{all:?}"
            );
        });
    });
}

#[test]
fn a_shutdown_after_a_gap_does_not_hide_the_loss() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, mut stream) = worker(small_queue(cluster));
            expire(cluster, 20);
            // This keeps the messages, whose error must come after that of the loss.
            read_through(&mut stream, 21);
            connector.shutdown();
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(
                incomplete(&reader),
                [(0, ShutDown), (0, MissingMessages), (0, Kept)]
            );
        });
    });
}

#[test]
fn a_shutdown_after_a_rebalance_does_not_hide_the_loss() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let config = small_queue(cluster).drain_timeout(millis(100));
            let (connector, stream) = worker(named(config.clone(), "b"));
            meet_gap(cluster, &connector);
            let (_second, mut second_stream) = worker(named(config, "a"));
            read_through(&mut second_stream, 20);
            sleep(seconds(2));
            connector.shutdown();
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(incomplete(&reader), [(0, ShutDown), (0, MissingMessages)]);
        });
    });
}

#[test]
fn a_shutdown_at_a_gap_returns_the_loss_once() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, stream) = worker(small_queue(cluster));
            meet_gap(cluster, &connector);
            connector.shutdown();
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
        });
    });
}

#[test]
fn a_gap_before_the_first_seek_is_no_loss() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, stream) = worker(small_queue(cluster));
            meet_gap(cluster, &connector);
            connector.seek(&orders(0), 25).unwrap();
            assert_eq!(read_all([stream]).all_values(), values(0, 25..30));
            assert_eq!(gaps(&connector), []);
        });
    });
}

#[test]
fn a_seek_while_the_worker_checks_the_gap_is_no_loss() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            let (connector, stream) = worker(small_queue(cluster));
            meet_gap(cluster, &connector);
            network(|it| it.round_trip = millis(200));
            cluster
                .servers
                .sessions
                .with(|it| it.round_trip = millis(200));
            let reading = spawn(move || read_all([stream]).all_values());
            sleep(millis(100));
            connector.seek(&orders(0), 25).unwrap();
            assert_eq!(reading.join().unwrap(), values(0, 25..30));
            assert_eq!(gaps(&connector), []);
        });
    });
}

#[test]
fn a_worker_is_not_alone_once_another_one_has_registered() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2), 1);
        let (zk, _events) = cluster.sessions.connect();
        for (member, is_alone) in [("a", true), ("b", false)] {
            cluster
                .sessions
                .with(|it| it.put(&format!("/consumers/g/ids/{member}"), ""));
            let result = zk.confirm_alone(GROUP, &Stopper::new().signal());
            assert_eq!(result.is_ok(), is_alone, "{result:?}");
        }
    });
}

#[test]
fn a_worker_that_is_still_joining_keeps_the_stop() {
    simulate(|| {
        in_both_modes(1, 30, |cluster| {
            // In a broker group, the first worker meets the gap before its next heartbeat.
            let config = small_queue(cluster).heartbeat_interval(seconds(5));
            let (_first, stream) = worker(config.clone());
            let second = spawn(move || {
                let (_second, stream) = worker(config);
                sleep(seconds(1));
                Reader::read_to_the_end([stream])
            });
            sleep(millis(500));
            expire(cluster, 20);
            for reader in [Reader::read_to_the_end([stream]), second.join().unwrap()] {
                assert_eq!(incomplete(&reader), [(0, MissingMessages)]);
            }
            assert!(cluster.committed()[0] < Some(20));
        });
    });
}

/// Configures a worker that fetches only a few messages ahead.
pub(super) fn small_queue(cluster: &JobCluster) -> ConsumerConfigBuilder {
    let config = cluster.config().fetch_message_max_bytes(100);
    config.set("queued.max.message.chunks", "2")
}

fn expire(cluster: &JobCluster, log_start: i64) {
    cluster.servers.set_log_start(TOPIC, 0, log_start).unwrap();
}

/// Deletes the offsets before 20, and empties the queue, so that the fetcher meets the gap.
pub(super) fn meet_gap(cluster: &JobCluster, connector: &ConsumerConnector) {
    connector.pause(&[orders(0)]).unwrap();
    expire(cluster, 20);
    connector.seek(&orders(0), 0).unwrap();
    // Outdated chunks stay queued until the stream's next call. If they filled the queue, no fetch would follow.
    for queue in connector.core.delivery.queues().all() {
        queue.clear();
    }
    connector.resume(&[orders(0)]).unwrap();
    sleep(seconds(2));
}

/// Returns the messages up to the one at `offset`.
pub(super) fn read_through(stream: &mut MessageStream, offset: i64) -> Vec<Message> {
    let mut messages: Vec<Message> = Vec::new();
    while messages.last().is_none_or(|it| it.offset() < offset) {
        messages.push(next(stream).unwrap());
    }
    messages
}

pub(super) fn gaps(connector: &ConsumerConnector) -> Vec<Range<i64>> {
    let gap = |event| match event {
        Event::JobOvertaken { from, to, .. } => Some(from..to),
        _ => None,
    };
    events_so_far(connector).filter_map(gap).collect()
}
