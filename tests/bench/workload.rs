//! A topic with messages for the benchmark.

use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use kafka_zk_consumer::net::{BrokerAddress, SyncProducer, SyncProducerOptions};
use kafka_zk_consumer::protocol::{
    Codec, MessageFormat, MessageSet, MessageSetBuilder, NewMessage, ProducePartition,
    ProduceRequest,
};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, TopicPartition};

use crate::arguments::Arguments;
use crate::process_usage::{MEBIBYTE, cpu_seconds};
use crate::report::Goal::{Any, AtLeast, AtMost};
use crate::report::Report;
use crate::support::{Cluster, RealCluster};
use crate::{KZC, limit, readers};

/// Goals relative to the limit: least speed with one fetcher, least speed with two, most CPU time.
type Goals = [f64; 3];

/// Value size, partitions, codec, messages and goals of each workload.
const WORKLOADS: [(usize, i32, Option<Codec>, i32, Goals); 7] = [
    (100, 4, None, 5_120_000, [1.0, 1.25, 1.5]),
    (100, 64, None, 5_120_000, [1.0, 1.25, 1.5]),
    (100, 4, Some(Codec::Snappy), 5_120_000, [1.0, 1.0, 1.2]),
    (100, 4, Some(Codec::Gzip), 2_560_000, [1.0, 0.95, 1.2]),
    (100, 4, Some(Codec::Lz4), 5_120_000, [1.0, 1.0, 1.2]),
    (1_000, 4, None, 1_000_000, [1.1, 1.6, 1.2]),
    (10_000, 4, None, 100_000, [1.1, 1.6, 1.2]),
];

/// The values of a message set have this many bytes.
const BATCH: usize = 20_000;

/// A topic with messages of one kind.
#[derive(Debug)]
pub(crate) struct Workload {
    /// For example `v0/100B/4p/gzip`.
    pub(crate) name: String,
    pub(crate) topic: String,
    pub(crate) format: MessageFormat,
    pub(crate) partitions: i32,
    pub(crate) messages: i32,
    pub(crate) value_size: usize,
    codec: Option<Codec>,
    goals: Goals,
}

impl Workload {
    pub(crate) fn selected(
        format: MessageFormat,
        arguments: &Arguments,
    ) -> impl Iterator<Item = Self> {
        Self::all(format, arguments).filter(|it| arguments.selects(&it.name))
    }

    pub(crate) fn all(format: MessageFormat, arguments: &Arguments) -> impl Iterator<Item = Self> {
        let all = WORKLOADS.map(|(value_size, partitions, codec, messages, goals)| {
            let codec_name = codec.map_or("plain".to_owned(), |codec| codec.to_string());
            let name = format!("v{format}/{value_size}B/{partitions}p/{codec_name}");
            Self {
                topic: name.replace('/', "-"),
                name,
                format,
                partitions,
                messages: arguments.scaled(messages),
                value_size,
                codec,
                goals,
            }
        });
        all.into_iter()
    }

    /// Fills the topic, and reads it with each reader in turn.
    pub(crate) fn run(
        &self,
        cluster: &mut RealCluster,
        arguments: &Arguments,
        report: &mut Report,
    ) {
        self.fill(cluster);
        let (zookeeper, broker) = (cluster.connect_string(), cluster.broker_list());
        let (usual, best) = limit::best_settings(&broker, self);
        eprintln!("{}: the limit is fastest with {best:?}", self.name);
        let pid = cluster.broker(0).process().id();
        let broker_cpu = || cpu_seconds(pid).unwrap() / f64::from(self.messages);
        let mut add = |figure, goal, value| report.add(&self.name, figure, goal, value);
        let [with_one, with_two, cpu] = self.goals;
        for _ in 0..arguments.rounds {
            let two = readers::kzc(
                Path::new(KZC),
                &zookeeper,
                self,
                &["num.consumer.fetchers=2"],
            );
            let before = broker_cpu();
            let limit = limit::read(&broker, self, best);
            let cores = (broker_cpu() - before + limit.cpu) * limit.speed;
            let ours = readers::kzc(Path::new(KZC), &zookeeper, self, &[]);
            let small = limit::read(&broker, self, usual);
            let mut add_speed = |figure, goal, speed| add(figure, goal, speed / limit.speed);
            add_speed("speed, ours / limit", AtLeast(with_one), ours.speed);
            add_speed("speed, two fetchers / limit", AtLeast(with_two), two.speed);
            add("CPU, ours / limit", AtMost(cpu), ours.cpu / limit.cpu);
            add(
                "speed, ours / loop with 1 MiB",
                Any,
                ours.speed / small.speed,
            );
            add(
                "speed, two fetchers / loop with 1 MiB",
                Any,
                two.speed / small.speed,
            );
            add("busy cores, limit and broker", Any, cores);
            add("million messages/s, ours", Any, ours.speed / 1e6);
            add("MiB, ours", Any, ours.memory.unwrap() / MEBIBYTE);
            if let Some(other) = &arguments.kzc {
                let other = readers::kzc(other, &zookeeper, self, &[]);
                add("speed, ours / other build", Any, ours.speed / other.speed);
                add("CPU, ours / other build", Any, ours.cpu / other.cpu);
            }
            if self.format == MessageFormat::V0 && !arguments.no_other_clients {
                let version = [
                    "api.version.request=false",
                    "broker.version.fallback=0.8.2.2",
                ];
                let kcat = readers::kcat(&broker, self, &version).speed;
                let original = readers::original(&zookeeper, self);
                add("speed, kcat / limit", Any, kcat / limit.speed);
                // A slow limit would make all other ratios look good.
                let is_small = self.value_size == 100 && self.codec.is_none();
                let goal = if is_small { AtMost(0.294) } else { Any };
                add(
                    "speed, original / limit",
                    goal,
                    original.speed / limit.speed,
                );
                add("CPU, ours / original", Any, ours.cpu / original.cpu);
                add("MiB, original", Any, original.memory.unwrap() / MEBIBYTE);
            }
        }
    }

    pub(crate) fn fill(&self, cluster: &RealCluster) {
        cluster.create_topic(&self.topic, self.partitions, 1);
        let producer = producer(cluster);
        let mut values = Values::default();
        let per_set = BATCH / self.value_size;
        for _ in 0..(self.messages / self.partitions) as usize / per_set {
            let set = self.message_set(per_set, &mut values);
            for partition in 0..self.partitions {
                produce(&producer, &self.topic, partition, set.clone());
            }
        }
        // Writing the logs to disk would slow the first rounds down.
        Command::new("sync").status().expect("run sync");
    }

    fn message_set(&self, count: usize, values: &mut Values) -> MessageSet {
        let set = self
            .codec
            .map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
        let mut set = set.in_format(self.format);
        let now = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
        for offset in (0..).take(count) {
            let message = NewMessage {
                value: Some(&values.next(self.value_size)),
                timestamp: (self.format != MessageFormat::V0).then_some(now),
                ..NewMessage::default()
            };
            set.add(offset, &message).expect("a message");
        }
        set.build().expect("a message set")
    }
}

/// Returns a member of a new `group`, which begins at the oldest message.
pub(crate) fn connector(
    cluster: &RealCluster,
    group: &str,
    consumed_on: &str,
) -> ConsumerConnector {
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id(group)
        .set("consumed.on", consumed_on)
        .set("auto.offset.reset", "smallest");
    ConsumerConnector::connect(config.build().unwrap()).unwrap()
}

pub(crate) fn producer(cluster: &RealCluster) -> SyncProducer {
    let list = cluster.broker_list();
    let (host, port) = list.split_once(':').expect("one broker");
    let address = BrokerAddress::new(host, port.parse().expect("a port"));
    SyncProducer::new(address, SyncProducerOptions::default()).expect("a producer")
}

/// Writes a message set, and waits for the acknowledgement.
pub(crate) fn produce(producer: &SyncProducer, topic: &str, partition: i32, set: MessageSet) {
    let mut request = ProduceRequest::default();
    request.partitions.push(ProducePartition {
        topic_partition: TopicPartition::new(topic, partition),
        message_set: set,
    });
    let response = producer.send(&request).unwrap().expect("a response");
    assert_eq!(response.partitions[0].error, None);
}

/// Values like log lines, which snappy compresses to about half.
#[derive(Default)]
struct Values {
    state: u64,
}

impl Values {
    fn next(&mut self, size: usize) -> Vec<u8> {
        let mut value = Vec::new();
        while value.len() < size {
            self.state = self
                .state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let random = self.state >> 24;
            let line = format!(
                "{{\"user\":{},\"page\":\"/item/{:x}\",\"status\":200,\"referer\":\"http://example.org/{}\"}} ",
                random % 1_000_000,
                random,
                random % 97,
            );
            value.extend_from_slice(line.as_bytes());
        }
        value.truncate(size);
        value
    }
}
