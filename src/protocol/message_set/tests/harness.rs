//! Builds, damages and reads message sets.

use super::*;

pub(super) const CODECS: [Codec; 3] = [Codec::Gzip, Codec::Snappy, Codec::Lz4];

/// Uncompressed messages `0`, `1`, ... at the given offsets.
pub(super) fn plain(offsets: std::ops::Range<i64>) -> MessageSet {
    let mut builder = MessageSetBuilder::new();
    for offset in offsets {
        let value = offset.to_string();
        builder
            .message(offset, None, Some(value.as_bytes()))
            .unwrap();
    }
    builder.build().unwrap()
}

/// The entries of `set` in a wrapper.
pub(super) fn wrapped(codec: Codec, set: &MessageSet) -> MessageSet {
    let mut builder = MessageSetBuilder::compressed(codec);
    builder.entries(set);
    builder.build().unwrap()
}

/// Concatenates sets.
pub(super) fn joined(sets: &[&MessageSet]) -> MessageSet {
    let bytes: Vec<&[u8]> = sets.iter().map(|set| set.as_bytes()).collect();
    MessageSet::from(bytes.concat())
}

/// Flips a bit of the byte at `position`.
pub(super) fn damaged(set: &MessageSet, position: usize) -> MessageSet {
    let mut bytes = set.as_bytes().to_vec();
    bytes[position] ^= 1;
    MessageSet::from(bytes)
}

/// A wrapper with any content.
pub(super) fn wrapper_of(codec: Codec, offset: i64, inner: &[u8]) -> MessageSet {
    let payload = codec.compress(MessageFormat::V0, inner).unwrap();
    let mut builder = MessageSetBuilder::new();
    builder.message(offset, None, Some(&payload)).unwrap();
    let mut bytes = builder.build().unwrap().as_bytes().to_vec();
    bytes[17] = codec.attributes();
    with_checksum(bytes)
}

/// Corrects the checksum of a single entry.
pub(super) fn with_checksum(mut entry: Vec<u8>) -> MessageSet {
    let checksum = crc32fast::hash(&entry[16..]);
    entry[12..16].copy_from_slice(&checksum.to_be_bytes());
    MessageSet::from(entry)
}

pub(super) fn offsets(set: &MessageSet) -> Vec<i64> {
    set.messages()
        .map(|message| message.unwrap().offset)
        .collect()
}

pub(super) fn outcomes(set: &MessageSet) -> Vec<Result<i64, (i64, Option<i64>)>> {
    let outcome = |message: Result<MessageAndOffset, CorruptMessage>| match message {
        Ok(message) => Ok(message.offset),
        Err(corrupt) => Err((corrupt.offset(), corrupt.resume_at())),
    };
    set.messages().map(outcome).collect()
}

pub(super) fn first_error(set: &MessageSet) -> CorruptMessage {
    set.messages().find_map(Result::err).unwrap()
}

/// The last offset and the error of a set fetched at offset 3 with high watermark 5.
pub(super) fn fetched_at_3(set: &[u8]) -> (Option<i64>, Option<CorruptReason>) {
    let outline = SetChecker::new(3, Some(5), set.len()).finish(set).0;
    let reason = match outline.end {
        SetEnd::Corrupt(reason) => Some(reason),
        SetEnd::Whole => None,
        other => panic!("{other:?}"),
    };
    (outline.last_offset, reason)
}
