//! Converts UTF-16 input to UTF-8, piece by piece.

use std::mem;

/// The byte order mark in UTF-8.
pub(super) const MARK: &[u8] = b"\xef\xbb\xbf";

type Unit = fn([u8; 2]) -> u16;

/// Detects the encoding at the start of the input. Bytes that are not UTF-16 stay unchanged.
///
/// The rules are stricter than those for text files, because messages can be binary.
#[derive(Debug, Default)]
pub(super) struct InputDecoder {
    encoding: InputEncoding,
    /// The start of a character, or of the byte order mark.
    held: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default)]
enum InputEncoding {
    #[default]
    Unknown,
    Bytes,
    Utf16(Unit),
}

impl InputDecoder {
    /// Appends the text of `piece` to `text`, up to the first error. An empty piece is the end of the input.
    pub(super) fn decode(&mut self, piece: &[u8], text: &mut Vec<u8>) -> Result<(), String> {
        let is_end = piece.is_empty();
        self.held.extend_from_slice(piece);
        if let InputEncoding::Unknown = self.encoding {
            if matches!(self.held.as_slice(), [0xfe | 0xff]) && !is_end {
                return Ok(());
            }
            self.encoding = detect(&self.held)?;
        }
        let InputEncoding::Utf16(unit) = self.encoding else {
            text.append(&mut self.held);
            return Ok(());
        };
        let bytes = mem::take(&mut self.held);
        let pairs = bytes.as_chunks().0;
        let starts_pair = |last: &[u8; 2]| (0xd800..0xdc00).contains(&unit(*last));
        let complete = pairs.len() - usize::from(pairs.last().is_some_and(starts_pair));
        for decoded in char::decode_utf16(pairs.iter().take(complete).copied().map(unit)) {
            let character =
                decoded.map_err(|error| format!("the input is invalid UTF-16: {error}"))?;
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        self.held.extend(bytes.iter().skip(2 * complete));
        if is_end && !self.held.is_empty() {
            return Err(String::from("the input ends within a UTF-16 character"));
        }
        Ok(())
    }
}

fn detect(start: &[u8]) -> Result<InputEncoding, String> {
    Ok(match start {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(String::from("the input is UTF-32; save it as UTF-8"));
        }
        [0xff, 0xfe, ..] => InputEncoding::Utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => InputEncoding::Utf16(u16::from_be_bytes),
        _ if starts_with_text(start, u16::from_le_bytes) => {
            InputEncoding::Utf16(u16::from_le_bytes)
        }
        _ if starts_with_text(start, u16::from_be_bytes) => {
            InputEncoding::Utf16(u16::from_be_bytes)
        }
        _ => InputEncoding::Bytes,
    })
}

/// Returns whether the input starts with an ASCII character, and has a whole line without control characters.
fn starts_with_text(start: &[u8], unit: Unit) -> bool {
    let mut units = start.as_chunks().0.iter().copied().map(unit);
    let is_control = |unit: &u16| *unit < 0x20 && *unit != u16::from(b'\t');
    matches!(units.next(), Some(0x20..0x7f)) && matches!(units.find(is_control), Some(0x0a | 0x0d))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(bytes: &[u8], piece: usize) -> Result<Vec<u8>, String> {
        let (mut decoder, mut text) = (InputDecoder::default(), Vec::new());
        for piece in bytes.chunks(piece).chain([&[][..]]) {
            decoder.decode(piece, &mut text)?;
        }
        Ok(text)
    }

    #[test]
    fn converts_utf16_in_pieces_of_any_size() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let encoded = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(order));
            let text = "\u{feff}a\u{10a}\u{1f600}\r\nb";
            for piece in 1..8 {
                assert_eq!(decoded(&encoded(text), piece).unwrap(), text.as_bytes());
            }
            assert_eq!(decoded(&encoded("a:1\nb"), 100).unwrap(), b"a:1\nb");
            let error = decoded(&encoded(text)[..8], 100).unwrap_err();
            assert!(error.contains("ends within"), "{error}");
        }
    }

    #[test]
    fn leaves_binary_input_unchanged() {
        for bytes in [
            &b"a\0b\n"[..],
            b"\0\0\0\0\x01\n",
            b"\xff",
            b"a\0",
            b"\xe9\n",
        ] {
            assert_eq!(decoded(bytes, 100).unwrap(), bytes);
        }
    }
}
