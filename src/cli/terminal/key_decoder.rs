//! Separates typed characters from the escape sequences of other keys.

const ESCAPE: u8 = 0x1b;

/// The position in an escape sequence, which can continue in the next read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum KeyDecoder {
    #[default]
    Outside,
    AfterEscape,
    /// In a sequence that ends with a letter or `~`, such as that of an arrow.
    InControl,
    /// In a response of the terminal, which ends with BEL or another sequence.
    InText,
}

impl KeyDecoder {
    /// Returns the printable characters in lower case, and Tab. An empty read ends a sequence.
    pub(crate) fn decode(&mut self, bytes: &[u8]) -> Vec<u8> {
        if bytes.is_empty() {
            // Otherwise the key Esc would swallow the next key.
            *self = Self::Outside;
        }
        let mut keys = Vec::new();
        for &byte in bytes {
            *self = match (*self, byte) {
                (_, ESCAPE) => Self::AfterEscape,
                (Self::Outside, b'\t' | b' '..=b'~') => {
                    keys.push(byte.to_ascii_lowercase());
                    Self::Outside
                }
                (Self::AfterEscape, b'[' | b'O') => Self::InControl,
                (Self::AfterEscape, b']' | b'P' | b'_') => Self::InText,
                // The console of Linux sends a second `[` for F1 to F5.
                (Self::InControl, b' '..=b'?' | b'[') => Self::InControl,
                (Self::InText, b' '..) => Self::InText,
                _ => Self::Outside,
            };
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_yield_no_keys_however_they_are_split() {
        for sequence in [
            "\x1b[B",
            "\x1bOC",
            "\x1bOQ",
            "\x1b[1;5S",
            "\x1b[15~",
            "\x1b[[B",
            "\x1b[Z",
            "\x1bq",
            "\x1b]11;rgb:cc/bb/cc\x07",
            "\x1bP>|xterm\x1b\\",
            "\x04\0\r\n\u{e4}",
        ] {
            let bytes = format!("B{sequence}\t").into_bytes();
            for size in 1..=bytes.len() {
                let mut decoder = KeyDecoder::default();
                let keys = Vec::from_iter(bytes.chunks(size).flat_map(|it| decoder.decode(it)));
                assert_eq!(keys, b"b\t", "{sequence:?} in parts of {size}");
            }
        }
    }

    #[test]
    fn a_key_counts_after_escape_and_a_pause() {
        let mut decoder = KeyDecoder::default();
        let keys = [&b"\x1b"[..], b"", b"q"].map(|it| decoder.decode(it));
        assert_eq!(keys.concat(), b"q");
    }
}
