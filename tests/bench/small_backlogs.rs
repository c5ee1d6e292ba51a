//! The fetches that each reader needs for many small backlogs, with a round trip of 20 ms.
//!
//! The messages fill ten responses. Only the fetches for the first 99 % of the bytes count, because a reader polls at
//! the end of the logs while its application still reads.

use std::time::Duration;

use tempfile::TempDir;

use crate::arguments::Arguments;
use crate::reader::Reader;
use crate::report::Report;
use crate::support::KRaftNode;
use crate::topic::{self, Topic};
use crate::{peers, slow_link};

pub(crate) const NAME: &str = "small backlogs";

pub(crate) fn run(node: &KRaftNode, arguments: &Arguments, report: &mut Report) {
    let topic = Topic {
        label: NAME,
        partitions: arguments.scaled(300),
        settings: &["linger.ms=10000"],
        ..topic::SMALL
    };
    let (broker, messages) = (node.address(), 300 * topic.partitions);
    topic::create(&broker, &topic.name(), topic.partitions);
    // With a rate, each partition gets the same number of messages.
    let writer = topic.writer(&broker, messages, i32::MAX, i32::MAX);
    writer.run(TempDir::new().unwrap().path(), Duration::from_mins(5));
    let mut readers = [
        Reader::ours("loop"),
        peers::java(),
        peers::librdkafka(true),
        peers::franz(),
    ];
    for _ in 0..arguments.rounds {
        for reader in &mut readers {
            let (relay, traffic) = slow_link::start_counting(&broker);
            let brokers = format!("bootstrap.servers={relay}");
            let settings = [
                &brokers,
                "auto.offset.reset=earliest",
                "fetch.max.bytes=1048576",
            ];
            reader.join(&topic.name(), &settings);
            reader.wait_for(|it| it.messages >= messages);
            reader.leave();
            let fetches = traffic.lock().fetches_for_percent(99);
            report.add(NAME, &format!("fetches, {}", reader.name), fetches as f64);
        }
    }
}
