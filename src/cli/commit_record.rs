//! Decodes the commits in the topic `__consumer_offsets`, as Kafka 0.8.2 to 4.4 write them.
//!
//! Key and value each begin with a version. Like Kafka, we ignore bytes after the last field, and replace invalid
//! UTF-8.

use std::borrow::Cow;

pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The latest version of a value, and the first with a compact string and tagged fields (KIP-482).
const FLEXIBLE_VERSION: i16 = 4;

const TOPIC_ID_TAG: usize = 0;

/// The commit of one partition.
pub(crate) struct CommitRecord<'a> {
    pub(crate) key_version: i16,
    pub(crate) group: Cow<'a, str>,
    pub(crate) topic: Cow<'a, str>,
    pub(crate) partition: i32,
    /// `None` for a tombstone, which deletes the offset.
    pub(crate) value: Option<CommitValue<'a>>,
}

/// The value of a commit. A field is `None` if the version lacks it. A stored -1 stays, because Kafka prints it.
pub(crate) struct CommitValue<'a> {
    pub(crate) version: i16,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) metadata: Cow<'a, str>,
    pub(crate) commit_time: i64,
    pub(crate) expiry_time: Option<i64>,
    pub(crate) topic_id: Option<[u8; 16]>,
}

impl<'a> CommitRecord<'a> {
    /// Returns `None` for a message that is no commit, such as the list of a group's members.
    pub(crate) fn decode(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
    ) -> Result<Option<Self>, String> {
        let Some(key) = key else {
            return Ok(None);
        };
        let mut key = CommitFields(key);
        let key_version = i16::from_be_bytes(key.array("key version")?);
        if !matches!(key_version, 0 | 1) {
            return Ok(None);
        }
        Ok(Some(Self {
            key_version,
            group: key.string("group")?,
            topic: key.string("topic")?,
            partition: i32::from_be_bytes(key.array("partition")?),
            value: value.map(CommitValue::decode).transpose()?,
        }))
    }
}

impl<'a> CommitValue<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Self, String> {
        let mut value = CommitFields(bytes);
        let version = i16::from_be_bytes(value.array("value version")?);
        if !(0..=FLEXIBLE_VERSION).contains(&version) {
            return Err(format!(
                "the commit has value version {version}, but kzc supports 0 to {FLEXIBLE_VERSION}"
            ));
        }
        Ok(Self {
            version,
            offset: i64::from_be_bytes(value.array("offset")?),
            leader_epoch: match version {
                3.. => Some(i32::from_be_bytes(value.array("leader epoch")?)),
                _ => None,
            },
            metadata: match version {
                FLEXIBLE_VERSION => value.compact_string("metadata")?,
                _ => value.string("metadata")?,
            },
            commit_time: i64::from_be_bytes(value.array("commit time")?),
            expiry_time: match version {
                1 => Some(i64::from_be_bytes(value.array("expiry time")?)),
                _ => None,
            },
            topic_id: match version {
                FLEXIBLE_VERSION => value.tagged_topic_id()?,
                _ => None,
            },
        })
    }
}

/// The unread bytes of a key or value. Each read gets the name of its field, for the error.
struct CommitFields<'a>(&'a [u8]);

impl<'a> CommitFields<'a> {
    fn bytes(&mut self, length: usize, field: &str) -> Result<&'a [u8], String> {
        self.0.split_off(..length).ok_or_else(|| damaged(field))
    }

    fn array<const N: usize>(&mut self, field: &str) -> Result<[u8; N], String> {
        self.bytes(N, field)?.try_into().map_err(|_| damaged(field))
    }

    fn string(&mut self, field: &str) -> Result<Cow<'a, str>, String> {
        let length = i16::from_be_bytes(self.array(field)?);
        let length = usize::try_from(length).map_err(|_| damaged(field))?;
        self.bytes(length, field).map(String::from_utf8_lossy)
    }

    /// Reads a string whose prefix is its length plus 1. The prefix 0 means null, which a commit never has.
    fn compact_string(&mut self, field: &str) -> Result<Cow<'a, str>, String> {
        let prefix = self.varint(field)?;
        let length = prefix.checked_sub(1).ok_or_else(|| damaged(field))?;
        self.bytes(length, field).map(String::from_utf8_lossy)
    }

    /// Reads an unsigned number of up to five bytes. Each has seven bits, and its highest bit announces another byte.
    fn varint(&mut self, field: &str) -> Result<usize, String> {
        let mut number = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array(field)?;
            number |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(damaged(field))
    }

    /// Reads all tagged fields, and skips the unknown ones.
    fn tagged_topic_id(&mut self) -> Result<Option<[u8; 16]>, String> {
        let mut topic_id = None;
        for _ in 0..self.varint("number of tags")? {
            let tag = self.varint("tag")?;
            let length = self.varint("tagged field")?;
            let mut content = Self(self.bytes(length, "tagged field")?);
            if tag == TOPIC_ID_TAG {
                topic_id = Some(content.array("topic id")?);
            }
        }
        Ok(topic_id)
    }
}

fn damaged(field: &str) -> String {
    format!("the {field} of the commit is truncated or invalid")
}
