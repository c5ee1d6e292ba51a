//! Time, CPU time and memory until a new member has read one message of each partition.

use std::time::Instant;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::arguments::Arguments;
use crate::reader::Reader;
use crate::report::Report;

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    let start = |partitions| WideCluster::start(arguments.scaled(partitions));
    let (few, many) = (start(4_000), start(16_000));
    for _ in 0..arguments.rounds {
        let ratio = measure(&many, report) / measure(&few, report);
        report.add("start", "CPU, four times the partitions", ratio);
    }
    // More rounds of this size would take too long.
    measure(&start(100_000), report);
}

/// Returns the CPU seconds of the member.
fn measure(cluster: &WideCluster, report: &mut Report) -> f64 {
    let begin = Instant::now();
    let mut reader = cluster.read();
    let (name, last) = (
        format!("start: {} partitions", cluster.partitions),
        reader.sample(),
    );
    report.add(&name, "s", (last.time - begin).as_secs_f64());
    report.add(&name, "CPU s", last.cpu);
    report.add(&name, "MiB", reader.peak_mebibytes());
    last.cpu
}

/// An embedded broker with one message in each partition. A real one needs minutes to create 100,000.
pub(crate) struct WideCluster {
    cluster: EmbeddedCluster,
    partitions: i32,
}

impl WideCluster {
    pub(crate) fn start(partitions: i32) -> Self {
        const TOPIC_SIZE: i32 = 1_000;
        let topic = |number| format!("wide-{}", number / TOPIC_SIZE);
        let mut builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
        for first in (0..partitions).step_by(TOPIC_SIZE as usize) {
            builder = builder.topic(topic(first), TOPIC_SIZE.min(partitions - first), 1);
        }
        let cluster = builder.start().unwrap();
        for number in 0..partitions {
            let partition = number % TOPIC_SIZE;
            cluster
                .produce(&topic(number), partition, ["message"])
                .unwrap();
        }
        Self {
            cluster,
            partitions,
        }
    }

    /// Starts a member, and waits until it has read all partitions.
    pub(crate) fn read(&self) -> Reader {
        let brokers = format!("bootstrap.servers={}", self.cluster.bootstrap()[0]);
        let mut reader = Reader::ours("loop");
        reader.join("wide-.*", &[&brokers, "auto.offset.reset=earliest"]);
        reader.wait_for(|it| it.messages == self.partitions);
        reader
    }
}
