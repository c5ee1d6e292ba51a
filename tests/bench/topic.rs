//! The topics of the benchmarks, and their producers.

use std::process::Command;
use std::time::Duration;

use kafka_zk_consumer::protocol::MessageSetBuilder;
use tempfile::TempDir;

use crate::arguments::Arguments;
use crate::peers::CLASS_PATH;
use crate::support::{BrokerConnection, Cluster, JavaCommand, LIMIT, RealCluster, wait_until};

pub(crate) const SMALL: Topic = Topic {
    label: "100 B, 4 partitions",
    partitions: 4,
    messages: 12_000_000,
    fill_seconds: 15,
    value: "100",
    settings: &[],
};

pub(crate) const LARGE: Topic = Topic {
    label: "1,000 B",
    messages: 2_000_000,
    value: "1000",
    ..SMALL
};

pub(crate) const JSON: Topic = Topic {
    label: "JSON, lz4",
    partitions: 8,
    messages: 5_000_000,
    value: "json",
    settings: &["compression.type=lz4"],
    ..SMALL
};

const SINGLE: Topic = Topic {
    label: "100 B, one record a batch",
    partitions: 32,
    messages: 4_000_000,
    // Such batches leave slowly, so a large buffer would take long to drain.
    settings: &["batch.size=0", "linger.ms=0", "buffer.memory=4194304"],
    ..SMALL
};

pub(crate) const BACKLOGS: [Topic; 7] = [
    SMALL,
    Topic {
        label: "100 B, 64 partitions",
        partitions: 64,
        ..SMALL
    },
    LARGE,
    JSON,
    Topic {
        label: "JSON, zstd",
        settings: &["compression.type=zstd"],
        ..JSON
    },
    SINGLE,
    Topic {
        label: "100 B, one record a batch, lz4",
        settings: &[
            "batch.size=0",
            "linger.ms=0",
            "buffer.memory=4194304",
            "compression.type=lz4",
        ],
        ..SINGLE
    },
];

pub(crate) const ON_0_8: Topic = Topic {
    label: "100 B on Kafka 0.8.2.2",
    messages: 8_000_000,
    ..SMALL
};

pub(crate) struct Topic {
    pub(crate) label: &'static str,
    pub(crate) partitions: i32,
    /// The most messages to write.
    pub(crate) messages: i32,
    /// The producer stops after this time, which limits the duration of a run.
    pub(crate) fill_seconds: i32,
    /// A size in bytes, or `json`.
    pub(crate) value: &'static str,
    /// Differences from the defaults of Java's producer.
    pub(crate) settings: &'static [&'static str],
}

impl Topic {
    pub(crate) fn name(&self) -> String {
        self.label.replace(',', "").replace(' ', "-")
    }

    /// Creates the topic on Kafka 2.1 or later, and fills it. Returns the number of messages.
    pub(crate) fn fill(&self, broker: &str, arguments: &Arguments) -> i32 {
        create(broker, &self.name(), self.partitions);
        let writer = self.writer(
            broker,
            arguments.scaled(self.messages),
            self.fill_seconds,
            0,
        );
        let (folder, limit) = (TempDir::new().unwrap(), Duration::from_mins(5));
        let count = writer.full_speed().heap("512m").run(folder.path(), limit);
        sync();
        count.trim().parse().expect("a number of messages")
    }

    /// Like [`fill`](Self::fill), in message format 0, which today's producer cannot write.
    pub(crate) fn fill_0_8(&self, cluster: &RealCluster, arguments: &Arguments) -> i32 {
        const SET: i32 = 200;
        let (name, value) = (self.name(), vec![b'x'; self.value.parse().unwrap()]);
        cluster.create_topic(&name, self.partitions, 1);
        let mut broker = BrokerConnection::open(&cluster.broker_list()).unwrap();
        let mut set = MessageSetBuilder::new();
        for offset in 0..SET {
            set.message(offset.into(), None, Some(&value)).unwrap();
        }
        let (set, sets) = (set.build().unwrap(), arguments.scaled(self.messages) / SET);
        for partition in (0..self.partitions).cycle().take(sets as usize) {
            broker
                .produce_set(&name, partition, set.as_bytes())
                .unwrap();
        }
        sync();
        sets * SET
    }

    /// Java's producer, which ends after `messages` or `seconds`. A `rate` above 0 is in messages per second.
    pub(crate) fn writer(
        &self,
        broker: &str,
        messages: i32,
        seconds: i32,
        rate: i32,
    ) -> JavaCommand {
        JavaCommand::new("writer", &CLASS_PATH, "Writer")
            .arguments([&self.name(), self.value])
            .arguments([messages, seconds, rate].map(|it| it.to_string()))
            .arguments([format!("bootstrap.servers={broker}")])
            // An idempotent producer can hang on partitions that were just created.
            .arguments(["enable.idempotence=false", "acks=1"])
            .arguments(self.settings)
    }
}

/// Creates a topic on Kafka 1.0 or later, and waits until the broker knows it.
pub(crate) fn create(broker: &str, topic: &str, partitions: i32) {
    let mut broker = BrokerConnection::open(broker).unwrap();
    // A controller that has just started knows no brokers.
    wait_until(LIMIT, "a controller", || {
        broker.create_topic(topic, partitions).is_ok()
    });
    wait_until(LIMIT, "a new topic", || broker.leaders(topic).is_ok());
}

/// Writing the logs to disk later would slow the first rounds down.
fn sync() {
    Command::new("sync").status().expect("run sync");
}
