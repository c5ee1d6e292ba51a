//! Builds, reads and damages message sets of format 0.

mod fast_paths;
mod harness;
mod later_formats;

use std::assert_matches;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, any};
use proptest::{option, prop_assert_eq, proptest};

use crate::protocol::message_set::{
    Codec, CorruptMessage, CorruptReason, Entry, EntryCursor, MessageAndOffset, MessageFormat,
    MessageSet, MessageSetBuilder, Outline, SetChecker, SetEnd,
};

use harness::*;

#[test]
fn outline_ends_before_entry_with_damaged_offset() {
    let damaged = |last, expected| Some(CorruptReason::Offset { last, expected });
    for format in [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2] {
        let set = |offsets: &[i64]| {
            let entry = |offset: &i64| {
                let mut set = MessageSetBuilder::new().in_format(format);
                set.message(*offset, None, Some(b"value")).unwrap();
                set.build().unwrap().as_bytes().to_vec()
            };
            offsets.iter().flat_map(entry).collect::<Vec<u8>>()
        };
        for (offsets, last, reason) in [
            // With a gap from compaction, and messages after the high watermark.
            (&[4, 5, 6, 7][..], Some(7), None),
            (&[5], None, damaged(5, 3)),
            (&[3, 500, 5], Some(3), damaged(500, 4)),
            (&[3, 4, 1, 6], Some(4), damaged(1, 5)),
            (&[3, 4, 7], Some(4), damaged(7, 5)),
            (&[500, 4], None, damaged(500, 3)),
            (&[4, 3], Some(4), damaged(3, 5)),
            (&[2], None, damaged(2, 3)),
            (&[i64::MAX], None, damaged(i64::MAX, 3)),
        ] {
            assert_eq!(
                fetched_at_3(&set(offsets)),
                (last, reason),
                "{format} {offsets:?}"
            );
        }
    }
}

#[test]
fn outline_ends_before_last_batch_with_damaged_length() {
    let batch = |offset: i64| {
        let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
        set.message(offset, None, Some(b"value")).unwrap();
        set.build().unwrap().as_bytes().to_vec()
    };
    let outline = |last: &[u8]| {
        let set = [&batch(3), last].concat();
        SetChecker::new(3, Some(10_000), set.len()).finish(&set).0
    };
    let mut last = batch(4);
    // Flips a bit in the last offset of the batch.
    last[25] ^= 16;
    let ends_before = outline(&last);
    assert_eq!(ends_before.last_offset, Some(3));
    assert_matches!(
        ends_before.end,
        SetEnd::Corrupt(CorruptReason::Checksum { .. }),
        "{ends_before:?}"
    );
    // The stream finds other damage when it reads the messages.
    let mut last = batch(4);
    *last.last_mut().unwrap() ^= 1;
    assert_eq!(outline(&last).last_offset, Some(4));
}

#[test]
fn compressed_messages_keep_their_offsets() {
    for codec in CODECS {
        let set = wrapped(codec, &plain(0..10));
        let messages: Vec<_> = set.messages().map(Result::unwrap).collect();
        for (offset, message) in (0..10).zip(&messages) {
            assert_eq!(message.offset, offset);
            assert_eq!(message.value, Some(Bytes::from(offset.to_string())));
            assert_eq!(message.key, None);
        }
        assert_eq!(messages.len(), 10);
        assert_eq!(Outline::of(set.as_bytes()).last_offset, Some(9));
    }
}

#[test]
fn null_and_empty_fields_differ() {
    let mut builder = MessageSetBuilder::new();
    builder.message(0, None, Some(b"")).unwrap();
    builder.message(1, Some(b""), None).unwrap();
    let set = builder.build().unwrap();
    let messages: Vec<_> = set.messages().map(Result::unwrap).collect();
    let empty = Some(Bytes::new());
    assert_eq!((&messages[0].key, &messages[0].value), (&None, &empty));
    assert_eq!((&messages[1].key, &messages[1].value), (&empty, &None));
}

#[test]
fn wrong_checksum_affects_one_message() {
    let set = plain(0..3);
    let size = set.len() / 3;
    let set = damaged(&set, size * 2 - 1);
    assert_eq!(outcomes(&set), [Ok(0), Err((1, Some(2))), Ok(2)]);
    let error = first_error(&set);
    assert_matches!(error.reason(), CorruptReason::Checksum { stored, computed } if stored != computed);
    let text = error.to_string();
    assert!(
        text.starts_with("message at offset 1 is corrupt: its checksum is 0x"),
        "{text}"
    );
}

#[test]
fn finds_wrong_checksum_in_compressed_set() {
    for codec in CODECS {
        let inner = plain(0..3);
        let size = inner.len() / 3;
        let set = wrapped(codec, &damaged(&inner, size * 2 - 1));
        let set = joined(&[&set, &plain(3..4)]);
        let expected = [Ok(0), Err((1, Some(2))), Ok(2), Ok(3)];
        assert_eq!(outcomes(&set), expected, "{codec}");
    }
}

#[test]
fn wrong_checksum_of_wrapper_skips_its_content() {
    let set = wrapped(Codec::Snappy, &plain(0..3));
    let bad = damaged(&set, set.len() - 1);
    let set = joined(&[&bad, &plain(3..4)]);
    assert_eq!(outcomes(&set), [Err((2, Some(3))), Ok(3)]);
}

#[test]
fn set_ends_at_too_short_entry() {
    let good = plain(0..1);
    let mut short = plain(1..2).as_bytes().to_vec();
    short[8..12].copy_from_slice(&13i32.to_be_bytes());
    let short = MessageSet::from(short);
    let set = joined(&[&good, &short, &plain(2..3)]);
    assert_eq!(outcomes(&set), [Ok(0), Err((1, None))]);
    let outline = Outline::of(set.as_bytes());
    let end = SetEnd::TooShort {
        offset: 1,
        size: 13,
        least: 14,
    };
    assert_eq!(
        (outline.valid_bytes, outline.last_offset),
        (good.len(), Some(0))
    );
    assert_eq!(outline.end, end);
    assert!(!outline.is_oversize());
    let text = "message at offset 1 is corrupt: it claims a size of 13, the minimum is 14";
    assert_eq!(first_error(&set).to_string(), text);
}

#[test]
fn invalid_size_in_wrapper_skips_only_the_wrapper() {
    for cut in [1, 11, 13] {
        let inner = plain(0..2);
        let inner = &inner.as_bytes()[..inner.len() - cut];
        let set = joined(&[&wrapper_of(Codec::Gzip, 1, inner), &plain(2..3)]);
        assert_eq!(outcomes(&set), [Ok(0), Err((1, Some(2))), Ok(2)]);
        let reason = first_error(&set).reason().clone();
        assert_matches!(reason, CorruptReason::CutTail { .. });
    }
    let mut inner = plain(0..2).as_bytes().to_vec();
    inner[8..12].copy_from_slice(&(-1i32).to_be_bytes());
    let set = joined(&[&wrapper_of(Codec::Gzip, 1, &inner), &plain(2..3)]);
    assert_eq!(outcomes(&set), [Err((1, Some(2))), Ok(2)]);
    let reason = CorruptReason::EntrySize {
        size: -1,
        least: 14,
    };
    assert_eq!(*first_error(&set).reason(), reason);
}

#[test]
fn wrapper_without_messages_is_corrupt() {
    for codec in CODECS {
        let set = joined(&[&wrapper_of(codec, 4, &[]), &plain(5..6)]);
        assert_eq!(outcomes(&set), [Err((4, Some(5))), Ok(5)], "{codec}");
        let reason = CorruptReason::EmptyWrapper;
        assert_eq!(*first_error(&set).reason(), reason, "{codec}");
    }
    let mut builder = MessageSetBuilder::new();
    builder.message(4, None, None).unwrap();
    let mut entry = builder.build().unwrap().as_bytes().to_vec();
    entry[17] = 1;
    let set = with_checksum(entry);
    assert_eq!(*first_error(&set).reason(), CorruptReason::EmptyWrapper);
}

#[test]
fn messages_of_an_inner_wrapper_share_its_offset() {
    let twice = wrapped(
        Codec::Lz4,
        &joined(&[&wrapped(Codec::Gzip, &plain(0..2)), &plain(2..3)]),
    );
    assert_eq!(offsets(&twice), [1, 1, 2]);
}

#[test]
fn rejects_third_level_of_compression() {
    let twice = wrapped(Codec::Snappy, &wrapped(Codec::Gzip, &plain(0..2)));
    let thrice = wrapped(Codec::Lz4, &twice);
    let set = joined(&[&thrice, &plain(2..3)]);
    assert_eq!(outcomes(&set), [Err((1, Some(2))), Ok(2)]);
    assert_eq!(*first_error(&set).reason(), CorruptReason::NestedTooDeep);
}

#[test]
fn error_contains_unknown_format_or_codec() {
    for (position, value, reason) in [
        (16, 3, CorruptReason::Magic(3)),
        (16, 0xff, CorruptReason::Magic(0xff)),
        (17, 4, CorruptReason::Codec(4)),
        (17, 0xff, CorruptReason::Codec(7)),
    ] {
        println!("position {position:?}, value {value:?}");
        let mut entry = plain(3..4).as_bytes().to_vec();
        entry[position] = value;
        assert_eq!(*first_error(&with_checksum(entry)).reason(), reason);
    }
}

#[test]
fn ignores_other_attributes() {
    let mut entry = plain(3..4).as_bytes().to_vec();
    entry[17] = 0xf8;
    assert_eq!(offsets(&with_checksum(entry)), [3]);
}

#[test]
fn rejects_lengths_beyond_the_message() {
    for (position, length, field) in [
        (18, 6, "key"),
        (18, -2, "key"),
        (18, i32::MIN, "key"),
        (18, i32::MAX, "key"),
        (18, 2, "length field"),
        (22, 2, "value"),
        (22, -7, "value"),
    ] {
        println!("position {position:?}, length {length:?}");
        let mut entry = plain(3..4).as_bytes().to_vec();
        entry[position..position + 4].copy_from_slice(&i32::to_be_bytes(length));
        let error = first_error(&with_checksum(entry));
        let CorruptReason::Length { field: named, .. } = error.reason() else {
            panic!("{error}");
        };
        assert_eq!(*named, field, "{error}");
        assert_eq!(error.resume_at(), Some(4));
    }
}

#[test]
fn limit_is_exact() {
    let inner = plain(0..200);
    for codec in CODECS {
        let set = wrapped(codec, &inner);
        assert_eq!(
            set.messages_within(inner.len())
                .filter(Result::is_ok)
                .count(),
            200
        );
        let limit = inner.len() - 1;
        let refused = set.messages_within(limit).next().unwrap().unwrap_err();
        assert_eq!(
            *refused.reason(),
            CorruptReason::OverLimit { limit },
            "{codec}"
        );
        assert_eq!(refused.resume_at(), Some(200));
    }
}

#[test]
fn outline_contains_offset_and_size_of_cut_entry() {
    let set = plain(7..8);
    for length in 1..12 {
        let outline = Outline::of(&set.as_bytes()[..length]);
        assert!(outline.is_oversize());
        let (offset, needed) = (None, None);
        assert_eq!(outline.end, SetEnd::Cut { offset, needed });
    }
    for length in 12..set.len() {
        let outline = Outline::of(&set.as_bytes()[..length]);
        assert!(outline.is_oversize());
        let (offset, needed) = (Some(7), Some(set.len()));
        assert_eq!(outline.end, SetEnd::Cut { offset, needed });
    }
    assert_eq!(Outline::of(set.as_bytes()).end, SetEnd::Whole);
    let empty = Outline::of(&[]);
    assert_eq!((empty.is_oversize(), empty.end), (false, SetEnd::Whole));
}

#[test]
fn ignores_cut_entry_after_complete_ones() {
    let two = plain(7..9);
    let cut = MessageSet::from(two.as_bytes()[..two.len() - 1].to_vec());
    let outline = Outline::of(cut.as_bytes());
    assert_eq!(outline.valid_bytes, two.len() / 2);
    assert_eq!(outline.last_offset, Some(7));
    assert!(!outline.is_oversize());
    assert_eq!(outcomes(&cut), [Ok(7)]);
}

#[test]
fn recognises_filler_of_converted_sets() {
    let mut filler = (-1i64).to_be_bytes().to_vec();
    filler.extend(1000i32.to_be_bytes());
    filler.extend([0; 40]);
    for length in 8..filler.len() {
        let outline = Outline::of(&filler[..length]);
        assert_eq!(outline.end, SetEnd::Filler);
        assert!(!outline.is_oversize());
    }
    assert_eq!(outcomes(&MessageSet::from(filler)), []);
}

#[test]
fn open_reuses_the_buffer() {
    let set = wrapped(Codec::Lz4, &plain(0..3));
    let mut cursor = EntryCursor::outer();
    let Some(Ok(Entry::Wrapper(wrapper))) = cursor.next(set.as_bytes()) else {
        panic!("no wrapper");
    };
    let mut buffer = vec![9; 1 << 16];
    let address = buffer.as_ptr();
    let (mut inner, size) = cursor
        .open(&wrapper, set.as_bytes(), 1 << 16, &mut buffer)
        .unwrap();
    buffer.truncate(size);
    assert_eq!(buffer.as_ptr(), address);
    assert_eq!(buffer, plain(0..3).as_bytes());
    let mut messages = 0;
    while let Some(entry) = inner.next(&buffer) {
        assert_matches!(entry.unwrap(), Entry::Message(_));
        messages += 1;
    }
    assert_eq!(messages, 3);
    assert_eq!(inner.next(&buffer), None);
    assert_eq!(cursor.next(set.as_bytes()), None);
}

#[test]
fn compressed_sets_match_those_of_java() {
    let set = |codec| wrapped(codec, &plain(0..3));
    let payload = |set: &MessageSet, bytes: usize| set.as_bytes()[26..26 + bytes].to_vec();
    let lz4 = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x1a];
    assert_eq!(payload(&set(Codec::Lz4), 7), lz4);
    let snappy = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
    assert_eq!(payload(&set(Codec::Snappy), 16), snappy);
    assert_eq!(payload(&set(Codec::Gzip), 3), [0x1f, 0x8b, 8]);
}

/// Includes frames that Java clients do not write. `lz4_flex` writes the correct header checksum.
#[test]
fn reads_all_kinds_of_lz4_frames() {
    use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
    use std::io::Write;

    let content: Vec<u8> = (0..300_000u32)
        .map(|n| (n.wrapping_mul(n) >> 7).to_le_bytes()[0])
        .collect();
    let checksum = u64::try_from(content.len()).unwrap();
    for mode in [BlockMode::Independent, BlockMode::Linked] {
        for size in [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max4MB] {
            for extras in [false, true] {
                let info = FrameInfo::new()
                    .block_mode(mode)
                    .block_size(size)
                    .block_checksums(extras)
                    .content_checksum(extras)
                    .content_size(extras.then_some(checksum));
                let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
                encoder.write_all(&content).unwrap();
                let frame = encoder.finish().unwrap();
                let mut out = Vec::new();
                Codec::Lz4
                    .decompress(&frame, content.len(), &mut out)
                    .unwrap();
                assert!(out == content, "{mode:?} {size:?} {extras}");
            }
        }
    }
}

#[test]
fn reads_gzip_members_with_optional_fields() {
    use flate2::{Compression, GzBuilder};
    use std::io::Write;

    let builder = GzBuilder::new()
        .extra(vec![7; 300])
        .filename("name")
        .comment("why");
    let mut encoder = builder.write(Vec::new(), Compression::best());
    encoder.write_all(b"one").unwrap();
    let mut payload = encoder.finish().unwrap();
    // Adds a header checksum, which `flate2` does not write.
    let mut second = Codec::Gzip.compress(MessageFormat::V0, b", two").unwrap();
    second[3] |= 2;
    second.splice(10..10, [1, 2]);
    payload.extend(second);
    let mut out = Vec::new();
    Codec::Gzip.decompress(&payload, 8, &mut out).unwrap();
    assert_eq!(out, b"one, two");
    let reason = Codec::Gzip.decompress(&payload, 7, &mut out).unwrap_err();
    assert_eq!(reason, CorruptReason::OverLimit { limit: 7 });
}

#[test]
fn reads_all_members_of_a_gzip_payload() {
    // Two equal members also have the size and checksum that the payload ends with.
    let member = Codec::Gzip.compress(MessageFormat::V0, b"same").unwrap();
    let mut out = vec![7; 100];
    Codec::Gzip
        .decompress(&member.repeat(2), 100, &mut out)
        .unwrap();
    assert_eq!(out, b"samesame");
}

#[test]
fn rejects_gzip_with_wrong_checksum_or_header() {
    let good = Codec::Gzip.compress(MessageFormat::V0, b"content").unwrap();
    let mut bad = good.clone();
    bad[good.len() - 8] ^= 1;
    let reason = Codec::Gzip
        .decompress(&bad, 100, &mut Vec::new())
        .unwrap_err();
    let text = "cannot decompress gzip: the checksum of a gzip member is wrong";
    assert_eq!(reason.to_string(), text);
    let reason = Codec::Gzip
        .decompress(&good[1..], 100, &mut Vec::new())
        .unwrap_err();
    let text = "cannot decompress gzip: not a gzip member";
    assert_eq!(reason.to_string(), text);
    // The previous errors do not affect the next payload.
    let mut out = Vec::new();
    Codec::Gzip.decompress(&good, 100, &mut out).unwrap();
    assert_eq!(out, b"content");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn built_sets_round_trip(
        codec in option::of((0..3usize).prop_map(|n| CODECS[n])),
        messages in vec((option::of(vec(any::<u8>(), 0..50)), option::of(vec(0..3u8, 0..5000))), 0..40),
    ) {
        let mut builder = codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
        let mut expected = Vec::new();
        for (offset, (key, value)) in (5..).step_by(3).zip(messages) {
            builder.message(offset, key.as_deref(), value.as_deref()).unwrap();
            let [key, value] = [key, value].map(|bytes| bytes.map(Bytes::from));
            expected.push((offset, key, value));
        }
        let set = builder.build().unwrap();
        let read: Vec<_> = set.messages().map(Result::unwrap).map(|m| (m.offset, m.key, m.value)).collect();
        let outline = Outline::of(set.as_bytes());
        prop_assert_eq!(outline.last_offset, expected.last().map(|message| message.0));
        prop_assert_eq!(outline.valid_bytes, set.len());
        prop_assert_eq!(read, expected);
    }

    #[test]
    fn codecs_round_trip(codec in 0..3usize, content in vec(any::<u8>(), 0..100_000), stretch in 1..20usize) {
        let codec = CODECS[codec];
        let content: Vec<u8> = content.chunks(stretch).flat_map(|chunk| chunk.iter().map(|_| chunk[0])).collect();
        let payload = codec.compress(MessageFormat::V0, &content).unwrap();
        // Reuses buffers that are shorter and longer than the content.
        for before in [0, content.len() / 2, content.len() + 7] {
            let mut out = vec![9; before];
            codec.decompress(&payload, content.len(), &mut out).unwrap();
            prop_assert_eq!(out == content, true);
        }
    }
}
