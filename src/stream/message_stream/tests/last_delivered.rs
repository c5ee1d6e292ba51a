//! The message that a checkpoint remembers of a chunk.

use super::*;
use crate::topics::LastMessage;

type Read = fn(&mut MessageStream);

const READS: [(&str, Read); 4] = [
    ("next", |it| drop(it.next())),
    ("peek and next", |it| drop((it.peek().is_ok(), it.next()))),
    ("visit_batch", |it| drop(it.visit_batch(up_to(3), |_| {}))),
    ("next_batch", |it| drop(it.next_batch(up_to(3)))),
];

#[test]
fn each_way_of_reading_leaves_the_last_delivered_message() {
    let zipped = |offsets| batch(Some(Codec::Gzip), offsets);
    let mut nested = MessageSetBuilder::compressed(Codec::Gzip);
    nested.entries(&compressed(0..3));
    let rows = [
        ("plain", vec![plain(0..5)], Some(4)),
        ("past the end", vec![plain(0..9)], Some(6)),
        (
            "two wrappers",
            vec![compressed(0..2), compressed(2..5)],
            Some(4),
        ),
        (
            "after a wrapper",
            vec![compressed(0..2), plain(2..5)],
            Some(4),
        ),
        (
            "within a wrapper",
            vec![plain(0..2), compressed(2..9)],
            Some(6),
        ),
        (
            "plain, then a gap",
            vec![plain(0..5), compressed(7..9)],
            Some(4),
        ),
        (
            "a wrapper, then a gap",
            vec![zipped(0..5), zipped(7..9)],
            Some(4),
        ),
        ("a nested wrapper", vec![nested.build().unwrap()], None),
    ];
    for (label, entries, offset) in rows {
        let set = Vec::from_iter(entries.iter().flat_map(|it| it.as_bytes()).copied());
        for (way, read) in READS {
            let mut harness = scan_up_to(7);
            harness.fetch(&set, 9);
            while harness.info.queue().chunks() > 0 || harness.stream.reader.current.is_some() {
                read(&mut harness.stream);
            }
            let expected =
                offset.map(|it| LastMessage::new(it, None, [None, Some(value(it).as_bytes())]));
            let found = last_of(&mut harness).map(|it| LastMessage {
                timestamp: None,
                ..it
            });
            assert_eq!(found, expected, "{label}, {way}");
        }
    }
}

#[test]
fn a_chunk_that_delivers_nothing_has_no_last_message() {
    let mut aborted = MessageSetBuilder::new()
        .in_format(MessageFormat::V2)
        .transaction_of(1);
    aborted.message(0, None, None).unwrap();
    let transaction = AbortedTransaction {
        producer_id: 1,
        first_offset: 0,
    };
    let mut harness = scan_up_to(7);
    harness.fetch_without(
        aborted.build().unwrap(),
        1,
        AbortedTransactions::new(vec![transaction]),
    );
    assert!(harness.drain().is_empty());
    assert_eq!(harness.info.consumed(), Some(1));
    assert_eq!(last_of(&mut harness), None);
}

#[test]
fn a_message_that_was_only_peeked_at_is_not_the_last() {
    let mut harness = scan_up_to(7);
    harness.fetch(plain(0..5), 5);
    assert_eq!(harness.stream.peek().unwrap().unwrap().offset(), 0);
    let reader = harness.stream.reader.current.as_ref().unwrap();
    assert!(reader.last_delivered().is_none());
}

#[test]
fn the_last_message_stays_if_the_next_wrapper_does_not_unpack() {
    let mut set = [0..2, 2..4].map(|it| batch(Some(Codec::Gzip), it).as_bytes().to_vec());
    let damaged = &mut set[1];
    // The magic number of gzip, with a checksum that covers the damage.
    damaged[61] ^= 1;
    let checksum = crc32c::crc32c(&damaged[21..]);
    damaged[17..21].copy_from_slice(&checksum.to_be_bytes());
    let mut harness = scan_up_to(7);
    harness.fetch(set.concat(), 4);
    assert_eq!(harness.drain(), [0, 1]);
    assert_eq!(last_of(&mut harness).map(|it| it.offset), Some(1));
}

fn scan_up_to(end: i64) -> StreamHarness {
    let mut harness = StreamHarness::with_end(0, Some(end), &[("consumer.timeout.ms", "1")]);
    harness.stream.set_continued(Checkpoint::default());
    harness
}

fn last_of(harness: &mut StreamHarness) -> Option<LastMessage> {
    let checkpoint = harness.stream.reader.continued.as_mut().unwrap();
    checkpoint.position_mut(harness.info.topic_partition()).last
}
