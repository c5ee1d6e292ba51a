//! Stores offsets in Kafka and ZooKeeper.

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StoredOffsets};

/// The offset store for `dual.commit.enabled`. Lets a group move to another store member by member.
///
/// Unlike Kafka 0.8.2.2, the first commit also writes the unchanged offsets, so that both stores have all of them.
pub(crate) struct DualOffsets<K, Z> {
    pub(crate) kafka: K,
    pub(crate) zookeeper: Z,
}

impl<K: OffsetStore, Z: OffsetStore> OffsetStore for DualOffsets<K, Z> {
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        let of_kafka = self.kafka.fetch(partitions, call)?;
        Ok(of_kafka.merged(self.zookeeper.fetch(partitions, call)?))
    }

    fn peek(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        let of_kafka = self.kafka.peek(partitions, call)?;
        Ok(of_kafka.merged(self.zookeeper.peek(partitions, call)?))
    }

    /// Commits to ZooKeeper only the offsets that Kafka has stored.
    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let mut results = self.kafka.commit(offsets, call)?;
        let stored: Vec<(TopicPartition, i64)> = offsets
            .iter()
            .zip(&results)
            .filter(|(_, result)| result.is_ok())
            .map(|(offset, _)| offset.clone())
            .collect();
        let second = self.zookeeper.commit(&stored, call)?;
        let places = results.iter_mut().filter(|result| result.is_ok());
        for (place, result) in places.zip(second) {
            *place = result;
        }
        Ok(results)
    }

    fn disconnect(&self) {
        self.kafka.disconnect();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use parking_lot::Mutex;

    use crate::offsets::offset_store::StartOffset;
    use crate::thread::Stopper;

    use super::*;

    /// A store that rejects some partitions.
    #[derive(Default)]
    struct Place {
        stored: Mutex<HashMap<TopicPartition, StartOffset>>,
        refused: Vec<i32>,
    }

    impl Place {
        fn new(stored: &[(i32, i64)], refused: &[i32]) -> Self {
            let stored = stored
                .iter()
                .map(|(number, offset)| (partition(*number), StartOffset::At(*offset)));
            Self {
                stored: Mutex::new(stored.collect()),
                refused: refused.to_vec(),
            }
        }
    }

    impl OffsetStore for Place {
        fn fetch(
            &self,
            partitions: &[TopicPartition],
            _call: &OffsetCall,
        ) -> Result<StoredOffsets, Error> {
            let stored = self.stored.lock();
            let found = partitions
                .iter()
                .filter_map(|it| Some((it.clone(), *stored.get(it)?)));
            Ok(found.collect())
        }

        fn commit(
            &self,
            offsets: &[(TopicPartition, i64)],
            _call: &OffsetCall,
        ) -> Result<Vec<Result<(), Error>>, Error> {
            let results = offsets.iter().map(|(partition, offset)| {
                if self.refused.contains(&partition.partition()) {
                    return Err(Error::GroupChanged);
                }
                let stored = StartOffset::At(*offset);
                self.stored.lock().insert(partition.clone(), stored);
                Ok(())
            });
            Ok(results.collect())
        }
    }

    fn partition(number: i32) -> TopicPartition {
        TopicPartition::new("orders", number)
    }

    #[test]
    fn uses_the_larger_of_two_stored_offsets() {
        let dual = DualOffsets {
            kafka: Place::new(&[(0, 5), (1, 7), (2, 0), (5, 100)], &[]),
            zookeeper: Place::new(&[(0, 6), (1, 2), (3, 9)], &[]),
        };
        let stopper = Stopper::new();
        let call = OffsetCall::new(None, &stopper.signal());
        let all = [0, 1, 2, 3, 4, 5].map(partition);
        let unusable = StartOffset::Unusable;
        let (at, all_of_zookeeper) = (StartOffset::At, &dual.zookeeper.stored);
        all_of_zookeeper.lock().insert(partition(5), unusable);
        let expected = [
            (0, at(6)),
            (1, at(7)),
            (2, at(0)),
            (3, at(9)),
            (5, unusable),
        ]
        .map(|(it, offset)| (partition(it), offset));
        assert_eq!(
            dual.fetch(&all, &call).unwrap().offsets,
            HashMap::from(expected)
        );
    }

    #[test]
    fn writes_to_zookeeper_only_offsets_that_kafka_stored() {
        let dual = DualOffsets {
            kafka: Place::new(&[], &[1]),
            zookeeper: Place::new(&[], &[2]),
        };
        let stopper = Stopper::new();
        let call = OffsetCall::new(None, &stopper.signal());
        let offsets = [0, 1, 2].map(|number| (partition(number), 10));
        let results = dual.commit(&offsets, &call).unwrap();
        let is_ok: Vec<bool> = results.iter().map(Result::is_ok).collect();
        assert_eq!(is_ok, [true, false, false]);
        let stored = |place: &Place| {
            let mut stored: Vec<i32> = place
                .stored
                .lock()
                .keys()
                .map(|it| it.partition())
                .collect();
            stored.sort_unstable();
            stored
        };
        assert_eq!(stored(&dual.kafka), [0, 2]);
        assert_eq!(stored(&dual.zookeeper), [0]);
    }
}
