//! Converts UTF-16 input to UTF-8, piece by piece.
//!
//! Windows PowerShell writes the line `a` as `ff fe 61 00 0d 00 0a 00`. A binary message can also start with the byte
//! order mark `ff fe`, so we hold such input back until its first line shows whether it is text.

use std::mem;

use crate::cli::terminal::status_line::print_status;

/// The byte order mark in UTF-8.
pub(super) const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Maximum number of bytes that wait for the end of the first line.
const MAX_HELD: usize = 16 << 20;

/// Number of bytes that show whether unconverted input looks like UTF-16.
const SAMPLE: usize = 1024;

/// Reads a UTF-16 code unit in the byte order of the input.
type DecodeUnit = fn([u8; 2]) -> u16;

/// Converts input that starts with a UTF-16 byte order mark and a line of text. Other bytes stay unchanged.
///
/// The mark is converted too, and the line reader removes it.
#[derive(Debug, Default)]
pub(super) struct InputDecoder {
    encoding: InputEncoding,
    /// The start of a character, or the whole input while its encoding is unknown.
    held: Vec<u8>,
    /// Number of bytes after the mark that `detect` accepted as text. Checking them again would take quadratic time.
    checked: usize,
    /// The first bytes of unconverted input, only for the warning of `check_sample`.
    sample: Vec<u8>,
    has_warned: bool,
}

#[derive(Clone, Copy, Debug, Default)]
enum InputEncoding {
    #[default]
    Unknown,
    Bytes,
    Utf16(DecodeUnit),
}

impl InputDecoder {
    /// Appends the text of `piece` to `text`, up to the first error. An empty piece is the end of the input.
    pub(super) fn decode(&mut self, piece: &[u8], text: &mut Vec<u8>) -> Result<(), String> {
        if let InputEncoding::Bytes = self.encoding {
            self.check_sample(piece);
            text.extend_from_slice(piece);
            return Ok(());
        }
        let is_end = piece.is_empty();
        self.held.extend_from_slice(piece);
        if let InputEncoding::Unknown = self.encoding {
            self.encoding = self.detect(is_end);
            if let InputEncoding::Utf16(_) = self.encoding {
                print_status("kzc: converting the input from UTF-16 to UTF-8");
            }
        }
        match self.encoding {
            InputEncoding::Unknown => {}
            InputEncoding::Bytes => {
                let held = mem::take(&mut self.held);
                self.check_sample(&held);
                text.extend_from_slice(&held);
            }
            InputEncoding::Utf16(unit) => {
                self.convert_held(unit, text)?;
                if is_end && !self.held.is_empty() {
                    return Err(String::from("the input ends within a UTF-16 character"));
                }
            }
        }
        Ok(())
    }

    /// Converts the complete characters. An odd byte, or the first half of a surrogate pair, stays in `held`.
    fn convert_held(&mut self, unit: DecodeUnit, text: &mut Vec<u8>) -> Result<(), String> {
        let bytes = mem::take(&mut self.held);
        let pairs = bytes.as_chunks().0;
        let is_first_half = |last: &[u8; 2]| (0xd800..0xdc00).contains(&unit(*last));
        let complete = pairs.len() - usize::from(pairs.last().is_some_and(is_first_half));
        for decoded in char::decode_utf16(pairs.iter().take(complete).copied().map(unit)) {
            let character =
                decoded.map_err(|error| format!("the input is invalid UTF-16: {error}"))?;
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        self.held.extend(bytes.iter().skip(2 * complete));
        Ok(())
    }

    /// Continues to check the first line in `held`. Returns `Unknown` if the decision needs more input.
    fn detect(&mut self, is_end: bool) -> InputEncoding {
        let (unit, rest): (DecodeUnit, _) = match self.held.as_slice() {
            [0xff, 0xfe, rest @ ..] => (u16::from_le_bytes, rest),
            [0xfe, 0xff, rest @ ..] => (u16::from_be_bytes, rest),
            [0xfe | 0xff] if !is_end => return InputEncoding::Unknown,
            _ => return InputEncoding::Bytes,
        };
        let line = rest.get(..MAX_HELD).unwrap_or(rest);
        let pairs = line.get(self.checked..).unwrap_or_default().as_chunks().0;
        for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
            match decoded {
                Ok('\n' | '\r') => return InputEncoding::Utf16(unit),
                Ok(it) if it == '\t' || !it.is_control() => self.checked += 2 * it.len_utf16(),
                // A surrogate pair has 4 bytes. If fewer remain, the next piece can complete it.
                Err(_) if self.checked + 4 > line.len() => break,
                _ => return InputEncoding::Bytes,
            }
        }
        if !is_end && line.len() < MAX_HELD {
            return InputEncoding::Unknown;
        }
        // There is no UTF-16 line end. Most pairs of bytes are valid characters, even those of `abc\ndef\n`, so a
        // line feed among the bytes suggests ordinary lines.
        let is_all_text = self.checked == line.len();
        if is_all_text && !line.contains(&b'\n') {
            InputEncoding::Utf16(unit)
        } else {
            InputEncoding::Bytes
        }
    }

    /// Warns once if input that stays unchanged looks like UTF-16 or UTF-32.
    fn check_sample(&mut self, bytes: &[u8]) {
        let missing = SAMPLE - self.sample.len();
        if missing == 0 || self.has_warned {
            return;
        }
        self.sample.extend(bytes.iter().take(missing));
        if let Some(name) = likely_encoding(&self.sample) {
            self.has_warned = true;
            log::warn!(
                "the input looks like {name}, but is sent unchanged; \
                 if it is text, convert it with `iconv -f {name} -t UTF-8`"
            );
        }
    }
}

/// Guesses the encoding from a byte order mark, or from the zero bytes of ASCII characters.
fn likely_encoding(start: &[u8]) -> Option<&'static str> {
    match start {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("UTF-32"),
        [0xff, 0xfe, 0x20..0x7f, 0, ..] | [0xfe, 0xff, 0, 0x20..0x7f, ..] => Some("UTF-16"),
        _ if starts_with_text(start, u16::from_le_bytes) => Some("UTF-16LE"),
        _ if starts_with_text(start, u16::from_be_bytes) => Some("UTF-16BE"),
        _ => None,
    }
}

/// Returns whether the input starts with four ASCII characters, or with a line of text whose first one is ASCII.
fn starts_with_text(start: &[u8], unit: DecodeUnit) -> bool {
    let mut units = start.as_chunks().0.iter().copied().map(unit);
    let ascii = units
        .clone()
        .take_while(|it| (0x20..0x7f).contains(it))
        .count();
    let is_control = |unit: &u16| *unit < 0x20 && *unit != u16::from(b'\t');
    ascii >= 4 || (ascii > 0 && matches!(units.find(is_control), Some(0x0a | 0x0d)))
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
            let unended = "\u{feff}a\u{1f600}";
            assert_eq!(decoded(&encoded(unended), 1).unwrap(), unended.as_bytes());
            let error = decoded(&encoded(text)[..15], 100).unwrap_err();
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
            b"\0Abc\0\nnext\nthird!\n",
            b"A\0\n\0B\0\n",
            b"\xff\xfe\x01\x02\nabc\ndefg\n",
            b"\xfe\xffabc\ndef\n",
            b"\xff\xfe\x01\0\n\0",
            b"\xff\xfe\0\0a\0\0\0",
            b"\xff\xfe\0\xd8a\0\n\0",
            b"\xff\xfeabc",
        ] {
            for piece in 1..=bytes.len() {
                assert_eq!(decoded(bytes, piece).unwrap(), bytes);
            }
        }
    }
}
