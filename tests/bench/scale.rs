//! Time to join, memory and idle CPU time of a member with many partitions.
//!
//! Uses the embedded cluster, because a 0.8.2.2 broker needs many minutes to create such topics.

use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::arguments::Arguments;
use crate::process_usage::{MEBIBYTE, cpu_seconds, peak_resident_bytes};
use crate::rebalance::{OurMember, TOPIC};
use crate::report::{Goal, Report};

const IDLE: Duration = Duration::from_secs(3);

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    for partitions in [100, 1_000, 10_000].map(|count| arguments.scaled(count)) {
        let cluster = EmbeddedCluster::builder().topic(TOPIC, partitions, 1);
        let cluster = cluster.start().unwrap();
        for partition in 0..partitions {
            cluster.produce(TOPIC, partition, ["message"]).unwrap();
        }
        let name = format!("scale, {partitions} partitions");
        let mut add = |figure, value| report.add(&name, figure, Goal::Any, value);
        for round in 0..arguments.rounds {
            let start = Instant::now();
            let mut member = OurMember::start(&cluster.connect_string(), &format!("group-{round}"));
            member.read_lines(partitions as usize);
            add("s to join and read", start.elapsed().as_secs_f64());
            // The member still commits its first positions.
            thread::sleep(Duration::from_secs(1));
            let before = cpu_seconds(member.id()).unwrap();
            thread::sleep(IDLE);
            let used = cpu_seconds(member.id()).unwrap() - before;
            add("% of a core, idle", 100.0 * used / IDLE.as_secs_f64());
            add("MiB", peak_resident_bytes(member.id()).unwrap() / MEBIBYTE);
        }
    }
}
