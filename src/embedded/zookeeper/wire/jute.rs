//! Reads and writes records in ZooKeeper's encoding, jute.

use byteorder::{BigEndian, ReadBytesExt, WriteBytesExt};

use crate::embedded::zookeeper::data::node::Stat;
use crate::embedded::zookeeper::data::transaction::Acl;

/// A record with a missing or invalid field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is missing or invalid")]
pub(crate) struct MalformedRecord {
    pub(crate) field: &'static str,
}

/// Reads fields in ZooKeeper's encoding, jute. Never allocates by a length that the client sent.
#[derive(Debug)]
pub(crate) struct RecordReader<'a> {
    rest: &'a [u8],
}

impl<'a> RecordReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn i32(&mut self, field: &'static str) -> Result<i32, MalformedRecord> {
        let number = self.rest.read_i32::<BigEndian>();
        number.map_err(|_| MalformedRecord { field })
    }

    pub(crate) fn i64(&mut self, field: &'static str) -> Result<i64, MalformedRecord> {
        let number = self.rest.read_i64::<BigEndian>();
        number.map_err(|_| MalformedRecord { field })
    }

    pub(crate) fn bool(&mut self, field: &'static str) -> Result<bool, MalformedRecord> {
        let byte = self.rest.read_u8();
        byte.map(|byte| byte != 0)
            .map_err(|_| MalformedRecord { field })
    }

    /// Reads a buffer. Length -1 means `None`.
    pub(crate) fn buffer(
        &mut self,
        field: &'static str,
    ) -> Result<Option<&'a [u8]>, MalformedRecord> {
        let length = self.i32(field)?;
        if length == -1 {
            return Ok(None);
        }
        let length = usize::try_from(length).map_err(|_| MalformedRecord { field })?;
        let buffer = self.rest.split_off(..length);
        buffer.map(Some).ok_or(MalformedRecord { field })
    }

    /// Reads a string. As in Java, invalid UTF-8 is replaced.
    pub(crate) fn string(&mut self, field: &'static str) -> Result<String, MalformedRecord> {
        let bytes = self.buffer(field)?.ok_or(MalformedRecord { field })?;
        Ok(String::from_utf8_lossy(bytes).into_owned())
    }

    pub(crate) fn strings(&mut self, field: &'static str) -> Result<Vec<String>, MalformedRecord> {
        self.vector(field, |reader| reader.string(field))
    }

    pub(crate) fn acl(&mut self, field: &'static str) -> Result<Vec<Acl>, MalformedRecord> {
        self.vector(field, |reader| {
            Ok(Acl {
                permissions: reader.i32(field)?,
                scheme: reader.string(field)?,
                id: reader.string(field)?,
            })
        })
    }

    /// Reads a vector. Length -1 means an empty one.
    fn vector<T>(
        &mut self,
        field: &'static str,
        mut item: impl FnMut(&mut Self) -> Result<T, MalformedRecord>,
    ) -> Result<Vec<T>, MalformedRecord> {
        let count = self.i32(field)?;
        if count < -1 {
            return Err(MalformedRecord { field });
        }
        // Each item needs at least one byte, so a wrong count fails early.
        (0..count).map(|_| item(self)).collect()
    }
}

/// Writes a frame in ZooKeeper's encoding, jute. A write to a `Vec` cannot fail, so its result is ignored.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RecordWriter {
    /// Starts with space for the length.
    bytes: Vec<u8>,
}

const LENGTH: usize = size_of::<i32>();

impl RecordWriter {
    pub(crate) fn new() -> Self {
        Self {
            bytes: vec![0; LENGTH],
        }
    }

    pub(crate) fn i32(mut self, value: i32) -> Self {
        let _ = self.bytes.write_i32::<BigEndian>(value);
        self
    }

    pub(crate) fn i64(mut self, value: i64) -> Self {
        let _ = self.bytes.write_i64::<BigEndian>(value);
        self
    }

    pub(crate) fn bool(mut self, value: bool) -> Self {
        self.bytes.push(u8::from(value));
        self
    }

    pub(crate) fn buffer(self, buffer: Option<&[u8]>) -> Self {
        let Some(buffer) = buffer else {
            return self.i32(-1);
        };
        let mut writer = self.count(buffer.len());
        writer.bytes.extend_from_slice(buffer);
        writer
    }

    pub(crate) fn string(self, text: &str) -> Self {
        self.buffer(Some(text.as_bytes()))
    }

    pub(crate) fn strings<'a>(self, texts: impl ExactSizeIterator<Item = &'a String>) -> Self {
        let writer = self.count(texts.len());
        texts.fold(writer, |writer, text| writer.string(text))
    }

    pub(crate) fn acl(self, entries: &[Acl]) -> Self {
        let writer = self.count(entries.len());
        entries.iter().fold(writer, |writer, entry| {
            let writer = writer.i32(entry.permissions);
            writer.string(&entry.scheme).string(&entry.id)
        })
    }

    pub(crate) fn stat(self, stat: &Stat) -> Self {
        self.i64(stat.czxid)
            .i64(stat.mzxid)
            .i64(stat.ctime)
            .i64(stat.mtime)
            .i32(stat.version)
            .i32(stat.cversion)
            .i32(stat.aversion)
            .i64(stat.ephemeral_owner.unwrap_or(0))
            .i32(stat.data_length)
            .i32(stat.num_children)
            .i64(stat.pzxid)
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        let length = i32::try_from(self.bytes.len() - LENGTH).unwrap_or(i32::MAX);
        for (byte, part) in self.bytes.iter_mut().zip(length.to_be_bytes()) {
            *byte = part;
        }
        self.bytes
    }

    fn count(self, length: usize) -> Self {
        // The conversion cannot fail: all data came in frames of at most 1 MiB.
        self.i32(i32::try_from(length).unwrap_or(i32::MAX))
    }
}
