//! Tests fetchers against brokers that send invalid responses.

use std::assert_matches;

use super::*;
use crate::fetch::tests::sessions::serving;
use crate::protocol::{AbortedTransaction, ApiVersionsRequest};

fn one(requested: &FetchPartition, header: PartitionHeader, set: MessageSet) -> FetchResponse {
    FetchResponse {
        partitions: vec![FetchedPartition {
            topic_partition: requested.topic_partition.clone(),
            header,
            message_set: set,
        }],
        ..FetchResponse::default()
    }
}

/// Starts one broker that supports Fetch up to `most`, with these responses.
fn bench_of(
    most: i16,
    properties: &[(&str, &str)],
    response: impl Fn(FetchRequest) -> FetchResponse + Send + Sync + 'static,
) -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(4);
    let broker = scripted(&cluster)
        .respond(move |_: ApiVersionsRequest| serving(most))
        .respond(response)
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    FetchHarness::start_on(cluster, vec![broker], &[Some(0)], properties)
}

fn plain(offsets: impl IntoIterator<Item = i64>) -> MessageSet {
    let mut set = MessageSetBuilder::new();
    for offset in offsets {
        set.message(offset, None, Some(b"value")).unwrap();
    }
    set.build().unwrap()
}

fn up_to(high_watermark: i64) -> PartitionHeader {
    PartitionHeader {
        high_watermark: Some(high_watermark),
        ..PartitionHeader::default()
    }
}

#[test]
fn decreasing_offsets_in_a_response_cause_no_refetch() {
    // A lower offset must not move the position back, or messages would be delivered twice.
    let harness = bench_of(4, &[], |request| {
        let requested = &request.partitions[0];
        let from = requested.fetch_offset;
        let set = plain([from, from + 1, from + 2, from]);
        one(requested, up_to(1000), set)
    });
    assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 3, 6]);
}

#[test]
fn messages_beyond_the_high_watermark_are_delivered_at_once() {
    // Brokers from 2.4 on read the high watermark before the log, which may have grown since.
    for format in [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2] {
        for codec in [None, Some(Codec::Gzip)] {
            let harness = bench_of(4, &[], move |request| {
                let requested = &request.partitions[0];
                let builder =
                    codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
                let mut set = builder.in_format(format);
                for offset in requested.fetch_offset..requested.fetch_offset + 3 {
                    set.message(offset, None, Some(b"value")).unwrap();
                }
                one(
                    requested,
                    up_to(requested.fetch_offset),
                    set.build().unwrap(),
                )
            });
            assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 3, 6]);
            assert_eq!(harness.infos[0].stats().lag(), Some(0));
            let failure = |event: &Event| matches!(event, Event::FetchFailed { .. });
            let mut events = std::iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
            assert!(!events.any(|event| failure(&event)), "{format} {codec:?}");
        }
    }
}

#[test]
fn one_damaged_offset_costs_that_message_only() {
    // The position must not follow the damaged offset of message 20, which would skip all messages up to there.
    let harness = bench_of(4, &[("on.bad.message", "skip")], |request| {
        let requested = &request.partitions[0];
        let from = requested.fetch_offset;
        let set = plain((from..30).map(|offset| if offset == 20 { 500 } else { offset }));
        one(requested, up_to(1000), set)
    });
    assert_eq!(harness.next_chunk(0), 0);
    assert_eq!(harness.next_bad_message(0).0, 20);
    harness.skip(0);
    assert_eq!(harness.next_chunk(0), 21);
}

#[test]
fn a_message_whose_low_offset_hides_it_is_reported() {
    // Message 3 claims to be 1, so the broker does not find it again.
    let harness = bench_of(4, &[], |request| {
        let requested = &request.partitions[0];
        let set = match requested.fetch_offset {
            0 => plain([0, 1, 2, 1, 4]),
            _ => plain([4]),
        };
        one(requested, up_to(5), set)
    });
    assert_eq!(harness.next_chunk(0), 0);
    assert_eq!(harness.next_bad_message(0).0, 3);
}

#[test]
fn a_doubtful_empty_response_proves_no_gap() {
    type Change = fn(&mut FetchResponse);
    let rows: [(_, Change); 4] = [
        ("the client is over its quota", |it| {
            it.throttle_time = Some(Duration::from_millis(1))
        }),
        ("the log has become shorter", |it| {
            it.partitions[0].header = up_to(9)
        }),
        ("missing in the response", |it| it.partitions.clear()),
        ("cannot check for a gap", |it| {
            it.partitions[0].header.error = Some(ErrorCode::LeaderNotAvailable)
        }),
    ];
    for (label, change) in rows {
        let harness = bench_of(4, &[("fetch.wait.max.ms", "10")], move |request| {
            let requested = &request.partitions[0];
            let mut response = one(requested, up_to(10), MessageSet::default());
            // Only the check fetches the last offset.
            if requested.fetch_offset == 9 {
                change(&mut response);
            }
            response
        });
        println!("{label}");
        let reason = harness.await_stall();
        assert!(reason.contains(label), "{label}: {reason}");
    }
}

#[test]
fn an_idle_partition_reports_an_error_with_a_high_watermark() {
    let requests = AtomicI64::new(0);
    let harness = bench_of(4, &[("fetch.wait.max.ms", "1")], move |request| {
        let mut header = up_to(0);
        if requests.fetch_add(1, Ordering::Relaxed) >= 5 {
            header.error = Some(ErrorCode::TopicAuthorizationFailed);
        }
        one(&request.partitions[0], header, MessageSet::default())
    });
    assert_eq!(harness.await_failed(), [TopicPartition::new(TOPIC, 0)]);
}

#[test]
fn a_partition_that_spoils_each_response_stalls_no_other() {
    for (label, most, spoiler) in [
        ("a filler uses up the response", 3, vec![0xff; 8]),
        ("an oversized set breaks it", 2, vec![0; 2 << 20]),
    ] {
        let cluster = Arc::new(ScriptedCluster::default());
        *cluster.registration.lock() = Some(4);
        // Only the first partition of a request gets any bytes.
        let respond = move |request: FetchRequest| {
            let (first, others) = request.partitions.split_first().unwrap();
            let set = match first.topic_partition.partition() {
                0 => MessageSet::from(spoiler.clone()),
                _ => plain([first.fetch_offset]),
            };
            let mut response = one(first, up_to(1000), set);
            let empty = |it| response_to(it, 1000, MessageSet::default());
            response.partitions.extend(others.iter().map(empty));
            response
        };
        let broker = scripted(&cluster)
            .respond(move |_: ApiVersionsRequest| serving(most))
            .respond(respond)
            .start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0); 2], &[]);
        println!("{label}");
        assert_eq!([0; 3].map(|_| harness.next_chunk(1)), [0, 1, 2], "{label}");
    }
}

#[test]
fn a_damaged_batch_header_costs_that_batch_only() {
    // The header contains the last offset, so a damaged one must not move the position.
    let more_offsets: fn(&mut [u8]) = |batch| batch[25] ^= 16;
    let zeroes: fn(&mut [u8]) = |batch| batch[17..61].fill(0);
    for damage in [more_offsets, zeroes] {
        let properties = [("fetch.message.max.bytes", "2000")];
        let harness = bench_of(4, &properties, move |request| {
            let requested = &request.partitions[0];
            let first = requested.fetch_offset / 100 * 100;
            let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
            for offset in first..first + 100 {
                set.message(offset, None, Some(&[7; 6])).unwrap();
            }
            let mut set = set.build().unwrap().as_bytes().to_vec();
            if first == 300 {
                damage(&mut set);
            }
            one(requested, up_to(10_000), MessageSet::from(set))
        });
        assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 100, 200]);
        assert_eq!(harness.next_bad_message(0).0, 300);
        harness.skip(0);
        let QueueEntry::Messages(chunk) = harness.take(0) else {
            panic!("the next batch");
        };
        assert!(chunk.message_set.starts_with(&400_i64.to_be_bytes()));
        // Makes room in the queue for the next one.
        drop(chunk);
        assert_eq!(harness.next_chunk(0), 500);
    }
}

#[test]
fn an_offset_without_a_successor_is_damage() {
    // Without a high watermark, only the next expected offset shows the damage.
    let harness = bench_of(4, &[], |request| {
        let set = plain([i64::MAX]);
        one(&request.partitions[0], PartitionHeader::default(), set)
    });
    let reason = harness.await_failure(0);
    assert!(reason.contains("but the next offset is 0"), "{reason}");
    assert_eq!(harness.next_bad_message(0).0, 0);
}

#[test]
fn a_cut_entry_within_the_fetch_size_is_corrupt() {
    // The error suggested a fetch size below the configured one.
    let harness = bench_of(4, &[], |request| {
        let mut set = plain([0]).as_bytes().to_vec();
        set[10] ^= 1;
        one(&request.partitions[0], up_to(1), MessageSet::from(set))
    });
    let error = harness.next_error(0);
    assert_matches!(error, StreamError::Corrupt { .. });
}

#[test]
fn a_response_with_more_than_was_requested_is_delivered() {
    let harness = bench_of(4, &[], |request| {
        let from = request.partitions[0].fetch_offset;
        one(&request.partitions[0], up_to(1000), plain(from..from + 100))
    });
    assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 100, 200]);
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn early_empty_responses_cause_no_busy_loop() {
    // Empty responses must not cause a busy loop.
    simulate(|| {
        for throttle in [0, 1] {
            let requests: Arc<Mutex<Vec<Instant>>> = Arc::default();
            let log = Arc::clone(&requests);
            let properties = [("fetch.wait.max.ms", "20")];
            let _bench = bench_of(11, &properties, move |request| {
                // The check for a gap adds two requests without a wait.
                if !request.max_wait.is_zero() {
                    log.lock().push(now());
                }
                let requested = request.partitions.iter();
                let mut response = FetchResponse {
                    throttle_time: Some(Duration::from_millis(throttle)),
                    session_id: Some(7),
                    ..FetchResponse::default()
                };
                if throttle == 0 {
                    let empty = requested
                        .map(|requested| one(requested, up_to(1000), MessageSet::default()));
                    response.partitions = empty.flat_map(|it| it.partitions).collect();
                }
                response
            });
            let deadline = now() + TIMEOUT;
            while requests.lock().len() < 11 {
                assert!(now() < deadline, "it is requested no more");
                sleep(Duration::from_millis(1));
            }
            let requests = requests.lock().clone();
            let took = requests[10] - requests[0];
            assert!(took >= Duration::from_millis(150), "{took:?}");
        }
    });
}

#[test]
fn ignores_the_preferred_read_replica() {
    // From Fetch 11 on, a leader can redirect readers to a follower, without sending messages itself.
    let cluster = Arc::new(ScriptedCluster::default());
    *cluster.registration.lock() = Some(4);
    let broker = scripted(&cluster)
        .respond(|_: ApiVersionsRequest| serving(11))
        .on::<FetchRequest>(|received, stream| {
            let request: FetchRequest = received.decode();
            let response = match received.header.api_version {
                11 => PartitionHeader {
                    preferred_read_replica: Some(7),
                    ..up_to(1000)
                },
                _ => up_to(1000),
            };
            let set = match response.preferred_read_replica {
                Some(_) => MessageSet::default(),
                None => plain([request.partitions[0].fetch_offset]),
            };
            received.send(stream, &one(&request.partitions[0], response, set));
            Then::Continue
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[]);
    assert_eq!([0; 3].map(|_| harness.next_chunk(0)), [0, 1, 2]);
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn reports_a_leaderless_partition_once_with_the_reason() {
    // A partition that never gets a leader must not wait without a report.
    let unlisted = |response: &mut MetadataResponse| {
        response.topics[0].partitions[0].leader = Some(77);
    };
    let none = |response: &mut MetadataResponse| response.topics[0].partitions[0].leader = None;
    let lacking = |response: &mut MetadataResponse| drop(response.topics[0].partitions.remove(0));
    let forbidden = |response: &mut MetadataResponse| {
        response.topics[0].error = Some(ErrorCode::TopicAuthorizationFailed);
        response.topics[0].partitions.clear();
    };
    let silent = |response: &mut MetadataResponse| response.topics.clear();
    type Spoil = fn(&mut MetadataResponse);
    let cases: [(Spoil, &str); 5] = [
        (unlisted, "report no leader, or one without an address"),
        (none, "report no leader, or one without an address"),
        (lacking, "do not know the partition"),
        (forbidden, "TopicAuthorizationFailed"),
        (silent, "no broker lists it"),
    ];
    for (damage, part) in cases {
        simulate(move || {
            let cluster = Arc::new(ScriptedCluster::default());
            let is_damaged = Arc::new(Mutex::new(true));
            let (of_metadata, damaged) = (Arc::clone(&cluster), Arc::clone(&is_damaged));
            let broker = scripted(&cluster)
                .respond(move |_: MetadataRequest| {
                    let mut response = of_metadata.metadata();
                    if *damaged.lock() {
                        damage(&mut response);
                    }
                    response
                })
                .start();
            cluster.brokers.lock().push(broker.as_broker(0));
            let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[]);
            let event = harness.await_event(|event| matches!(event, Event::NoLeader { .. }));
            let text = event.to_string();
            assert!(text.starts_with("no leader of orders/0: "), "{text}");
            assert!(text.contains(part), "{text}");
            let lookups = || harness.context.stats().snapshot().leader_lookups;
            let later = lookups() + 5;
            let deadline = now() + TIMEOUT;
            while lookups() < later {
                assert!(now() < deadline, "it is looked for no more");
                sleep(Duration::from_millis(10));
            }
            assert_eq!(
                harness.events.next_timeout(Duration::ZERO),
                None,
                "reported once"
            );
            *is_damaged.lock() = false;
            assert_eq!(harness.next_chunk(0), 0);
        });
    }
}

#[test]
fn aborted_transactions_count_only_if_requested() {
    // The list must not hide messages with `read_uncommitted`, nor use memory that the queue does not count.
    let aborted = AbortedTransaction {
        producer_id: 7,
        first_offset: 0,
    };
    for (isolation, bytes) in [("read_uncommitted", 0), ("read_committed", 16_000)] {
        let properties = [("isolation.level", isolation)];
        let harness = bench_of(4, &properties, move |request| {
            let header = PartitionHeader {
                last_stable_offset: Some(1000),
                aborted_transactions: Some(vec![aborted; 1000]),
                ..up_to(1000)
            };
            let requested = &request.partitions[0];
            one(requested, header, plain([requested.fetch_offset]))
        });
        let QueueEntry::Messages(chunk) = harness.take(0) else {
            panic!("no messages");
        };
        assert_eq!(chunk.aborted.bytes(), bytes, "{isolation}");
        assert_eq!(chunk.charge.bytes(), chunk.message_set.len() + bytes);
        assert_eq!(harness.next_chunk(0), 1);
    }
}
