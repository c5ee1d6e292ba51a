//! Keys and values of the messages in the offsets topic.

use crate::cluster::TopicPartition;
use crate::protocol::{DecodeError, MessageSet, MessageSetBuilder, Reader, Writer};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OffsetKey {
    pub(crate) group: String,
    pub(crate) topic_partition: TopicPartition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OffsetValue {
    pub(crate) offset: i64,
    /// Only in version 3.
    pub(crate) leader_epoch: Option<i32>,
    /// `None` becomes empty in the log.
    pub(crate) metadata: Option<String>,
    /// Milliseconds since 1970.
    pub(crate) commit_timestamp: i64,
    /// Milliseconds since 1970. Only in version 1; `i64::MAX` otherwise.
    pub(crate) expire_timestamp: i64,
}

impl OffsetKey {
    /// Encodes the key in version `schema`. Returns `None` if a name is too long.
    pub(crate) fn encode(&self, schema: i16) -> Option<Vec<u8>> {
        let mut record = Writer::frame(Vec::new());
        record.i16(schema);
        record.string("group", &self.group).ok()?;
        record.string("topic", self.topic_partition.topic()).ok()?;
        record.i32(self.topic_partition.partition());
        without_size(record)
    }

    /// Decodes a key. Returns `None` for a key of another kind, e.g. group metadata.
    pub(crate) fn decode(key: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut record = Reader::of_frame(key, key.len());
        match record.i16("key version")? {
            0 | 1 => {
                let group = record.string("group")?;
                let topic = record.string("topic")?;
                let partition = record.i32("partition")?;
                Ok(Some(Self {
                    group,
                    topic_partition: TopicPartition::new(topic, partition),
                }))
            }
            _ => Ok(None),
        }
    }
}

impl OffsetValue {
    /// Encodes the value in version `schema`, or 3 with a leader epoch. Returns `None` if the metadata is too long.
    pub(crate) fn encode(&self, schema: i16) -> Option<Vec<u8>> {
        let mut record = Writer::frame(Vec::new());
        let schema = self.leader_epoch.map_or(schema, |_| 3);
        record.i16(schema);
        record.i64(self.offset);
        self.leader_epoch
            .into_iter()
            .for_each(|epoch| record.i32(epoch));
        let metadata = self.metadata.as_deref().unwrap_or_default();
        record.string("metadata", metadata).ok()?;
        record.i64(self.commit_timestamp);
        if schema == 1 {
            record.i64(self.expire_timestamp);
        }
        without_size(record)
    }

    /// Decodes a value. Returns `None` for an unknown version.
    pub(crate) fn decode(value: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut record = Reader::of_frame(value, value.len());
        let version = record.i16("value version")?;
        if !(0..=3).contains(&version) {
            return Ok(None);
        }
        let offset = record.i64("offset")?;
        let leader_epoch = match version {
            3 => Some(record.i32("leader_epoch")?).filter(|it| *it >= 0),
            _ => None,
        };
        Ok(Some(Self {
            offset,
            leader_epoch,
            metadata: Some(record.string("metadata")?),
            commit_timestamp: record.i64("commit_timestamp")?,
            expire_timestamp: match version {
                1 => record.i64("expire_timestamp")?,
                _ => i64::MAX,
            },
        }))
    }
}

/// Builds a set with keys and values in version `schema`. Returns `None` if a text is too long.
///
/// A key without a value deletes its offset.
pub(crate) fn record_set(
    mut set: MessageSetBuilder,
    records: &[(OffsetKey, Option<OffsetValue>)],
    schema: i16,
) -> Option<MessageSet> {
    for ((key, value), offset) in records.iter().zip(0..) {
        let value = match value {
            Some(value) => Some(value.encode(schema)?),
            None => None,
        };
        set.message(offset, Some(&key.encode(schema)?), value.as_deref())
            .ok()?;
    }
    set.build().ok()
}

/// Removes the length field, which only frames have.
fn without_size(record: Writer) -> Option<Vec<u8>> {
    let frame = record.finish().ok()?;
    frame.get(4..).map(<[u8]>::to_vec)
}

#[cfg(test)]
mod tests {
    use crate::protocol::tests::recorded;

    use super::*;

    fn key() -> OffsetKey {
        OffsetKey {
            group: "g2".into(),
            topic_partition: TopicPartition::new("plain", 3),
        }
    }

    #[test]
    fn encoded_records_decode_to_the_same_values() {
        for schema in [0, 1] {
            let encoded = key().encode(schema).unwrap();
            assert_eq!(OffsetKey::decode(&encoded).unwrap(), Some(key()));
            let value = OffsetValue {
                offset: 7,
                leader_epoch: None,
                metadata: Some("why".into()),
                commit_timestamp: 1000,
                expire_timestamp: if schema == 0 { i64::MAX } else { 2000 },
            };
            let encoded = value.encode(schema).unwrap();
            assert_eq!(OffsetValue::decode(&encoded).unwrap(), Some(value));
        }
    }

    #[test]
    fn decodes_the_records_of_every_version() {
        let index = include_str!("../../../../tests/fixtures/vectors/offsets-topic-records.json");
        let index: serde_json::Value = serde_json::from_str(index).unwrap();
        for entry in index.as_array().unwrap() {
            let (name, meaning) = (&entry["name"], &entry["meaning"]);
            let key = OffsetKey::decode(&bytes(&entry["key_hex"]).unwrap()).unwrap();
            let Some(topic) = meaning["topic"].as_str() else {
                assert_eq!(key, None, "{name}");
                continue;
            };
            let key = key.unwrap();
            assert_eq!(key.group, meaning["group"], "{name}");
            assert_eq!(key.topic_partition.topic(), topic, "{name}");
            assert_eq!(key.topic_partition.partition(), meaning["partition"]);
            let Some(value) = bytes(&entry["value_hex"]) else {
                assert_eq!(meaning["deleted"], true, "{name}");
                continue;
            };
            let stored = OffsetValue::decode(&value).unwrap().unwrap();
            assert_eq!(stored.offset, meaning["offset"], "{name}");
            assert_eq!(stored.metadata.unwrap(), meaning["metadata"], "{name}");
            let committed = meaning
                .get("commit_timestamp")
                .unwrap_or(&meaning["timestamp"]);
            assert_eq!(stored.commit_timestamp, *committed, "{name}");
            let expiry = meaning["expire_timestamp"].as_i64();
            assert_eq!(
                stored.expire_timestamp,
                expiry.unwrap_or(i64::MAX),
                "{name}"
            );
        }
    }

    fn bytes(hex: &serde_json::Value) -> Option<Vec<u8>> {
        Some(recorded::from_hex(hex.as_str()?))
    }

    #[test]
    fn skips_records_of_other_kinds_and_rejects_damaged_ones() {
        assert_eq!(OffsetKey::decode(&[0, 2, 0, 1, b'g']).unwrap(), None);
        assert_eq!(OffsetValue::decode(&[0, 9]).unwrap(), None);
        assert!(OffsetKey::decode(&[0, 0, 0, 9, b'g']).is_err());
        assert!(OffsetValue::decode(&[0]).is_err());
    }
}
