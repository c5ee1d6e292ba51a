//! Converts produced message sets to the form in which a broker stores them.
//!
//! An *entry* of a set is one message, a compressed wrapper of several, or a batch of format 2. Suppose that a wrapper
//! of three messages arrives at a log that ends at offset 7:
//!
//! - If it has the log's format and the relative offsets 0, 1 and 2, the broker *keeps* its content, and writes the new
//!   offset into its header (KIP-31). That needs format 1 or 2.
//! - Otherwise the broker *rebuilds* it: it encodes the messages again, with the offsets 7, 8 and 9.

use bytes::Bytes;

use crate::embedded::broker::log::replica_log::StoredEntry;
use crate::error::ErrorCode;
use crate::protocol::{
    Codec, ConversionError, Entry, EntryCursor, MessageFormat, MessageSet, OuterEntries, SetEnd,
    put, rebuild, set_log_append_time,
};

/// The settings by which one broker stores a produced set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendRules {
    /// `message.max.bytes`. Limits each entry, both as it arrives and after it is rebuilt.
    pub(crate) max_bytes: usize,
    /// The format in which messages are stored.
    pub(crate) format: MessageFormat,
    /// The newest format that the broker can read.
    pub(crate) newest_format: MessageFormat,
    /// Whether the broker knows the codec zstd.
    pub(crate) has_zstd: bool,
    /// Whether sets are stored as by Kafka 0.8 and 0.9.
    pub(crate) is_before_0_10: bool,
    /// The new timestamp of the messages, in milliseconds since 1970. `None` keeps those of the producer.
    pub(crate) log_append_time: Option<i64>,
    pub(crate) source: AppendSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendSource {
    /// Messages, which the broker checks.
    Producer,
    /// The control batch that ends a transaction.
    Marker,
}

#[derive(Debug)]
pub(crate) struct AssignedSet {
    pub(crate) entries: Vec<StoredEntry>,
    /// The offset after the last message.
    pub(crate) log_end: i64,
}

/// The content of a valid entry.
struct Inspected {
    codec: Option<Codec>,
    messages: i64,
    /// Whether the offsets of the messages follow from that of the entry, so that the entry can be kept.
    is_relative: bool,
}

impl AppendRules {
    /// Checks the messages of `set`, and assigns their offsets from `next_offset` on.
    ///
    /// An incomplete last entry is dropped, and a producer's control batch is rejected.
    pub(crate) fn assign(
        &self,
        set: &MessageSet,
        next_offset: i64,
    ) -> Result<AssignedSet, ErrorCode> {
        let mut assigned = AssignedSet {
            entries: Vec::new(),
            log_end: next_offset,
        };
        if self.source == AppendSource::Marker {
            self.keep(set.as_bytes(), MessageFormat::V2, 1, &mut assigned);
        } else if self.is_before_0_10 {
            let codec = self.inspect_before_0_10(set)?;
            self.rebuild(set.clone(), codec, &mut assigned)?;
        } else {
            self.assign_each(set, &mut assigned)?;
        }
        Ok(assigned)
    }

    /// Appends `set` entry by entry, as brokers do from 0.10 on.
    fn assign_each(&self, set: &MessageSet, assigned: &mut AssignedSet) -> Result<(), ErrorCode> {
        // Consecutive single messages in another format are rebuilt together, so that format 2 gets one batch.
        let mut pending = Vec::new();
        let mut entries = OuterEntries::new(set.as_bytes());
        for entry in &mut entries {
            let bytes = set.as_bytes().get(entry.position..entry.end());
            let bytes = bytes.unwrap_or_default();
            self.check_size(bytes.len())?;
            let format = MessageFormat::of_magic(entry.magic());
            let format = format.filter(|format| *format <= self.newest_format);
            let format = format.ok_or(ErrorCode::CorruptMessage)?;
            let content = self.inspect(bytes, entry.offset, format)?;
            let is_single_message = content.codec.is_none() && format < MessageFormat::V2;
            if is_single_message && format != self.format {
                pending.extend_from_slice(bytes);
                continue;
            }
            // Any pending messages came before this entry, so they get their offsets first.
            self.rebuild(std::mem::take(&mut pending).into(), None, assigned)?;
            if format == self.format && content.is_relative {
                self.keep(bytes, format, content.messages, assigned);
            } else {
                self.rebuild(bytes.to_vec().into(), content.codec, assigned)?;
            }
        }
        // An entry that claims an impossibly small size is corrupt. One that is only cut off is dropped.
        if matches!(entries.end(), SetEnd::TooShort { .. }) {
            return Err(ErrorCode::CorruptMessage);
        }
        self.rebuild(pending.into(), None, assigned)
    }

    /// Checks a set, and returns its last codec.
    ///
    /// As in Kafka 0.8.2.2: messages in a later format are corrupt, and with any compressed message, the whole set
    /// becomes one compressed message.
    fn inspect_before_0_10(&self, set: &MessageSet) -> Result<Option<Codec>, ErrorCode> {
        let set = set.as_bytes();
        if OuterEntries::new(set).any(|entry| entry.magic() != MessageFormat::V0.magic()) {
            return Err(ErrorCode::CorruptMessage);
        }
        let mut cursor = EntryCursor::outer();
        let mut start = 0;
        let mut codec = None;
        while let Some(entry) = cursor.next(set) {
            if let Entry::Wrapper(wrapper) = entry.map_err(|_| ErrorCode::CorruptMessage)? {
                codec = Some(wrapper.codec);
            }
            self.check_size(cursor.position().saturating_sub(start))?;
            start = cursor.position();
        }
        Ok(codec)
    }

    fn check_size(&self, size: usize) -> Result<(), ErrorCode> {
        if size > self.max_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
        Ok(())
    }

    /// Checks one entry, whose offset field is `offset`.
    fn inspect(
        &self,
        entry: &[u8],
        offset: i64,
        format: MessageFormat,
    ) -> Result<Inspected, ErrorCode> {
        let corrupt = |_| ErrorCode::CorruptMessage;
        let mut cursor = EntryCursor::outer();
        let first = cursor.next(entry).transpose().map_err(corrupt)?;
        // The cursor skips a control batch, so this rejects it like an empty one.
        let first = first.ok_or(ErrorCode::CorruptMessage)?;
        let Entry::Wrapper(wrapper) = first else {
            let content = scan_messages(&mut EntryCursor::outer(), entry, offset)?;
            if format == MessageFormat::V2 {
                check_record_count(entry, &content)?;
            }
            return Ok(content);
        };
        if wrapper.codec == Codec::Zstd && (format < MessageFormat::V2 || !self.has_zstd) {
            return Err(ErrorCode::UnsupportedCompressionType);
        }
        let mut inner = Vec::new();
        let limit = MessageSet::DEFAULT_LIMIT;
        let opened = cursor.open(&wrapper, entry, limit, &mut inner);
        let (mut opened, size) = opened.map_err(corrupt)?;
        inner.truncate(size);
        let mut content = scan_messages(&mut opened, &inner, offset)?;
        content.codec = Some(wrapper.codec);
        match format {
            // Format 0 has absolute offsets inside a wrapper.
            MessageFormat::V0 => content.is_relative = false,
            // The cursor has made the offsets absolute, so read the encoded ones, which must count from 0.
            MessageFormat::V1 => {
                let mut offsets = OuterEntries::new(&inner).map(|entry| entry.offset);
                content.is_relative = (0..content.messages).all(|n| offsets.next() == Some(n));
            }
            MessageFormat::V2 => check_record_count(entry, &content)?,
        }
        Ok(content)
    }

    /// Appends a copy of `entry` with a new offset, and with the broker's timestamp if there is one.
    fn keep(&self, entry: &[u8], format: MessageFormat, messages: i64, assigned: &mut AssignedSet) {
        let first = assigned.log_end;
        assigned.log_end = first.saturating_add(messages);
        let last_offset = assigned.log_end.saturating_sub(1);
        let mut bytes = entry.to_vec();
        let offset = match format {
            MessageFormat::V0 | MessageFormat::V1 => last_offset,
            MessageFormat::V2 => first,
        };
        put(&mut bytes, 0, &offset.to_be_bytes());
        if let Some(time) = self.log_append_time {
            set_log_append_time(&mut bytes, format, time);
        }
        assigned.entries.push(StoredEntry {
            last_offset,
            bytes: Bytes::from(bytes),
        });
    }

    /// Appends the messages of `set`, encoded again in the log's format. An empty set appends nothing.
    fn rebuild(
        &self,
        set: MessageSet,
        codec: Option<Codec>,
        assigned: &mut AssignedSet,
    ) -> Result<(), ErrorCode> {
        let next = &mut assigned.log_end;
        let rebuilt = rebuild(&set, codec, self.format, self.log_append_time, |_| {
            let offset = *next;
            *next = next.saturating_add(1);
            Some(offset)
        });
        let rebuilt = rebuilt.map_err(|error| {
            debug!("rejected a produced set: {error}");
            match error {
                ConversionError::Corrupt(_) => ErrorCode::CorruptMessage,
                ConversionError::Codec(_) => ErrorCode::UnsupportedCompressionType,
                ConversionError::Refused(_) => ErrorCode::MessageTooLarge,
            }
        })?;
        let bytes = Bytes::copy_from_slice(rebuilt.as_bytes());
        for entry in OuterEntries::new(&bytes) {
            self.check_size(entry.size())?;
            assigned.entries.push(StoredEntry {
                last_offset: entry.last_offset(),
                bytes: bytes.slice(entry.position..entry.end()),
            });
        }
        Ok(())
    }
}

/// Counts the uncompressed messages of one entry. Their offsets are relative if they are consecutive from `first` on.
fn scan_messages(cursor: &mut EntryCursor, set: &[u8], first: i64) -> Result<Inspected, ErrorCode> {
    let mut messages = 0_i64;
    let mut is_relative = true;
    while let Some(entry) = cursor.next(set) {
        match entry.map_err(|_| ErrorCode::CorruptMessage)? {
            Entry::Message(message) => {
                is_relative &= message.offset == first.saturating_add(messages);
                messages = messages.saturating_add(1);
            }
            // Only brokers up to 0.9 accept nested sets.
            Entry::Wrapper(_) => return Err(ErrorCode::CorruptMessage),
        }
    }
    Ok(Inspected {
        codec: None,
        messages,
        is_relative,
    })
}

/// Rejects a batch of format 2 unless it has one record for each offset in the range of its header.
fn check_record_count(batch: &[u8], content: &Inspected) -> Result<(), ErrorCode> {
    let declared_count = OuterEntries::new(batch).next().map(|header| {
        let last_delta = header.last_offset().saturating_sub(header.offset);
        last_delta.saturating_add(1)
    });
    if content.is_relative && declared_count == Some(content.messages) {
        Ok(())
    } else {
        Err(ErrorCode::CorruptMessage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::MessageSetBuilder;

    /// Assigns offsets like Kafka 0.8.2.2.
    fn assign(set: &MessageSet, next: i64, max_bytes: usize) -> Result<AssignedSet, ErrorCode> {
        let rules = AppendRules {
            max_bytes,
            format: MessageFormat::V0,
            newest_format: MessageFormat::V0,
            has_zstd: true,
            is_before_0_10: true,
            source: AppendSource::Producer,
            log_append_time: None,
        };
        rules.assign(set, next)
    }

    fn set(codec: Option<Codec>, values: &[&str]) -> MessageSet {
        let mut builder = match codec {
            Some(codec) => MessageSetBuilder::compressed(codec),
            None => MessageSetBuilder::new(),
        };
        for value in values {
            builder.message(0, None, Some(value.as_bytes())).unwrap();
        }
        builder.build().unwrap()
    }

    fn nested(codec: Codec, sets: &[MessageSet]) -> MessageSet {
        let mut builder = MessageSetBuilder::compressed(codec);
        for set in sets {
            builder.entries(set);
        }
        builder.build().unwrap()
    }

    /// Offsets and values as a consumer reads them.
    fn messages(assigned: &AssignedSet) -> Vec<(i64, String)> {
        let bytes: Vec<&[u8]> = assigned.entries.iter().map(|e| &e.bytes[..]).collect();
        let set = MessageSet::from(bytes.concat());
        set.messages()
            .map(|message| {
                let message = message.unwrap();
                let value = message.value.unwrap().to_vec();
                (message.offset, String::from_utf8(value).unwrap())
            })
            .collect()
    }

    fn numbered(first: i64, values: &[&str]) -> Vec<(i64, String)> {
        (first..)
            .zip(values.iter().map(|v| v.to_string()))
            .collect()
    }

    #[test]
    fn plain_messages_keep_their_entries() {
        let assigned = assign(&set(None, &["a", "b", "c"]), 7, 100).unwrap();
        assert_eq!(messages(&assigned), numbered(7, &["a", "b", "c"]));
        let offsets: Vec<i64> = assigned.entries.iter().map(|e| e.last_offset).collect();
        assert_eq!((offsets, assigned.log_end), (vec![7, 8, 9], 10));
    }

    #[test]
    fn compressed_messages_are_numbered_within_their_wrapper() {
        for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4] {
            let assigned = assign(&set(Some(codec), &["a", "b"]), 7, 1000).unwrap();
            assert_eq!(messages(&assigned), numbered(7, &["a", "b"]));
            assert_eq!(assigned.entries.len(), 1);
            assert_eq!((assigned.entries[0].last_offset, assigned.log_end), (8, 9));
        }
    }

    #[test]
    fn nested_and_mixed_sets_become_one_wrapper() {
        let inner = [set(Some(Codec::Gzip), &["a", "b"]), set(None, &["c"])];
        let both = [
            nested(Codec::Snappy, &inner).as_bytes(),
            set(None, &["d"]).as_bytes(),
        ]
        .concat();
        let assigned = assign(&MessageSet::from(both), 0, 1000).unwrap();
        assert_eq!(messages(&assigned), numbered(0, &["a", "b", "c", "d"]));
        assert_eq!(assigned.entries.len(), 1);
    }

    #[test]
    fn an_empty_set_and_an_incomplete_entry_append_nothing() {
        let assigned = assign(&MessageSet::default(), 7, 100).unwrap();
        assert_eq!((assigned.entries.len(), assigned.log_end), (0, 7));
        let whole = set(None, &["a", "b"]);
        let cut = MessageSet::from(whole.as_bytes()[..whole.len() - 1].to_vec());
        let assigned = assign(&cut, 7, 100).unwrap();
        assert_eq!(messages(&assigned), numbered(7, &["a"]));
    }

    #[test]
    fn messages_in_a_later_format_are_rejected() {
        for format in [MessageFormat::V1, MessageFormat::V2] {
            let mut builder = MessageSetBuilder::new().in_format(format);
            builder.message(0, None, Some(b"a")).unwrap();
            let later = builder.build().unwrap();
            let both = [set(None, &["b"]).as_bytes(), later.as_bytes()].concat();
            let code = assign(&MessageSet::from(both), 0, 1000).unwrap_err();
            assert_eq!(code, ErrorCode::CorruptMessage);
        }
    }

    #[test]
    fn damaged_and_too_large_messages_are_rejected() {
        let whole = set(None, &["a", "b"]);
        let mut damaged = whole.as_bytes().to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        let code = assign(&MessageSet::from(damaged), 0, 100).unwrap_err();
        assert_eq!(code, ErrorCode::CorruptMessage);
        let short = MessageSet::from(vec![0; 20]);
        let code = assign(&short, 0, 100).unwrap_err();
        assert_eq!(code, ErrorCode::CorruptMessage);
        let code = assign(&whole, 0, 26).unwrap_err();
        assert_eq!(code, ErrorCode::MessageTooLarge);
        assert!(assign(&whole, 0, 27).is_ok());
    }
}
