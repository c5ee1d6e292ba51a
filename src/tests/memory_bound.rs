//! Checks the memory formula in the documentation of `queued.max.bytes`.

use std::sync::{Arc, Barrier};
use std::thread;

use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::protocol::{Codec, MessageFormat, MessageSet, MessageSetBuilder, RequiredAcks};
use crate::tests::own_process;
use crate::tests::own_process::MEMORY;
use crate::{ConsumerConfig, ConsumerConnector, TopicPartition};

const MIB: usize = 1 << 20;
const STREAMS: usize = 4;

/// Memory for the responses of the brokers, which run in the same process.
const OF_BROKERS: usize = 24 * MIB;

#[test]
fn memory_stays_within_the_documented_formula() {
    own_process::run(
        "tests::memory_bound::memory_stays_within_the_documented_formula",
        measure,
    );
}

/// Measures the memory while each stream holds an unpacked message of 60 MiB.
fn measure() {
    let partitions = i32::try_from(STREAMS).unwrap();
    let cluster = EmbeddedCluster::builder()
        .version(BrokerVersion::V2_3)
        .topic("t", partitions, 1)
        .message_max_bytes(2 * MIB)
        .start()
        .unwrap();
    let compressed = MessageSetBuilder::compressed(Codec::Zstd);
    let large = set(compressed, 60 * MIB);
    let plain = set(MessageSetBuilder::new(), MIB - 1000);
    for partition in 0..partitions {
        let partition = TopicPartition::new("t", partition);
        for set in [&large, &plain, &plain, &plain] {
            let acks = RequiredAcks::All;
            cluster.produce_set(&partition, set, acks).unwrap();
        }
    }
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let config = ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("g")
        .set("auto.offset.reset", "smallest")
        .set("fetch.message.max.bytes", MIB.to_string())
        .set("queued.max.bytes", MIB.to_string());
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    let mut streams = connector.create_message_streams([("t", STREAMS)]).unwrap();
    let all_hold_one = Arc::new(Barrier::new(STREAMS));
    let readers: Vec<_> = streams
        .remove("t")
        .unwrap()
        .into_iter()
        .map(|mut stream| {
            let all_hold_one = Arc::clone(&all_hold_one);
            thread::spawn(move || {
                let first = stream.next().unwrap().unwrap();
                all_hold_one.wait();
                assert_eq!(first.value().unwrap().len(), 60 * MIB);
                drop(first);
                for _ in 0..3 {
                    stream.next().unwrap().unwrap();
                }
                // A drop would end the other streams.
                stream
            })
        })
        .collect();
    let _streams = Vec::from_iter(readers.into_iter().map(|it| it.join().unwrap()));
    let peak = MEMORY.peak_usage() - before;
    assert!(peak > STREAMS * 60 * MIB, "{peak}");
    let [queued, set, unpacked, fetchers] = [MIB, MIB, 64 * MIB, 1];
    let most = 2 * queued + STREAMS * (set + unpacked) + fetchers * set;
    assert!(
        peak <= most + OF_BROKERS,
        "{peak} bytes, {most} are documented"
    );
}

fn set(builder: MessageSetBuilder, size: usize) -> MessageSet {
    let mut builder = builder.in_format(MessageFormat::V2);
    builder.message(0, None, Some(&vec![0; size])).unwrap();
    builder.build().unwrap()
}
