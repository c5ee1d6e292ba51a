//! Writes JSON strings.

use std::sync::LazyLock;

/// Number of bytes that are escaped at once. A `u8` can hold twice this number.
const CHUNK: usize = 120;

/// The text of each pair of bytes, in little-endian order. The highest byte is the length of the text.
static PAIRS: LazyLock<Vec<u64>> = LazyLock::new(|| (0..=u16::MAX).map(text_of_pair).collect());

/// Appends `text`, which is UTF-8, in quotes. The result equals that of `serde_json`.
///
/// Values are often JSON themselves, and `serde_json` needs a branch and two copies for each of their quotes.
pub(super) fn append_string(text: &[u8], line: &mut Vec<u8>) {
    // Unlike `any`, this compiles to vector instructions.
    let has = |is_it: fn(u8) -> bool| text.iter().fold(false, |any, it| any | is_it(*it));
    let is_plain = !has(|it| (it < b' ') | (it == b'"') | (it == b'\\'));
    if !is_plain && has(|it| (it < b' ') & (it != b'\n') & (it != b'\r') & (it != b'\t')) {
        // Writing to a `Vec` cannot fail.
        let _ = serde_json::to_writer(line, &String::from_utf8_lossy(text));
        return;
    }
    line.push(b'"');
    if is_plain {
        line.extend_from_slice(text);
    } else {
        append_escaped(text, line);
    }
    line.push(b'"');
}

/// Appends text whose only control characters are tabs and line ends.
fn append_escaped(text: &[u8], line: &mut Vec<u8>) {
    let (pairs, last) = text.as_chunks();
    let (texts, mut escaped) = (PAIRS.as_slice(), [0; 256 + 8]);
    for chunk in pairs.chunks(CHUNK / 2) {
        let mut size = 0u8;
        for pair in chunk {
            let place = escaped.get_mut(usize::from(size)..);
            if let Some(text) = texts.get(usize::from(u16::from_le_bytes(*pair)))
                && let Some(place) = place.and_then(<[u8]>::first_chunk_mut)
            {
                *place = text.to_le_bytes();
                size = size.wrapping_add((text >> 56) as u8);
            }
        }
        line.extend_from_slice(escaped.get(..usize::from(size)).unwrap_or_default());
    }
    for byte in last {
        let (text, length) = text_of(*byte);
        line.extend(text.to_le_bytes().into_iter().take(length.into()));
    }
}

fn text_of_pair(pair: u16) -> u64 {
    let [(first, shift), (second, length)] = pair.to_le_bytes().map(text_of);
    first | second << (8 * shift) | u64::from(shift + length) << 56
}

/// Returns the text of a byte in little-endian order, and its length.
fn text_of(byte: u8) -> (u64, u8) {
    let letter = match byte {
        b'"' | b'\\' => byte,
        b'\n' => b'n',
        b'\r' => b'r',
        b'\t' => b't',
        _ => return (byte.into(), 1),
    };
    (u16::from_le_bytes([b'\\', letter]).into(), 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_each_character_like_serde_json() {
        for character in ('\0'..='\u{100}').chain(['\u{2028}', '\u{1f600}']) {
            for count in [0, 1, 2, CHUNK - 1, CHUNK, 2 * CHUNK + 1] {
                let only = character.to_string().repeat(count);
                let among = format!("{}{character}\u{e9}", "x".repeat(count));
                let quoted = format!("\"{among}\n");
                for text in [only, among, quoted] {
                    let mut line = Vec::new();
                    append_string(text.as_bytes(), &mut line);
                    assert_eq!(line, serde_json::to_vec(&text).unwrap(), "{text:?}");
                }
            }
        }
    }
}
