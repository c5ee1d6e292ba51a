//! A distant cluster with a backlog, and a member that checks the order of its messages.

use std::collections::BTreeMap;

use crate::StreamError;
use crate::cluster::OFFSETS_TOPIC;
use crate::tests::kit::*;

/// A connection carries about 50 messages a second.
const VALUE: [u8; 4000] = [b'x'; 4000];

pub(super) struct Reading {
    pub(super) stream: MessageStream,
    pub(super) connector: ConsumerConnector,
    /// The next offset of each partition.
    pub(super) next: BTreeMap<i32, i64>,
    /// Each number of further fetchers so far.
    pub(super) counts: Vec<usize>,
}

pub(super) fn distant(
    builder: ClusterBuilder,
    partitions: i32,
    messages: usize,
) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(builder.topic(OFFSETS_TOPIC, 1, 1));
    cluster
        .create_topic(TOPIC, partitions, cluster.bootstrap().len().min(2))
        .unwrap();
    (0..partitions).for_each(|it| write(&cluster, it, messages));
    network(|it| (it.round_trip, it.window) = (millis(20), Some(4200)));
    cluster
}

pub(super) fn write(cluster: &EmbeddedCluster, partition: i32, messages: usize) {
    for _ in 0..messages {
        cluster.produce(TOPIC, partition, [&VALUE]).unwrap();
    }
}

/// Fetches are small, so that a test needs few bytes.
pub(super) fn small(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .fetch_message_max_bytes(20_500)
        .consumer_timeout(Some(millis(100)))
}

pub(super) fn further_fetchers() -> usize {
    let is_further = |it: &&str| it.starts_with("fetcher-") && !it.ends_with("-0");
    network(|it| it.thread_names().filter(is_further).count())
}

impl Reading {
    pub(super) fn start(config: ConsumerConfigBuilder) -> Self {
        let (connector, stream) = join(config);
        Self {
            stream,
            connector,
            next: BTreeMap::new(),
            counts: vec![0],
        }
    }

    /// Reads until the offsets add up to `total`. Returns the time for that.
    pub(super) fn up_to(&mut self, total: i64) -> Duration {
        let began = now();
        while self.next.values().sum::<i64>() < total {
            assert!(now() - began < seconds(100), "stalls at {:?}", self.next);
            self.step();
        }
        now() - began
    }

    /// Reads for `time`, with a handler that needs `work` for each message.
    pub(super) fn during(&mut self, time: Duration, work: Duration) {
        let end = now() + time;
        while now() < end {
            self.step();
            sleep(work);
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        self.during(time, Duration::ZERO);
    }

    pub(super) fn rewind(&mut self, partition: i32) {
        if self.connector.seek(&orders(partition), 0).is_ok() {
            self.next.remove(&partition);
        }
    }

    fn step(&mut self) {
        match self.stream.next().unwrap() {
            Ok(message) => {
                let next = self.next.entry(message.partition()).or_default();
                assert_eq!(message.offset(), *next, "in {}", message.partition());
                *next += 1;
            }
            Err(error) => assert_eq!(error, StreamError::Timeout),
        }
        // The threads of a broker start and end at one time of the clock.
        sleep(Duration::from_micros(1));
        self.counts.push(further_fetchers());
        self.counts.dedup();
    }
}
