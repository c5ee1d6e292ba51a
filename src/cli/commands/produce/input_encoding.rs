//! Converts UTF-16 input to UTF-8, piece by piece.
//!
//! Windows PowerShell writes the line `a` as `ff fe 61 00 0d 00 0a 00`. We do not use the reader of `encoding_rs_io`,
//! because it replaces invalid characters silently, and holds a first line of two bytes back until more input follows.

use std::mem;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use crate::cli::terminal::status_line::print_status;

/// The byte order mark in UTF-8.
pub(super) const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// The byte order mark in UTF-32LE, which starts with that of UTF-16LE.
const UTF32_BOM: &[u8] = b"\xff\xfe\0\0";

/// Converts input that starts with a byte order mark of UTF-16. Other bytes stay unchanged.
///
/// The mark is converted too, and the line reader removes it.
#[derive(Debug)]
pub(super) enum InputDecoder {
    /// Holds the first bytes, which can be a part of a mark.
    Start(Vec<u8>),
    Unchanged,
    Utf16(Decoder),
}

impl InputDecoder {
    pub(super) fn new() -> Self {
        Self::Start(Vec::new())
    }

    /// Appends the text of `piece` to `text`, up to the first error. With `is_last`, no more input follows.
    pub(super) fn decode(
        &mut self,
        piece: &[u8],
        is_last: bool,
        text: &mut Vec<u8>,
    ) -> Result<(), String> {
        match self {
            Self::Start(held) => {
                held.extend_from_slice(piece);
                if !is_last && (UTF32_BOM.starts_with(held) || held == b"\xfe") {
                    return Ok(());
                }
                let start = mem::take(held);
                *self = Self::for_start(&start);
                if let Self::Utf16(_) = self {
                    print_status("kzc: converting the input from UTF-16 to UTF-8");
                }
                self.decode(&start, is_last, text)
            }
            Self::Unchanged => {
                text.extend_from_slice(piece);
                Ok(())
            }
            Self::Utf16(decoder) => {
                let size = decoder.max_utf8_buffer_length_without_replacement(piece.len());
                let mut converted = String::with_capacity(size.unwrap_or_default());
                let (result, _) =
                    decoder.decode_to_string_without_replacement(piece, &mut converted, is_last);
                text.extend_from_slice(converted.as_bytes());
                match result {
                    DecoderResult::InputEmpty => Ok(()),
                    _ if is_last => Err("the input ends within a UTF-16 character".into()),
                    _ => Err("the input is invalid UTF-16; \
                              if it is binary, send it with --json and base64"
                        .into()),
                }
            }
        }
    }

    fn for_start(start: &[u8]) -> Self {
        match Encoding::for_bom(start) {
            Some((encoding, _)) if encoding != UTF_8 && !start.starts_with(UTF32_BOM) => {
                Self::Utf16(encoding.new_decoder_without_bom_handling())
            }
            _ => Self::Unchanged,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(bytes: &[u8], piece: usize) -> Result<Vec<u8>, String> {
        let (mut decoder, mut text) = (InputDecoder::new(), Vec::new());
        for piece in bytes.chunks(piece).chain([&[][..]]) {
            decoder.decode(piece, piece.is_empty(), &mut text)?;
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
            for text in ["\u{feff}a\u{1f600}", "\u{feff}\x01\n", "\u{feff}"] {
                assert_eq!(decoded(&encoded(text), 1).unwrap(), text.as_bytes());
            }
            let error = decoded(&encoded(text)[..15], 100).unwrap_err();
            assert!(error.contains("ends within"), "{error}");
        }
    }

    #[test]
    fn leaves_input_without_a_mark_of_utf16_unchanged() {
        for bytes in [
            &b"a\0b\n"[..],
            b"\0\0\0\0\x01\n",
            b"\xff",
            b"\xfe\n",
            b"a\0",
            b"\xe9\n",
            b"\xef\xbb\xbf\xe9\n",
            b"\0Abc\0\nnext\nthird!\n",
            b"A\0\n\0B\0\n",
            b"\xff\xfe\0\0a\0\0\0",
        ] {
            for piece in 1..=bytes.len() {
                assert_eq!(decoded(bytes, piece).unwrap(), bytes);
            }
        }
    }

    #[test]
    fn a_short_first_line_does_not_wait_for_more_input() {
        let mut text = Vec::new();
        InputDecoder::new()
            .decode(b"a\n", false, &mut text)
            .unwrap();
        assert_eq!(text, b"a\n");
    }
}
