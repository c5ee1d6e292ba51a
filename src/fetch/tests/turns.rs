//! Tests partitions that share a queue without room for all of them.

use super::*;
use crate::fetch::tests::sessions::serving;
use crate::protocol::ApiVersionsRequest;

/// The size of the queue, and the fetch size.
const ROOM: usize = 100_000;

/// Returns a message that is larger than the queue. Partition 0 always has another one.
fn large(offset: i64) -> MessageSet {
    let mut set = MessageSetBuilder::new();
    set.message(offset, None, Some(&[0; 3 * ROOM])).unwrap();
    set.build().unwrap()
}

/// Responds to a fetch. Partition 1 gets a short message every millisecond.
fn respond(request: &FetchRequest, started: Instant) -> FetchResponse {
    let end = i64::try_from((now() - started).as_millis()).unwrap();
    let mut is_empty = true;
    let responses = request.partitions.iter().map(|requested| {
        let from = requested.fetch_offset;
        let (set, high_watermark) = match requested.topic_partition.partition() {
            // One message may be larger than the request allows, if nothing else is sent.
            0 if is_empty => (large(from), i64::MAX),
            0 => (MessageSet::default(), i64::MAX),
            _ => (messages(from..end.clamp(from, from + 1000)), end.max(from)),
        };
        is_empty &= set.is_empty();
        response_to(requested, high_watermark, set)
    });
    let partitions = responses.collect();
    if is_empty {
        sleep(request.max_wait);
    }
    FetchResponse {
        partitions,
        ..FetchResponse::default()
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn serves_a_partition_with_large_messages_as_often_as_others() {
    // Short message sets must not always take the room first.
    simulate(|| {
        for brokers in [1, 2] {
            let cluster = Arc::new(ScriptedCluster::default());
            *cluster.registration.lock() = Some(4);
            let started = now();
            let brokers: Vec<FakeBroker> = (0..brokers)
                .map(|_| {
                    scripted(&cluster)
                        .respond(|_: ApiVersionsRequest| serving(4))
                        .respond(move |request: FetchRequest| respond(&request, started))
                        .start()
                })
                .collect();
            let listed = (0..).zip(&brokers).map(|(id, it)| it.as_broker(id));
            *cluster.brokers.lock() = listed.collect();
            let last = i32::try_from(brokers.len()).unwrap() - 1;
            cluster.leaders.lock().extend([(0, 0), (1, last)]);
            let size = ROOM.to_string();
            let properties = [("fetch.message.max.bytes", size.as_str())];
            let starts = [Some(0), Some(0)];
            let harness =
                FetchHarness::start_on_queue(cluster, brokers, &starts, &properties, Some(ROOM));
            let mut overtaken = 0;
            for _ in 0..20 {
                let mut others = 0;
                while let QueueEntry::Messages(chunk) = harness.take(0) {
                    // The message takes room while the application processes it.
                    sleep(Duration::from_millis(1));
                    if chunk.info.topic_partition().partition() == 0 {
                        break;
                    }
                    others += 1;
                    assert!(others < 1000, "partition 0 gets nothing");
                }
                overtaken = overtaken.max(others);
            }
            assert!(overtaken <= 10, "{overtaken} times, leader {last}");
        }
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_set_with_only_a_filler_counts_as_a_turn() {
    // Only one backlog fits into a request, and partition 0 never advances.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let respond = |request: FetchRequest| {
            sleep(Duration::from_millis(100));
            let partitions = request.partitions.iter().map(|requested| {
                let from = requested.fetch_offset;
                let set = match requested.topic_partition.partition() {
                    0 => MessageSet::from((-1_i64).to_be_bytes().to_vec()),
                    _ => messages(from..from + 1),
                };
                response_to(requested, 100, set)
            });
            FetchResponse {
                partitions: partitions.collect(),
                ..FetchResponse::default()
            }
        };
        let broker = scripted(&cluster).respond(respond).start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let properties = [("fetch.max.bytes", "1")];
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(5); 2], &properties);
        for offset in 5..10 {
            assert_eq!(harness.next_chunk(1), offset);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn requests_room_again_despite_a_long_backoff() {
    // An expired turn does not wake the fetcher.
    simulate(|| {
        let properties = [("refresh.leader.backoff.ms", "3600000")];
        let harness = FetchHarness::start_with(&[Some(0)], [], &properties);
        let _held = harness.take(0);
        let (silent, queue) = (TopicPartition::new(TOPIC, 1), harness.infos[0].queue());
        let room = queue.reserve_in_turn(&silent, true, queue.max_bytes(), &bounded(1).0, now());
        assert!(room.is_err());
        for _ in 0..20 {
            harness.next_chunk(0);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_response_that_always_breaks_starves_no_partition() {
    // Each response has one complete set. The broker does not respond at all if partition 0 is the first.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let of_fetch = Arc::clone(&cluster);
        let broker = scripted(&cluster)
            .on::<FetchRequest>(move |received, stream| {
                let mut response = of_fetch.fetch(&received.decode());
                if response.partitions[0].topic_partition.partition() != 0 {
                    let frame = received.frame(&response);
                    response.partitions.truncate(1);
                    drop(stream.write_all(&frame[..received.frame(&response).len()]));
                }
                await_hang_up(stream)
            })
            .start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let properties = [("socket.timeout.ms", "1000")];
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0); 5], &properties);
        for partition in 1..5 {
            assert_eq!(harness.next_chunk(partition), 0);
        }
    });
}
