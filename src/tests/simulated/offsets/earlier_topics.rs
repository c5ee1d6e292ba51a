//! Offsets that have outlasted their topic.

use crate::config::{AutoOffsetReset, OffsetsStorage};
use crate::tests::simulated::harness::*;

#[test]
fn one_old_offset_starts_all_partitions_at_their_beginning() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = config(&cluster).offsets_storage(OffsetsStorage::Kafka);
        let earlier = connect(config.clone());
        let mut streams = earlier.create_message_streams_for([orders(0)], 1).unwrap();
        take(&mut streams[0], 2);
        assert_eq!(streams[0].commit().unwrap(), [(orders(0), 2)]);
        earlier.shutdown();

        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_topic(TOPIC, 2, 1).unwrap();
        cluster.produce(TOPIC, 0, ["a"]).unwrap();
        cluster.produce(TOPIC, 1, ["b"]).unwrap();
        let (_connector, mut stream) = join(config.auto_offset_reset(AutoOffsetReset::Largest));
        let mut values = take(&mut stream, 2);
        values.sort();
        assert_eq!(values, ["a", "b"]);
    });
}
