//! Unusual payloads. Kafka 4.4.0 accepts each one that these tests read.

use std::assert_matches;

use super::*;

const CONTENT: &[u8] = b"one, two";

fn compressed(codec: Codec, content: &[u8]) -> Vec<u8> {
    codec.compress(MessageFormat::V2, content).unwrap()
}

#[track_caller]
fn assert_read(codec: Codec, parts: &[&[u8]]) {
    let mut out = vec![7; 100];
    codec.decompress(&parts.concat(), 100, &mut out).unwrap();
    assert_eq!(out, CONTENT);
}

#[track_caller]
fn assert_rejected(codec: Codec, parts: &[&[u8]]) {
    let result = codec.decompress(&parts.concat(), 100, &mut Vec::new());
    assert_matches!(result, Err(CorruptReason::Decompression { .. }));
}

#[test]
fn gzip_ignores_bytes_after_the_last_member() {
    let [all, first, second, empty] =
        [CONTENT, b"one", b", two", b""].map(|it| compressed(Codec::Gzip, it));
    // The last one looks like the size of the content, which libdeflate needs.
    for rest in [
        &[0][..],
        &[0; 40],
        &[b'x'; 40],
        &all[..10],
        &all[..18],
        &empty,
        &[8, 0, 0, 0],
    ] {
        assert_read(Codec::Gzip, &[&all, rest]);
        assert_read(Codec::Gzip, &[&first, &second, rest]);
    }
    assert_rejected(Codec::Gzip, &[&all, &all[..19]]);
}

#[test]
fn a_stored_lz4_block_leaves_the_rest_of_the_buffer() {
    // Otherwise the next compressed block would have to zero up to 64 KiB again.
    let mut out = vec![7; 100];
    let size = Codec::Lz4.overwrite(&compressed(Codec::Lz4, CONTENT), 100, &mut out);
    assert_eq!(size, Ok(CONTENT.len()));
    assert_eq!(out, [CONTENT, &[7; 92]].concat());
}

#[test]
fn snappy_reads_consecutive_xerial_streams() {
    let [all, first, second, empty] =
        [CONTENT, b"one", b", two", b""].map(|it| compressed(Codec::Snappy, it));
    assert_read(Codec::Snappy, &[&first, &second]);
    assert_read(Codec::Snappy, &[&empty, &first, &empty, &second, &empty]);
    assert_rejected(Codec::Snappy, &[&all, &empty[..10]]);
}

#[test]
fn snappy_ignores_empty_chunks_and_a_cut_size() {
    let all = compressed(Codec::Snappy, CONTENT);
    for rest in [&[0][..], b"abc", &[0, 0, 0, 1, 0]] {
        assert_read(Codec::Snappy, &[&all, rest]);
    }
    assert_rejected(Codec::Snappy, &[&all, &[0; 4]]);
}

#[test]
fn lz4_ends_at_any_empty_block() {
    let all = compressed(Codec::Lz4, CONTENT);
    let blocks = &all[..all.len() - 4];
    assert_read(Codec::Lz4, &[&all, &[b'x'; 40]]);
    assert_read(Codec::Lz4, &[blocks, &[0, 0, 0, 0x80]]);
    assert_rejected(Codec::Lz4, &[blocks]);
}

#[test]
fn lz4_ignores_a_wrong_content_size() {
    let all = compressed(Codec::Lz4, CONTENT);
    let descriptor = [0x68, 0x40, 3, 0, 0, 0, 0, 0, 0, 0];
    assert_read(Codec::Lz4, &[&all[..4], &descriptor, &all[6..]]);
}

#[cfg(feature = "zstd")]
#[test]
fn zstd_ignores_skippable_frames_and_a_cut_last_frame() {
    let all = compressed(Codec::Zstd, CONTENT);
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7];
    assert_read(Codec::Zstd, &[&skippable, &all, &skippable]);
    assert_read(Codec::Zstd, &[&all, &all[..3]]);
    assert_read(Codec::Zstd, &[&all, &all[..6]]);
    assert_rejected(Codec::Zstd, &[&all[..all.len() - 1]]);
}
