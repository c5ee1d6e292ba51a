//! Decodes text files as editors, shells and spreadsheets save them.

/// The byte order mark, and its bytes of UTF-8 in a file that is read as ISO 8859-1.
const MARKS: [&str; 2] = ["\u{feff}", "\u{ef}\u{bb}\u{bf}"];

/// Returns the text of a file, with `\n` as line ends and without byte order marks.
///
/// Detects UTF-16 and UTF-32 by the first character. Other files are UTF-8, or else ISO 8859-1 as in Java.
pub fn decode_text(bytes: &[u8]) -> String {
    let decoded = match bytes {
        [0xff, 0xfe, 0, 0, ..] => utf32(bytes, u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, ..] => utf32(bytes, u32::from_be_bytes),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
        _ => str::from_utf8(bytes).map_or_else(
            |_| bytes.iter().copied().map(char::from).collect(),
            str::to_owned,
        ),
    };
    // `copy` on Windows ends a file with Ctrl-Z.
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
    text
}

fn without_marks(line: &str) -> &str {
    MARKS.into_iter().fold(line, str::trim_start_matches)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units = bytes.as_chunks().0.iter().copied().map(unit);
    let characters = char::decode_utf16(units).map(Result::ok);
    with_replacements(characters)
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> String {
    let units = bytes.as_chunks().0.iter().copied().map(unit);
    with_replacements(units.map(char::from_u32))
}

fn with_replacements(characters: impl Iterator<Item = Option<char>>) -> String {
    characters
        .map(|it| it.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_unicode_encodings_give_the_same_text() {
        let text = "a=\u{e9}\u{1f600}\n";
        let marked = format!("\u{feff}{text}");
        let mut files = vec![text.as_bytes().to_vec(), marked.as_bytes().to_vec()];
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            files.extend([text, &marked].map(|it| it.encode_utf16().flat_map(unit).collect()));
        }
        for unit in [u32::to_le_bytes, u32::to_be_bytes] {
            files.push(marked.chars().map(u32::from).flat_map(unit).collect());
        }
        for bytes in files {
            assert_eq!(decode_text(&bytes), text, "{bytes:?}");
        }
    }

    #[test]
    fn invalid_utf8_is_read_as_latin1() {
        assert_eq!(decode_text(b"a\xe9"), "a\u{e9}");
        assert_eq!(decode_text(b"\xef\xbb\xbfa\xe9"), "a\u{e9}");
    }

    #[test]
    fn line_ends_and_leading_marks_are_normalized() {
        for (text, expected) in [
            ("", ""),
            ("a\r\nb\rc\n\nd\r\n\x1a", "a\nb\nc\n\nd\n"),
            ("\u{feff}a\n\u{feff}b\n\"\u{feff}c\"", "a\nb\n\"c\""),
            ("password=a\u{feff}b", "password=a\u{feff}b"),
        ] {
            assert_eq!(decode_text(text.as_bytes()), expected);
        }
    }
}
