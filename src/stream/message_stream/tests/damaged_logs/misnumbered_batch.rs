//! A record batch with wrong relative offsets and a valid checksum, as faulty producers have written it.

use crate::support::Random;

use super::super::*;

/// The size of a batch without its records.
const HEADER: usize = 61;

#[derive(Debug)]
pub(super) struct MisnumberedBatch {
    /// The relative offset of each record.
    pub(super) records: Vec<i64>,
    /// The last relative offset according to the header.
    pub(super) last: i64,
}

impl MisnumberedBatch {
    /// Draws the relative offsets for the messages at `offsets`. By chance, they can be right.
    pub(super) fn new(random: &mut Random, offsets: &[i64]) -> Self {
        let mut records = Vec::from_iter(offsets.iter().map(|it| it - offsets[0]));
        let mut last = *records.last().unwrap();
        let [one, other] = [(); 2].map(|()| random.below(records.len()));
        let distance = *random.choice(&[-50, -2, -1, 1, 2, 10_000]).unwrap();
        match random.below(8) {
            0 => last = 0,
            1 => records.fill(0),
            2 => (records, last) = (vec![0; records.len()], 0),
            3 => records.iter_mut().for_each(|it| *it += 1),
            4 => records[one..].iter_mut().for_each(|it| *it += distance),
            5 => records[one] += distance,
            6 => records.swap(one, other),
            // The batch must begin within the log.
            _ => last = (last + distance).clamp(0, *offsets.last().unwrap()),
        }
        Self { records, last }
    }

    /// Returns the batch as Kafka 0.11 stores it: the last offset is right, and the first follows from the header.
    pub(super) fn stored(&self, offsets: &[i64], codec: Option<Codec>) -> Vec<u8> {
        let numbered = self.records.iter().zip(offsets);
        let mut records = Vec::from_iter(numbered.flat_map(|(it, at)| record(*it, &value(*at))));
        if let Some(codec) = codec {
            records = codec.compress(MessageFormat::V2, &records).unwrap();
        }
        let sound = codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
        let sound = filled(sound.in_format(MessageFormat::V2), offsets.iter().copied());
        let mut batch = [&sound.as_bytes()[..HEADER], &records].concat();

        let first = offsets.last().unwrap() - self.last;
        let size = i32::try_from(batch.len() - 12).unwrap();
        batch[..8].copy_from_slice(&first.to_be_bytes());
        batch[8..12].copy_from_slice(&size.to_be_bytes());
        batch[23..27].copy_from_slice(&i32::try_from(self.last).unwrap().to_be_bytes());
        let checksum = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        batch
    }
}

/// Encodes a record without attributes, time, key or headers.
fn record(relative_offset: i64, value: &str) -> Vec<u8> {
    let sized = |bytes: &[u8]| [&varint(bytes.len().try_into().unwrap()), bytes].concat();
    let head = [0, 0, relative_offset, -1].map(varint).concat();
    sized(&[head, sized(value.as_bytes()), varint(0)].concat())
}

fn varint(number: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    crate::protocol::write_varint(number, &mut bytes);
    bytes
}
