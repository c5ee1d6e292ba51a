//! Decodes text files as editors, shells and spreadsheets save them.

/// The byte order mark, and the same after an editor has saved its bytes as three characters.
const MARKS: [&str; 2] = ["\u{feff}", "\u{ef}\u{bb}\u{bf}"];

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark.
///
/// An undecodable byte becomes U+FFFD, so a comment can have any encoding. The caller must test each value that it
/// uses with [`is_undecodable`](Self::is_undecodable), or it could send a wrong password.
#[derive(Debug)]
pub struct TextFile {
    text: String,
    /// Without errors, U+FFFD is a character like any other, which an exported name can contain.
    has_errors: bool,
}

impl TextFile {
    /// Decodes the bytes of a file.
    pub fn decode(bytes: &[u8]) -> Self {
        // `copy` on Windows ends a file with Ctrl-Z, which can be half a character of UTF-16.
        let bytes = match bytes {
            [start @ .., 0x1a] if start.len() % 2 == 0 => start,
            _ => bytes,
        };
        let (decoded, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
        let decoded = decoded.trim_end_matches('\x1a');
        let mut text = String::with_capacity(decoded.len());
        for line in decoded.split("\r\n").flat_map(|it| it.split(['\n', '\r'])) {
            // Concatenated files have marks in later lines, and a CSV writer can put one in quotes.
            let line = without_marks(line);
            match line.strip_prefix('"') {
                Some(rest) => text.extend(["\"", without_marks(rest), "\n"]),
                None => text.extend([line, "\n"]),
            }
        }
        text.pop();
        Self { text, has_errors }
    }

    /// Returns the text, with `\n` as line ends and without byte order marks.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns whether a part of the text has replaced an undecodable byte.
    pub fn is_undecodable(&self, part: &str) -> bool {
        self.has_errors && part.contains(char::REPLACEMENT_CHARACTER)
    }
}

impl From<TextFile> for String {
    fn from(file: TextFile) -> Self {
        file.text
    }
}

fn without_marks(line: &str) -> &str {
    MARKS.into_iter().fold(line, str::trim_start_matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_marked_utf16_give_the_same_text() {
        let text = "a=\u{e9}\u{1f600}\n";
        let marked = format!("\u{feff}{text}");
        let mut files = vec![text.as_bytes().to_vec(), marked.as_bytes().to_vec()];
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            files.push(marked.encode_utf16().flat_map(unit).collect());
        }
        for bytes in files {
            for end in [&b""[..], b"\x1a"] {
                let file = TextFile::decode(&[&bytes, end].concat());
                assert_eq!(file.text(), text, "{bytes:?} {end:?}");
            }
        }
    }

    #[test]
    fn only_a_replaced_byte_is_undecodable() {
        let file = TextFile::decode(b"a\xe9 b");
        let parts = file.text().split(' ').map(|it| file.is_undecodable(it));
        assert!(parts.eq([true, false]));
        let file = TextFile::decode("a\u{fffd}".as_bytes());
        assert!(!file.is_undecodable(file.text()));
    }

    #[test]
    fn line_ends_and_leading_marks_are_normalized() {
        for (text, expected) in [
            ("", ""),
            ("a\r\nb\rc\n\nd\r\n\x1a", "a\nb\nc\n\nd\n"),
            ("\u{feff}a\n\u{feff}b\n\"\u{feff}c\"", "a\nb\n\"c\""),
            ("password=a\u{feff}b", "password=a\u{feff}b"),
        ] {
            assert_eq!(TextFile::decode(text.as_bytes()).text(), expected);
        }
    }
}
