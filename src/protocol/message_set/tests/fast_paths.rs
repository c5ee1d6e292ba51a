//! Compares the fast paths with the general ones, on damaged bytes with correct checksums.

use std::ops::ControlFlow;

use super::later_formats::{ALL, with_batch_checksum};
use super::*;
use crate::protocol::message_set::messages::First;
use crate::protocol::message_set::{NewMessage, OuterEntries, RawMessage, Visitor};

type Entries = Vec<Result<Entry, CorruptMessage>>;

#[test]
fn visits_of_damaged_sets_equal_the_general_path() {
    for format in ALL {
        for set in damaged_sets(format) {
            compare(&set, &EntryCursor::outer(), EntryCursor::outer());
            let mut arrival = SetChecker::new(0, None, set.len());
            arrival.advance(&set[..set.len() / 2]);
            let (outline, checked) = arrival.finish(&set);
            let valid = &set[..outline.valid_bytes];
            let offsets = OuterEntries::new(valid).map(|entry| entry.last_offset());
            assert_eq!(outline.last_offset, offsets.clone().last());
            assert!(offsets.is_sorted_by(|a, b| a < b), "{set:?}");
            let trusting = EntryCursor::outer().trusting(checked);
            compare(valid, &trusting, EntryCursor::outer());
        }
    }
}

#[test]
fn visits_within_wrappers_equal_the_general_path() {
    for format in [MessageFormat::V0, MessageFormat::V1] {
        let builder = MessageSetBuilder::compressed(Codec::Snappy).in_format(format);
        let mut builder = builder.log_append_time(77);
        builder.message(50_000, None, None).unwrap();
        let mut outer = EntryCursor::outer();
        let entry = outer.next(builder.build().unwrap().as_bytes());
        let Some(Ok(Entry::Wrapper(mut wrapper))) = entry else {
            panic!("{entry:?}");
        };
        let (mut content, mut opened) = (Vec::new(), 0);
        for set in damaged_sets(format) {
            let payload = Codec::Snappy.compress(format, &set).unwrap();
            wrapper.payload = 0..payload.len();
            if let Ok((inner, _)) = outer.open(&wrapper, &payload, 1000, &mut content) {
                let (nested, size) = inner.open(&wrapper, &payload, 1000, &mut content).unwrap();
                compare(&content[..size], &inner, inner.clone());
                compare(&content[..size], &nested, nested.clone());
                opened += 1;
            }
        }
        assert!(opened > 1000, "{opened}");
    }
}

#[test]
fn lz4_never_returns_the_old_content_of_its_buffer() {
    let content = b"abcabcabcabcabcabc, 0123456789, abcabcabc, 0123456789, and the last literals";
    let frame = Codec::Lz4.compress(MessageFormat::V1, content).unwrap();
    let (header, block) = frame[..frame.len() - 4].split_at(7);
    let mut frame = [header, block, b"\x01\0\0\x80-", block, block, &[0; 4]].concat();
    let decompress = |frame: &[u8], old_size| {
        let mut out = vec![0xee; old_size];
        Codec::Lz4.decompress(frame, 500, &mut out).map(|()| out)
    };
    // With independent and with linked blocks.
    for flags in [0x60, 0x40] {
        frame[4] = flags;
        let whole = [&content[..], b"-", content, content].concat();
        assert_eq!(decompress(&frame, 1000), Ok(whole));
        for frame in mutations(&frame) {
            let expected = decompress(&frame, 0);
            for old_size in [30, 1000] {
                assert_eq!(decompress(&frame, old_size), expected, "{frame:?}");
            }
        }
    }
}

impl Visitor for Entries {
    type Break = ();

    fn visit(&mut self, message: RawMessage) -> ControlFlow<()> {
        self.push(Ok(Entry::Message(message)));
        ControlFlow::Continue(())
    }
}

/// Asserts that short and long visits of `fast` return the entries of `general`.
fn compare(set: &[u8], fast: &EntryCursor, mut general: EntryCursor) {
    let expected: Entries = std::iter::from_fn(|| general.next(set)).collect();
    let (mut fast, mut entries) = (fast.clone(), Entries::new());
    loop {
        let first = fast.visit(set, &mut First).break_value();
        entries.extend(first.map(|message| Ok(Entry::Message(message))));
        assert!(fast.visit(set, &mut entries).is_continue());
        let Some(entry) = fast.next(set) else { break };
        entries.push(entry);
    }
    assert_eq!(entries, expected, "{set:?}");
}

/// Returns copies of `bytes` in which one byte has a nearby or an extreme value.
fn mutations(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    bytes.iter().enumerate().flat_map(move |(at, old)| {
        let nearby = [1, 2, 8, 0x80, 0xfe, 0xff].map(|step| old.wrapping_add(step));
        let values = nearby.into_iter().chain([0, 1, 0x7f, 0xff]);
        values.map(move |new| [&bytes[..at], &[new], &bytes[at + 1..]].concat())
    })
}

/// Returns the mutations of a set, with corrected checksums.
fn damaged_sets(format: MessageFormat) -> Vec<Vec<u8>> {
    let correct = |mut set: Vec<u8>| {
        for entry in OuterEntries::new(&set.clone()) {
            let bytes = &mut set[entry.position..entry.end()];
            let corrected = match entry.magic() {
                2 => with_batch_checksum(bytes.to_vec()),
                _ => with_checksum(bytes.to_vec()),
            };
            bytes.copy_from_slice(corrected.as_bytes());
        }
        set
    };
    mutations(varied(format).as_bytes()).map(correct).collect()
}

/// Returns messages with null and empty fields, headers, and short, long and negative deltas.
fn varied(format: MessageFormat) -> MessageSet {
    let headers = [("a", Some(&b"b"[..])), ("", None)];
    let mut builder = MessageSetBuilder::new().in_format(format);
    for (offset, millis, key, value, count) in [
        (0, 1000, None, Some(64), 0),
        (1, 1001, Some(0), None, 2),
        (2, 999, Some(3), Some(0), 0),
        (100, 2000, Some(64), Some(1), 1),
        (101, i64::MAX, None, None, 0),
        (9000, 1000, None, Some(5), 0),
    ] {
        let field = |size: Option<usize>| size.map(|size| &[0; 64][..size]);
        let message = NewMessage {
            key: field(key),
            value: field(value),
            timestamp: Some(millis),
            headers: &headers[..count],
        };
        builder.add(offset, &message).unwrap();
    }
    builder.build().unwrap()
}
