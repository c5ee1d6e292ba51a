//! Variable-length integers: zigzag encoding, seven bits per byte, the lowest first.

/// Splits a 32-bit integer from the front of `bytes`. `None` if it is cut or has more than five bytes.
#[inline(always)]
pub(super) fn varint(bytes: &mut &[u8]) -> Option<i32> {
    // As in Kafka: excess bits are dropped.
    let bits = unsigned(bytes, 5)? & u64::from(u32::MAX);
    let bits = u32::try_from(bits).ok()?;
    Some((bits >> 1).cast_signed() ^ (bits & 1).cast_signed().wrapping_neg())
}

/// Splits a 64-bit integer from the front of `bytes`. `None` if it is cut or has more than ten bytes.
#[inline(always)]
pub(super) fn varlong(bytes: &mut &[u8]) -> Option<i64> {
    let bits = unsigned(bytes, 10)?;
    Some((bits >> 1).cast_signed() ^ (bits & 1).cast_signed().wrapping_neg())
}

/// Reads the bits of an integer of one or two bytes at position `at`, which moves past it. `None` if it is longer.
#[inline(always)]
pub(super) fn short(bytes: &[u8], at: &mut usize) -> Option<u32> {
    let low = u32::from(*bytes.get(*at)?);
    *at += 1;
    if low < 0x80 {
        return Some(low);
    }
    let high = u32::from(*bytes.get(*at)?);
    *at += 1;
    (high < 0x80).then_some(low - 0x80 + (high << 7))
}

#[inline(always)]
fn unsigned(bytes: &mut &[u8], most: u32) -> Option<u64> {
    let (bits, rest) = match *bytes {
        [only @ ..0x80, rest @ ..] => (u64::from(*only), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        _ => longer(bytes, most)?,
    };
    *bytes = rest;
    Some(bits)
}

/// Reads an integer of at most `most` bytes. Also returns the bytes after it.
#[cold]
fn longer(mut bytes: &[u8], most: u32) -> Option<(u64, &[u8])> {
    let mut bits = 0;
    for index in 0..most {
        let byte = bytes.split_off_first()?;
        bits |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            return Some((bits, bytes));
        }
    }
    None
}

/// Appends an integer.
#[inline]
pub(crate) fn write(value: i64, bytes: &mut Vec<u8>) {
    write_unsigned(zigzag(value), bytes);
}

/// Returns the number of bytes that [`write()`] appends.
#[inline]
pub(super) fn size(value: i64) -> usize {
    (zigzag(value) | 1).ilog2() as usize / 7 + 1
}

#[inline]
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// Appends an integer without zigzag encoding.
#[inline]
pub(in crate::protocol) fn write_unsigned(mut bits: u64, bytes: &mut Vec<u8>) {
    loop {
        let [low, ..] = bits.to_le_bytes();
        bits >>= 7;
        if bits == 0 {
            bytes.push(low & 0x7f);
            return;
        }
        bytes.push(low | 0x80);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::any;
    use proptest::{prop_assert_eq, proptest};

    use super::*;

    #[test]
    fn encodes_known_integers() {
        let known = include_str!("../../../tests/fixtures/vectors/varints.json");
        let known: serde_json::Value = serde_json::from_str(known).unwrap();
        for integer in known.as_array().unwrap() {
            let value = integer["value"].as_i64().unwrap();
            let mut written = Vec::new();
            write(value, &mut written);
            let hex: String = written.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, integer["hex"], "{value}");
            assert_eq!(varlong(&mut &*written), Some(value));
            if let Ok(value) = i32::try_from(value) {
                assert_eq!(varint(&mut &*written), Some(value));
            }
        }
    }

    #[test]
    fn rejects_cut_and_too_long_integers() {
        assert_eq!(varint(&mut &[][..]), None);
        assert_eq!(varint(&mut &[0x80, 0x80][..]), None);
        assert_eq!(varint(&mut &[0x80, 0x80, 0x80, 0x80, 0x80, 0][..]), None);
        assert_eq!(varlong(&mut &[0xff; 11][..]), None);
    }

    proptest! {
        #[test]
        fn round_trips(value in any::<i64>(), shift in 0..64u32) {
            let value = value >> shift;
            let mut bytes = Vec::new();
            write(value, &mut bytes);
            prop_assert_eq!(size(value), bytes.len());
            bytes.push(7);
            let mut rest = &bytes[..];
            prop_assert_eq!(varlong(&mut rest), Some(value));
            prop_assert_eq!(rest, [7]);
        }
    }
}
