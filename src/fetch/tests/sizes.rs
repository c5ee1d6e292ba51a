//! Tests the size of fetches and their buffers, one request at a time.

use std::assert_matches;

use super::*;
use crate::fetch::Fetcher;
use crate::net::LeaderConnection;
use crate::net::{Absence, FetchSession, ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use crate::partition::{FullSet, SetSize, StreamProgress};
use crate::protocol::{ArrivingPartition, Reader};
use crate::queue::PooledBuffer;

const MIB: i32 = 1 << 20;
const ROOM: usize = 64 << 20;
const VALUE_SIZE: usize = 300_000;

#[test]
fn fetches_grow_during_a_backlog_and_shrink_after_it() {
    for rest in [0, 1] {
        let mut fetcher = ManualFetcher::new();
        fetcher.grow();
        fetcher.end_log_after(rest);
        assert!(fetcher.fetch() > MIB);
        assert_eq!(fetcher.fetch(), MIB, "after {rest} more messages");
        assert_eq!(fetcher.next, fetcher.log_end.load(Ordering::SeqCst));
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn the_partitions_of_a_stream_grow_together() {
    // The size depends on the time that the response takes.
    simulate(|| {
        let fetcher = ManualFetcher::new();
        let (first, queue) = (&fetcher.info, fetcher.info.queue());
        let second =
            PartitionTopicInfo::at(TopicPartition::new(TOPIC, 1), Arc::clone(queue), Some(0));
        let deadline = now() + 6 * TIMEOUT;
        while first.with_state(|it| it.size.bytes(MIB)) == MIB {
            assert!(now() < deadline, "the size does not grow");
            fetcher.send(PlannedFetch::new(&[first, &second], &fetcher.context));
            queue.clear();
        }
        assert_eq!(second.with_state(|it| it.size.bytes(MIB)), 2 * MIB);
    });
}

#[test]
fn a_failed_fetch_shrinks_size_and_reservation() {
    // Otherwise the retries at a silent broker would take the room of the other brokers' partitions.
    let mut fetcher = ManualFetcher::new();
    fetcher.grow();
    fetcher.consumer.close();
    assert!(fetcher.fetch() > MIB);
    let retry = fetcher.plan();
    let rest = ROOM - usize::try_from(MIB).unwrap();
    assert!(fetcher.info.queue().reserve(rest, &bounded(1).0).is_ok());
    drop(retry);
    assert_eq!(fetcher.fetch(), MIB);
}

#[test]
fn large_fetches_leave_room_for_other_brokers() {
    let (fetcher, queue) = (ManualFetcher::new(), ChunkQueue::without_acks(2, ROOM));
    let infos: Vec<_> = (0..64)
        .map(|it| fetcher.grown(it, Arc::clone(&queue)))
        .collect();
    let _plan = PlannedFetch::new(&Vec::from_iter(&infos), &fetcher.context);
    assert!(queue.reserve(ROOM / 4, &bounded(1).0).is_ok());
}

#[test]
fn large_fetches_of_other_streams_do_not_limit_a_request() {
    let fetcher = ManualFetcher::new();
    let grown = |partition| fetcher.grown(partition, ChunkQueue::without_acks(2, ROOM));
    let infos: Vec<_> = (0..32).map(grown).collect();
    let plan = PlannedFetch::new(&Vec::from_iter(&infos), &fetcher.context);
    let sent = plan.send(|request, _| {
        let sizes: Vec<_> = request.partitions.iter().map(|it| it.max_bytes).collect();
        assert_eq!(sizes, [8 * MIB; 32]);
        Ok(Absence::Unchanged)
    });
    sent.unwrap();
}

#[test]
fn a_large_fetch_does_not_change_the_largest_message() {
    let mut set = MessageSetBuilder::new();
    set.message(900_000, None, Some(&vec![7; 1 << 20])).unwrap();
    let set = set.build().unwrap();
    for (version, is_delivered) in [(2, false), (3, true)] {
        let mut fetcher = ManualFetcher::new();
        fetcher.grow();
        // Throttle time, one topic, one partition without an error, its high watermark and its set.
        let mut body = b"\0\0\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\0\0".to_vec();
        body.extend(i64::MAX.to_be_bytes());
        body.extend(u32::try_from(set.as_bytes().len()).unwrap().to_be_bytes());
        body.extend_from_slice(set.as_bytes());
        let mut response = ReplayedResponse::new(version, ROOM, Reader::new(&body)).unwrap();
        fetcher.plan().receive(&mut response).unwrap();
        match fetcher.info.queue().take(Some(now())) {
            Ok(Some(QueueEntry::Messages(_))) if is_delivered => {}
            Ok(Some(QueueEntry::Halt(halt))) if !is_delivered => {
                assert_matches!(*halt.error, StreamError::TooLarge { .. });
            }
            _ => panic!("wrong entry in version {version}"),
        }
    }
}

#[test]
fn an_empty_set_takes_no_buffer_from_the_pool() {
    let fetcher = ManualFetcher::new();
    drop(PooledBuffer::whole(vec![1; 1000], &fetcher.context.pool));
    let sent = fetcher.plan().send(|_, handler| {
        let buffers = [0, 1].map(|size| {
            handler.begin_partition(&ArrivingPartition {
                topic_partition: TopicPartition::new(TOPIC, 0),
                header: PartitionHeader::default(),
                size,
            })
        });
        assert_eq!(buffers.map(|it| it.bytes.len()), [0, 1000]);
        Ok(Absence::Unchanged)
    });
    sent.unwrap();
}

/// Fetches one partition from a distant broker, without `fetch.message.max.bytes`.
struct ManualFetcher {
    context: FetchContext,
    info: Arc<PartitionTopicInfo>,
    consumer: SimpleConsumer,
    /// The offset after the received messages.
    next: i64,
    log_end: Arc<AtomicI64>,
    _broker: FakeBroker,
}

impl ManualFetcher {
    fn new() -> Self {
        let log_end = Arc::new(AtomicI64::new(i64::MAX));
        let end = Arc::clone(&log_end);
        let broker = FakeBrokerBuilder::default()
            .respond(move |request: FetchRequest| respond(&request, end.load(Ordering::SeqCst)))
            .start();
        let (address, partition) = (broker.as_broker(0).address, TopicPartition::new(TOPIC, 0));
        let options = SimpleConsumerOptions {
            broker_version: ProtocolVersion::V0_8,
            ..SimpleConsumerOptions::default()
        };
        Self {
            context: FetchContext {
                connector: Context::with(&[]).0,
                pool: BufferPool::new(ROOM),
                ..FetchHarness::start(&[], []).context.clone()
            },
            info: PartitionTopicInfo::at(partition, ChunkQueue::without_acks(2, ROOM), Some(0)),
            consumer: SimpleConsumer::new(address, options).unwrap(),
            next: 0,
            log_end,
            _broker: broker,
        }
    }

    fn end_log_after(&self, messages: i64) {
        self.log_end.store(self.next + messages, Ordering::SeqCst);
    }

    /// Fetches until both the last and the next request are large. A loaded machine needs more attempts.
    fn grow(&mut self) {
        let deadline = now() + 6 * TIMEOUT;
        while self.fetch() == MIB || self.info.with_state(|it| it.size.bytes(MIB)) == MIB {
            assert!(now() < deadline, "the size does not grow");
        }
    }

    /// Creates another partition, with the largest fetch size.
    fn grown(&self, partition: i32, queue: Arc<ChunkQueue>) -> Arc<PartitionTopicInfo> {
        let info = PartitionTopicInfo::at(TopicPartition::new(TOPIC, partition), queue, Some(0));
        let set = SetSize::Full(FullSet {
            wait: Duration::from_millis(1),
            total: Duration::from_millis(2),
            stream: StreamProgress {
                is_lagging: false,
                waits: 9,
            },
            room: ROOM,
        });
        info.with_state(|state| state.size.on_response(set, self.context.config()));
        info
    }

    fn plan(&self) -> PlannedFetch<'_> {
        PlannedFetch::new(&[&self.info], &self.context)
    }

    /// Sends one request. Returns the size that it requested for its first partition.
    fn send(&self, plan: PlannedFetch) -> i32 {
        let mut size = 0;
        let sent = plan.send(|request, handler| {
            size = request.partitions[0].max_bytes;
            let mut session = FetchSession::new();
            let mut response = self.consumer.begin_fetch(&mut session, request)?;
            Fetcher::receive(&mut *response, handler)
        });
        assert_matches!(sent, Ok(_) | Err(Error::Closed));
        size
    }

    /// Sends one request and checks the received messages. Returns the requested size.
    fn fetch(&mut self) -> i32 {
        let size = self.send(self.plan());
        let take = || self.info.queue().take(Some(now()));
        while let Ok(Some(QueueEntry::Messages(chunk))) = take() {
            for message in MessageSet::from(chunk.message_set.to_vec()).messages() {
                assert_eq!(message.unwrap().offset, self.next);
                self.next += 1;
            }
        }
        size
    }
}

/// Responds late, with sets that are cut at the requested size.
fn respond(request: &FetchRequest, log_end: i64) -> FetchResponse {
    sleep(Duration::from_millis(50));
    let partitions = request.partitions.iter().map(|requested| {
        let size = usize::try_from(requested.max_bytes).unwrap();
        let (mut set, value) = (MessageSetBuilder::new(), vec![7; VALUE_SIZE]);
        for offset in (requested.fetch_offset..log_end).take(size.div_ceil(VALUE_SIZE)) {
            set.message(offset, None, Some(&value)).unwrap();
        }
        let mut set = set.build().unwrap().as_bytes().to_vec();
        set.truncate(size);
        response_to(requested, log_end, set.into())
    });
    FetchResponse {
        partitions: partitions.collect(),
        ..FetchResponse::default()
    }
}
