//! Selects the partition of a key, like other producers.

use crate::cluster::java_hash;

/// The hash that selects the partition of a key.
///
/// Choose the one of the topic's other or former producers. With another hash, most keys move to another partition,
/// so their messages lose their order. Kafka's producers differ, so there is no default.
///
/// A program cannot choose the partition itself, so it cannot match a custom `partitioner.class`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Partitioner {
    /// Matches the Scala `Producer` from Kafka 0.8.2 on, with keys of type `String`, in UTF-8.
    ///
    /// Kafka 0.8.1.1 selects other partitions for many keys, and so does the console producer of 0.8.2.2.
    HashCode,
    /// Matches Java's `KafkaProducer`. Use it for a new topic.
    Murmur2,
    /// Matches librdkafka, and so kcat and the crate rdkafka.
    Crc32,
}

impl Partitioner {
    /// Selects one of `partitions`, which contains all partitions in order. Returns `None` if it is empty.
    pub(super) fn select(self, key: &[u8], partitions: &[i32]) -> Option<i32> {
        let hash = match self {
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Self::Crc32 => crc32fast::hash(key),
            // As in Java: invalid UTF-8 counts as U+FFFD, and `i32::MIN` as 0.
            Self::HashCode => java_hash(&String::from_utf8_lossy(key)).unsigned_abs() & 0x7fff_ffff,
        };
        let index = usize::try_from(hash).ok()?.checked_rem(partitions.len())?;
        partitions.get(index).copied()
    }
}

/// MurmurHash2 with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    let scramble = |word: u32| word.wrapping_mul(0x5bd1_e995);
    let (words, tail) = key.as_chunks();
    let mut hash = SEED ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    for word in words {
        let word = scramble(u32::from_le_bytes(*word));
        hash = scramble(hash) ^ scramble(word ^ (word >> 24));
    }
    if !tail.is_empty() {
        let word = tail
            .iter()
            .rfold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = scramble(hash ^ word);
    }
    hash = scramble(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_code_selects_partitions_like_kafka_0_8_2_2() {
        let select = |key: &[u8]| Partitioner::HashCode.select(key, &[0, 1, 2, 5]);
        assert_eq!(select(b"a"), Some(1));
        assert_eq!(select(b"hello"), Some(2));
        assert_eq!(select(b"polygenelubricants"), Some(0));
        assert_eq!(select(b"c"), Some(5));
        assert!(select(&[0xff, 0xfe]).is_some());
        assert_eq!(Partitioner::HashCode.select(b"a", &[]), None);
    }

    #[test]
    fn murmur2_equals_that_of_kafka() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("abc", 479_470_107),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
    }

    #[test]
    fn crc32_uses_all_bits_of_the_checksum() {
        // The checksum is 0xcbf43926, which is 3,421,780,262.
        let partitions = Vec::from_iter(0..1000);
        assert_eq!(
            Partitioner::Crc32.select(b"123456789", &partitions),
            Some(262)
        );
    }
}
