//! A broker that sends more than the fetch size in each partition.

use crate::protocol::{
    Codec, MessageFormat, MessageSet, MessageSetBuilder, NewMessage, OffsetTime, RequiredAcks,
};
use crate::support::Random;
use crate::tests::kit::*;

const MIB: i32 = 1 << 20;

/// The timestamp at which the reader starts.
const START: i64 = 1_500_000_000_000;

#[test]
fn a_slow_stream_reads_sets_that_exceed_its_queue() {
    for codec in [None, Some(Codec::Snappy)] {
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().topic(TOPIC, 8, 1));
            let partitions = Vec::from_iter((0..8).map(orders));
            let [first, later] = [START - 1, START].map(|time| batch(codec, time));
            for partition in &partitions {
                for set in [&first].into_iter().chain([&later; 32]) {
                    cluster
                        .produce_set(partition, set, RequiredAcks::All)
                        .unwrap();
                }
            }
            // The first set of each partition has 3 MiB.
            cluster.set_fetch_excess(0, 2 * MIB);
            let connector = connect(config(&cluster).queued_max_bytes((2 * MIB).into()));

            let times = partitions
                .into_iter()
                .map(|it| (it, OffsetTime::Timestamp(START)));
            let starts = connector.offsets_for_times(times).unwrap();
            let ranges = starts.into_iter().map(|(it, start)| (it, start..66));
            let mut streams = connector
                .create_message_streams_for_ranges(ranges, 1)
                .unwrap();
            let mut offsets = vec![Vec::new(); 8];
            for message in streams.remove(0) {
                let message = message.unwrap();
                offsets[usize::try_from(message.partition()).unwrap()].push(message.offset());
                sleep(millis(10));
            }
            assert_eq!(offsets, vec![Vec::from_iter(1..66); 8], "{codec:?}");
            assert_no_warning(&connector);
        });
    }
}

/// Returns a batch of 100 kB, even with compression. Its two messages have `first_time` and [`START`].
fn batch(codec: Option<Codec>, first_time: i64) -> MessageSet {
    let set = codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
    let (mut set, mut random) = (set.in_format(MessageFormat::V2), Random::new(1));
    for (offset, time) in [(0, first_time), (1, START)] {
        let value = Vec::from_iter((0..6250).flat_map(|_| random.number().to_be_bytes()));
        let message = NewMessage {
            value: Some(&value),
            timestamp: Some(time),
            ..NewMessage::default()
        };
        set.add(offset, &message).unwrap();
    }
    set.build().unwrap()
}
