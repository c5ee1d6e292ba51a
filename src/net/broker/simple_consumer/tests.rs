use std::assert_matches;
use std::io::{ErrorKind, Write};
use std::sync::Arc;
use std::time::Instant;
use std::{io, thread};

use crossbeam_channel::{bounded, unbounded};

use super::*;
use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::net::ProtocolVersion;
use crate::net::fake_broker::{
    FakeBroker, FakeBrokerBuilder, FullPort, Received, Then, await_hang_up, closed_port,
};
use crate::net::{Absence, ArrivingResponse, FetchSession};
use crate::protocol::{
    ArrivingSet, FetchedPartition, ListOffsetsRequest, ListOffsetsResponse, MessageSet, OffsetTime,
    PartitionHeader, PartitionOffsets, TopicMetadata,
};
use crate::runtime::TcpStream;
use crate::runtime::{now, sleep};
use crate::tests::simulator::simulate;

/// Longer than any successful test takes.
const LONG: Duration = Duration::from_secs(20);
/// A socket timeout for tests that wait for it.
const SHORT: Duration = Duration::from_millis(200);
/// The time within which a cancelled call must end.
const SOON: Duration = Duration::from_millis(100);

fn consumer_of(address: BrokerAddress, socket_timeout: Duration) -> SimpleConsumer {
    let options = SimpleConsumerOptions {
        socket_timeout,
        client_id: String::from("test-client"),
        broker_version: ProtocolVersion::V0_8,
        ..SimpleConsumerOptions::default()
    };
    SimpleConsumer::new(address, options).unwrap()
}

#[test]
fn connects_to_mapped_address_and_reports_both() {
    let broker = faulty(0, |_, _| Then::Continue);
    let advertised = BrokerAddress::new("kafka.invalid", 9092);
    let options = |reachable: &BrokerAddress| SimpleConsumerOptions {
        address_map: format!("{advertised}={reachable}").parse().unwrap(),
        broker_version: ProtocolVersion::V0_8,
        ..SimpleConsumerOptions::default()
    };
    let consumer = SimpleConsumer::new(advertised.clone(), options(&broker.address())).unwrap();
    assert_eq!(consumer.topic_metadata(&["t"]).unwrap(), of_topic("t"));
    assert_eq!(consumer.address(), &advertised);

    // KAFKA-2221: every error looked like a closed channel.
    let closed = closed_port();
    let consumer = SimpleConsumer::new(advertised.clone(), options(&closed)).unwrap();
    let error = consumer.topic_metadata(&["t"]).unwrap_err();
    assert_eq!(kind_of(&error), Some(ErrorKind::ConnectionRefused));
    let text = error.chain();
    assert!(text.contains("kafka.invalid:9092"), "{text}");
    assert!(text.contains(&format!("at {closed}")), "{text}");
}

fn of_topic(topic: &str) -> MetadataResponse {
    MetadataResponse {
        topics: vec![TopicMetadata {
            error: None,
            topic: String::from(topic),
            is_internal: false,
            partitions: Vec::new(),
        }],
        ..MetadataResponse::default()
    }
}

fn echo(request: MetadataRequest) -> MetadataResponse {
    of_topic(&request.topics.unwrap_or_default().join(","))
}

/// Starts a broker that handles the first `times` metadata requests with `fault`, and echoes the later ones.
fn faulty(
    times: usize,
    fault: impl Fn(&Received, &mut TcpStream) -> Then + Send + Sync + 'static,
) -> FakeBroker {
    FakeBroker::handling::<MetadataRequest>(move |received, stream| {
        if received.before < times {
            return fault(received, stream);
        }
        received.send(stream, &echo(received.decode()));
        Then::Continue
    })
}

fn kind_of(error: &Error) -> Option<ErrorKind> {
    match error {
        Error::Broker { source, .. } => Some(source.kind()),
        _ => None,
    }
}

fn is_response(error: &Error, part: &str) -> bool {
    matches!(error, Error::Response { .. }) && error.chain().contains(part)
}

/// Encodes a response with `body` and the size prefix `size`.
fn raw_frame(size: i32, correlation_id: i32, body: &[u8]) -> Vec<u8> {
    let mut frame = size.to_be_bytes().to_vec();
    frame.extend(correlation_id.to_be_bytes());
    frame.extend(body);
    frame
}

#[test]
fn reads_response_in_many_packets() {
    let broker = FakeBroker::handling::<MetadataRequest>(|received, stream| {
        for part in received.frame(&of_topic("whole")).chunks(3) {
            stream.write_all(part).unwrap();
            stream.flush().unwrap();
            thread::yield_now();
        }
        Then::Continue
    });
    let consumer = consumer_of(broker.address(), LONG);
    for _ in 0..3 {
        assert_eq!(consumer.topic_metadata(&["a"]).unwrap(), of_topic("whole"));
    }
    assert_eq!(broker.connections(), 1);
}

#[test]
fn connecting_to_full_port_times_out() {
    let port = FullPort::new();
    let consumer = consumer_of(port.address.clone(), SHORT);
    let error = consumer.topic_metadata(&["a"]).unwrap_err();
    assert_eq!(kind_of(&error), Some(ErrorKind::TimedOut));
    assert!(error.to_string().contains("cannot connect"), "{error}");
}

#[test]
fn rejects_client_id_with_special_characters() {
    for id in ["a b", "a/b", "\u{e4}", "a:b"] {
        let options = SimpleConsumerOptions {
            client_id: String::from(id),
            ..SimpleConsumerOptions::default()
        };
        let error = SimpleConsumer::new(BrokerAddress::new("h", 1), options.clone()).unwrap_err();
        assert!(error.to_string().contains("client id"), "{error}");
        let broker_version = ProtocolVersion::V0_10;
        let for_later_brokers = SimpleConsumerOptions {
            broker_version,
            ..options
        };
        assert!(for_later_brokers.check().is_ok());
    }
    let options = SimpleConsumerOptions {
        client_id: String::from("Az09._-"),
        ..SimpleConsumerOptions::default()
    };
    assert!(options.check().is_ok());
}

#[test]
fn rejects_zero_and_unlimited_socket_timeout() {
    for socket_timeout in [Duration::ZERO, Duration::from_micros(999), Duration::MAX] {
        let options = SimpleConsumerOptions {
            socket_timeout,
            ..SimpleConsumerOptions::default()
        };
        let error = SimpleConsumer::new(BrokerAddress::new("h", 1), options).unwrap_err();
        assert!(error.to_string().contains("socket timeout"), "{error}");
    }
}

#[test]
fn requests_share_a_connection_and_have_increasing_ids() {
    let broker = FakeBroker::responding(echo);
    let consumer = consumer_of(broker.address(), LONG);
    assert_eq!(broker.connections(), 0, "connects when first used");
    for topic in ["a", "b", "c"] {
        assert_eq!(consumer.topic_metadata(&[topic]).unwrap(), of_topic(topic));
    }
    assert_eq!(broker.connections(), 1);
    let received = broker.received();
    let ids: Vec<i32> = received.iter().map(|it| it.correlation_id).collect();
    assert_eq!(ids, [0, 1, 2]);
    assert_eq!(received[0].client_id.as_deref(), Some("test-client"));
}

#[test]
fn resolves_host_name() {
    let broker = FakeBroker::responding(echo);
    let address = BrokerAddress::new("localhost", broker.address().port);
    let consumer = consumer_of(address, LONG);
    assert_eq!(consumer.topic_metadata(&["a"]).unwrap(), of_topic("a"));
}

#[test]
fn refused_connection_suggests_the_address_map() {
    let consumer = consumer_of(closed_port(), LONG);
    let text = consumer.topic_metadata(&[]).unwrap_err().chain();
    assert!(text.ends_with("set broker.address.map"), "{text}");
}

#[test]
fn unknown_host_is_a_connect_error() {
    let address = BrokerAddress::new("no-such-host.invalid", 9092);
    let error = consumer_of(address, LONG).topic_metadata(&[]).unwrap_err();
    let text = error.to_string();
    assert!(
        text.contains("cannot connect to broker no-such-host.invalid:9092"),
        "{text}"
    );
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn silent_broker_costs_two_timeouts() {
    simulate(|| {
        let broker = faulty(usize::MAX, |_, stream| await_hang_up(stream));
        let consumer = consumer_of(broker.address(), SHORT);
        let began = now();
        let error = consumer.topic_metadata(&["a"]).unwrap_err();
        let took = now() - began;
        assert_eq!(kind_of(&error), Some(ErrorKind::TimedOut));
        assert_eq!(took, 2 * SHORT);
        assert_eq!(broker.connections(), 2);
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn slow_response_does_not_extend_deadline() {
    // Kafka 0.8.2.2: a response that arrived byte by byte never timed out.
    simulate(|| {
        let broker = faulty(usize::MAX, |received, stream| {
            let frame = received.frame(&of_topic(&"x".repeat(500)));
            for byte in frame {
                if stream.write_all(&[byte]).is_err() {
                    break;
                }
                sleep(SHORT / 10);
            }
            Then::HangUp
        });
        let consumer = consumer_of(broker.address(), SHORT);
        let began = now();
        let error = consumer.topic_metadata(&["a"]).unwrap_err();
        let took = now() - began;
        assert_eq!(kind_of(&error), Some(ErrorKind::TimedOut));
        assert_eq!(took, 2 * SHORT);
    });
}

#[test]
fn repeats_request_after_reset() {
    let broker = faulty(1, |_, _| Then::Reset);
    let consumer = consumer_of(broker.address(), LONG);
    assert_eq!(consumer.topic_metadata(&["a"]).unwrap(), of_topic("a"));
    assert_eq!(broker.received().len(), 2);
}

#[test]
fn repeats_request_only_once_and_returns_second_error() {
    let broker = faulty(2, |received, stream| match received.before {
        0 => Then::Reset,
        _ => {
            let id = received.header.correlation_id;
            stream.write_all(&raw_frame(9, id + 7, &[0; 5])).unwrap();
            Then::Continue
        }
    });
    let consumer = consumer_of(broker.address(), LONG);
    let error = consumer.topic_metadata(&["a"]).unwrap_err();
    assert!(
        is_response(&error, "correlation id is 7, expected 0"),
        "{error:?}"
    );
    assert_eq!(broker.received().len(), 2);
    assert_eq!(
        consumer.topic_metadata(&["a"]).unwrap(),
        of_topic("a"),
        "the client still works"
    );
}

#[test]
fn half_a_frame_is_a_connection_error() {
    let broker = faulty(usize::MAX, |received, stream| {
        let frame = received.frame(&of_topic("half"));
        stream.write_all(&frame[..frame.len() / 2]).unwrap();
        Then::HangUp
    });
    let error = consumer_of(broker.address(), LONG)
        .topic_metadata(&["a"])
        .unwrap_err();
    assert_eq!(kind_of(&error), Some(ErrorKind::UnexpectedEof));
    assert_eq!(broker.received().len(), 2);
}

#[test]
fn reconnects_after_wrong_correlation_id() {
    // Kafka 0.8.2.2: a late response was accepted as the next one.
    let broker = faulty(1, |received, stream| {
        let id = received.header.correlation_id;
        stream.write_all(&raw_frame(12, id - 1, &[0; 8])).unwrap();
        Then::Continue
    });
    let consumer = consumer_of(broker.address(), LONG);
    assert_eq!(consumer.topic_metadata(&["a"]).unwrap(), of_topic("a"));
    assert_eq!(broker.connections(), 2);
}

#[test]
fn rejects_invalid_frame_size_before_reading() {
    for size in [0, 1, 4, -1, i32::MIN, i32::MAX, 64 * 1024 * 1024 + 1] {
        let broker = faulty(usize::MAX, move |received, stream| {
            let id = received.header.correlation_id;
            drop(stream.write_all(&raw_frame(size, id, &[0; 8])));
            Then::Continue
        });
        let consumer = consumer_of(broker.address(), LONG);
        let error = consumer.topic_metadata(&["a"]).unwrap_err();
        assert!(is_response(&error, &format!("{size}")), "{error:?}");
    }
}

#[test]
fn skips_bytes_after_the_known_fields() {
    let broker = FakeBroker::handling::<MetadataRequest>(|received, stream| {
        let id = received.header.correlation_id;
        stream
            .write_all(&raw_frame(4 + 8 + 1000, id, &[0; 1008]))
            .unwrap();
        Then::Continue
    });
    let consumer = consumer_of(broker.address(), LONG);
    for _ in 0..3 {
        let response = consumer.topic_metadata(&["a"]).unwrap();
        assert_eq!(response, MetadataResponse::default());
    }
    assert_eq!(broker.connections(), 1);
}

#[test]
fn reconnects_after_frame_with_many_unread_bytes() {
    let broker = FakeBroker::handling::<MetadataRequest>(|received, stream| {
        let id = received.header.correlation_id;
        stream
            .write_all(&raw_frame(10_000_000, id, &[0; 8]))
            .unwrap();
        await_hang_up(stream)
    });
    let consumer = consumer_of(broker.address(), LONG);
    for _ in 0..2 {
        let response = consumer.topic_metadata(&["a"]).unwrap();
        assert_eq!(response, MetadataResponse::default());
    }
    assert_eq!(broker.received().len(), 2, "neither request was repeated");
    assert_eq!(broker.connections(), 2);
}

#[test]
fn reconnects_after_broker_closed_idle_connection() {
    let broker = FakeBroker::responding(echo);
    let consumer = consumer_of(broker.address(), LONG);
    consumer.topic_metadata(&["a"]).unwrap();
    broker.hang_up();
    assert_eq!(consumer.topic_metadata(&["b"]).unwrap(), of_topic("b"));
    assert_eq!(broker.connections(), 2);
}

#[test]
fn does_not_connect_for_unencodable_request() {
    let broker = FakeBroker::responding(echo);
    let consumer = consumer_of(broker.address(), LONG);
    let error = consumer.topic_metadata(&[&"x".repeat(40_000)]).unwrap_err();
    assert_matches!(
        error,
        Error::Request {
            api: "Metadata",
            ..
        }
    );
    assert_eq!(broker.connections(), 0);
}

#[test]
fn requests_fail_after_close() {
    // Kafka 0.8.2.2: a closed client opened its connection again.
    let broker = FakeBroker::responding(echo);
    let consumer = consumer_of(broker.address(), LONG);
    consumer.topic_metadata(&["a"]).unwrap();
    consumer.close();
    consumer.close();
    for _ in 0..2 {
        let error = consumer.topic_metadata(&["a"]).unwrap_err();
        assert_matches!(error, Error::Closed);
    }
    assert_eq!(broker.connections(), 1);
}

/// Starts a request to `address`, waits until it is blocked, and returns how long `end` takes to end it.
fn time_to_end(
    address: BrokerAddress,
    blocked: impl FnOnce(),
    end: impl FnOnce(&SimpleConsumer),
) -> Duration {
    let consumer = Arc::new(consumer_of(address, LONG));
    let (done, is_done) = bounded(1);
    let requesting = {
        let consumer = Arc::clone(&consumer);
        thread::spawn(move || {
            let error = consumer.topic_metadata(&["a"]).unwrap_err();
            done.send((error, Instant::now())).unwrap();
        })
    };
    blocked();
    assert!(is_done.try_recv().is_err(), "the request is blocked");
    let began = Instant::now();
    end(&consumer);
    let (error, ended) = is_done.recv_timeout(LONG).unwrap();
    assert_matches!(error, Error::Closed);
    requesting.join().unwrap();
    ended.saturating_duration_since(began)
}

/// Requires one of several attempts to be fast, because a busy machine can delay single ones.
fn assert_soon(attempt: impl Fn() -> Duration) {
    let times: Vec<Duration> = (0..5).map(|_| attempt()).collect();
    assert!(times.iter().any(|time| *time < SOON), "{times:?}");
}

#[test]
fn close_ends_blocked_read_at_once() {
    let (received, is_received) = unbounded();
    let broker = faulty(usize::MAX, move |_, stream| {
        received.send(()).unwrap();
        await_hang_up(stream)
    });
    let blocked = || is_received.recv_timeout(LONG).unwrap();
    assert_soon(|| time_to_end(broker.address(), blocked, SimpleConsumer::close));
    assert_eq!(
        broker.connections(),
        broker.received().len(),
        "never repeated"
    );
}

#[test]
fn close_ends_blocked_connect_at_once() {
    let port = FullPort::new();
    let blocked = || {
        // Longer than the first slice of the attempt.
        thread::park_timeout(SOON);
    };
    assert_soon(|| time_to_end(port.address.clone(), blocked, SimpleConsumer::close));
}

#[test]
fn threads_share_one_connection() {
    let broker = FakeBroker::responding(echo);
    let consumer = consumer_of(broker.address(), LONG);
    thread::scope(|scope| {
        for thread in 0..8 {
            let consumer = &consumer;
            scope.spawn(move || {
                for round in 0..20 {
                    let topic = format!("{thread}-{round}");
                    let response = consumer.topic_metadata(&[&topic]).unwrap();
                    assert_eq!(response, of_topic(&topic));
                }
            });
        }
    });
    assert_eq!(broker.connections(), 1);
}

// Offsets.

fn partition(number: i32) -> TopicPartition {
    TopicPartition::new("topic", number)
}

fn offsets_broker() -> FakeBroker {
    FakeBroker::responding(|request: ListOffsetsRequest| {
        let partitions = request.partitions.into_iter().filter_map(|requested| {
            let (error, offsets) = match requested.topic_partition.partition() {
                0 if requested.time == OffsetTime::Latest => (None, vec![20, 18, 0]),
                0 => (None, vec![0]),
                1 => (Some(ErrorCode::UnknownTopicOrPartition), Vec::new()),
                2 => (None, Vec::new()),
                4 => (None, vec![-1]),
                _ => return None,
            };
            Some(PartitionOffsets {
                topic_partition: requested.topic_partition,
                error,
                timestamp: None,
                leader_epoch: None,
                offsets,
            })
        });
        ListOffsetsResponse {
            partitions: partitions.collect(),
            ..ListOffsetsResponse::default()
        }
    })
}

#[test]
fn missing_offset_is_an_error_with_the_partition() {
    let broker = offsets_broker();
    let consumer = consumer_of(broker.address(), LONG);
    let error = |number| {
        consumer
            .earliest_or_latest_offset(&partition(number), OffsetTime::Latest)
            .unwrap_err()
    };
    assert_matches!(
        error(1),
        Error::Partition {
            code: ErrorCode::UnknownTopicOrPartition,
            ..
        }
    );
    // Partition 4 has the offset -1.
    for number in [2, 3, 4] {
        let error = error(number);
        assert_matches!(error, Error::Incomplete { .. });
        assert!(error.to_string().contains(&format!("topic/{number}")));
    }
    assert_eq!(
        broker.connections(),
        1,
        "none of these is a lost connection"
    );
}

// Fetching.

fn fetched(number: i32, bytes: &[u8]) -> FetchedPartition {
    FetchedPartition {
        topic_partition: partition(number),
        header: PartitionHeader {
            high_watermark: Some(100),
            ..PartitionHeader::default()
        },
        message_set: MessageSet::from(bytes.to_vec()),
    }
}

fn two_partitions() -> FetchRequest {
    FetchRequest::default()
        .fetch(partition(0), 5, 1000)
        .fetch(partition(1), 7, 1000)
}

fn two_responses() -> FetchResponse {
    FetchResponse {
        partitions: vec![fetched(0, &[1; 600]), fetched(1, &[2; 700])],
        ..FetchResponse::default()
    }
}

/// Returns the number and the size of the next partition.
fn next_set(response: &mut dyn ArrivingResponse) -> Result<Option<(i32, usize)>, Error> {
    let Some(next) = response.next_partition()? else {
        return Ok(None);
    };
    let (partition, header) = (next.topic_partition, next.header);
    assert_eq!(
        (partition.topic(), header.error, header.high_watermark),
        ("topic", None, Some(100))
    );
    let mut set = ArrivingSet::default();
    while response.read_part(&mut set)? {}
    Ok(Some((partition.partition(), set.received().len())))
}

fn assert_both_sets_arrive(consumer: &SimpleConsumer) {
    let mut session = FetchSession::new();
    let mut response = consumer
        .begin_fetch(&mut session, &two_partitions())
        .unwrap();
    let sets = Vec::from_iter(iter::from_fn(|| next_set(&mut *response).unwrap()));
    assert_eq!(sets, [(0, 600), (1, 700)]);
}

#[test]
fn returns_a_partition_before_the_frame_is_complete() {
    let (proceed, may_proceed) = bounded::<()>(0);
    let broker = FakeBroker::handling::<FetchRequest>(move |received, stream| {
        let frame = received.frame(&two_responses());
        let (first, second) = frame.split_at(700);
        stream.write_all(first).unwrap();
        may_proceed.recv_timeout(LONG).unwrap();
        stream.write_all(second).unwrap();
        Then::Continue
    });
    let consumer = consumer_of(broker.address(), LONG);
    let mut session = FetchSession::new();
    let mut response = consumer
        .begin_fetch(&mut session, &two_partitions())
        .unwrap();
    assert_eq!(next_set(&mut *response).unwrap(), Some((0, 600)));
    proceed.send_timeout((), LONG).unwrap();
    assert_eq!(next_set(&mut *response).unwrap(), Some((1, 700)));
    assert_eq!(next_set(&mut *response).unwrap(), None);
    assert_eq!(response.absence(), Absence::Unexpected);
}

/// Starts a broker that closes the connection after `bytes` of the first response. Later ones are complete.
fn broken_off_at(bytes: usize) -> FakeBroker {
    FakeBroker::handling::<FetchRequest>(move |received, stream| {
        let frame = received.frame(&two_responses());
        if received.before == 0 {
            stream.write_all(&frame[..bytes]).unwrap();
            return Then::HangUp;
        }
        stream.write_all(&frame).unwrap();
        Then::Continue
    })
}

#[test]
fn repeats_fetch_that_breaks_before_its_first_partition() {
    let broker = broken_off_at(10);
    assert_both_sets_arrive(&consumer_of(broker.address(), LONG));
    assert_eq!(broker.received().len(), 2);
}

#[test]
fn does_not_repeat_fetch_that_breaks_in_a_partition() {
    // The fetcher may have queued a part, so the offset of the request is out of date.
    for (bytes, complete) in [(300, None), (800, Some((0, 600)))] {
        let broker = broken_off_at(bytes);
        let consumer = consumer_of(broker.address(), LONG);
        let mut session = FetchSession::new();
        let mut response = consumer
            .begin_fetch(&mut session, &two_partitions())
            .unwrap();
        if complete.is_some() {
            assert_eq!(next_set(&mut *response).unwrap(), complete);
        }
        let error = next_set(&mut *response).unwrap_err();
        assert_eq!(kind_of(&error), Some(ErrorKind::UnexpectedEof));
        assert_eq!(broker.received().len(), 1);
        drop(response);
        assert_both_sets_arrive(&consumer);
    }
}

#[test]
fn response_dropped_before_its_end_closes_the_connection() {
    let broker = FakeBrokerBuilder::default()
        .respond(|_: FetchRequest| two_responses())
        .start();
    let consumer = consumer_of(broker.address(), LONG);
    assert_both_sets_arrive(&consumer);
    assert!(!consumer.needs_connection());
    let mut session = FetchSession::new();
    let mut response = consumer
        .begin_fetch(&mut session, &two_partitions())
        .unwrap();
    assert_eq!(next_set(&mut *response).unwrap(), Some((0, 600)));
    drop(response);
    assert!(consumer.needs_connection());
    assert_eq!(consumer.silence(), Duration::ZERO);
    assert_both_sets_arrive(&consumer);
}

#[test]
fn rejects_max_wait_above_socket_timeout() {
    let consumer = consumer_of(closed_port(), SHORT);
    let request = FetchRequest {
        max_wait: SHORT + Duration::from_millis(1),
        ..two_partitions()
    };
    let error = consumer.fetch(&request).unwrap_err();
    assert!(error.to_string().contains("201 ms"), "{error}");
    let error = consumer
        .begin_fetch(&mut FetchSession::new(), &request)
        .err()
        .unwrap();
    assert_matches!(error, Error::InvalidArgument { .. });
}

#[test]
fn rejects_fetch_response_above_requested_size() {
    let broker = FakeBrokerBuilder::default()
        .on::<FetchRequest>(|received, stream| {
            let id = received.header.correlation_id;
            drop(stream.write_all(&raw_frame(2_000_000, id, &[0; 8])));
            await_hang_up(stream)
        })
        .start();
    let consumer = consumer_of(broker.address(), LONG);
    let error = consumer.fetch(&two_partitions()).unwrap_err();
    assert!(is_response(&error, "frame size 2000000"), "{error:?}");
}

#[test]
fn reads_large_sets_without_the_read_buffer() {
    /// Counts the reads.
    struct Counting<R>(R, Vec<usize>);

    impl<R: io::Read> io::Read for Counting<R> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.1.push(buffer.len());
            self.0.read(buffer)
        }
    }

    const SIZE: usize = 4 * 1024 * 1024;
    let bytes = vec![7; SIZE];
    let mut source = io::BufReader::with_capacity(8192, Counting(&bytes[..], Vec::new()));
    let mut set = Vec::with_capacity(SIZE);
    let mut body = crate::protocol::Reader::of_frame(&mut source, SIZE);
    body.fill("message_set", SIZE, &mut set).unwrap();
    drop(body);
    assert_eq!(set, bytes);
    let reads = &source.get_ref().1;
    assert!(reads.len() < 20, "{reads:?}");
}
