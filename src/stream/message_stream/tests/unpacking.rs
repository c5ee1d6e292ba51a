//! Tests with chunks that take long to unpack and have nothing to deliver.

use super::*;

/// Number of batches that take longer to unpack than a call without a timeout may take.
const BATCHES: usize = 30_000;

/// Returns a compressed batch that claims to end at offset 200, but contains only the message at 0.
fn nearly_empty_batch() -> Vec<u8> {
    let mut set = MessageSetBuilder::compressed(Codec::Snappy).in_format(MessageFormat::V2);
    set.message(0, None, Some(&[0; 1000])).unwrap();
    let mut batch = set.build().unwrap().as_bytes().to_vec();
    batch[23..27].copy_from_slice(&200_i32.to_be_bytes());
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    batch
}

#[test]
fn a_timeout_ends_between_compressed_batches() {
    // A call must not unpack the whole chunk, which takes several seconds.
    let batch = nearly_empty_batch();
    let mut harness = StreamHarness::new(50);
    let last = plain([201]);
    harness.fetch(
        [batch.repeat(BATCHES), last.as_bytes().to_vec()].concat(),
        202,
    );
    let mut timeouts = 0;
    let batch = loop {
        let wait = Duration::from_millis(1);
        let batch = harness.stream.next_batch(wait).unwrap().unwrap();
        if !batch.is_empty() {
            break batch;
        }
        timeouts += 1;
    };
    assert_eq!(batch[0].offset(), 201);
    assert!(timeouts > 0);
}

#[test]
fn a_revocation_ends_the_unpacking_of_a_chunk() {
    let batch = nearly_empty_batch();
    let mut harness = StreamHarness::new(50);
    harness.fetch(batch.repeat(BATCHES), 201);
    assert!(harness.drain().is_empty());
    assert!(harness.stream.reader.current.is_some());
    harness.info.revoke();
    assert!(harness.drain().is_empty());
    assert!(harness.stream.reader.current.is_none());
}
