//! Escapes the control characters of messages, with which any producer could control the reader's terminal.
//!
//! The escapes are those of JSON, such as `\u001b`, so a line of JSON keeps its meaning.

use std::io::{self, Write};
use std::mem;

/// Escapes the control characters in `line` from the position `start` on, except tabs and line breaks.
pub(crate) fn escape_controls(line: &mut Vec<u8>, start: usize) {
    let raw = line.split_off(start.min(line.len()));
    for chunk in raw.utf8_chunks() {
        let mut characters = chunk.valid().chars().peekable();
        while let Some(it) = characters.next() {
            // A carriage return alone would let the rest of a value overwrite its line.
            let is_line_break = it == '\n' || (it == '\r' && characters.peek() == Some(&'\n'));
            if it.is_control() && it != '\t' && !is_line_break {
                append_escape(it.into(), line);
            } else {
                line.extend_from_slice(it.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
        // A terminal for Latin-1 takes some of these bytes for control characters, and the others for letters.
        for &byte in chunk.invalid() {
            if char::from(byte).is_control() {
                append_escape(byte.into(), line);
            } else {
                line.push(byte);
            }
        }
    }
}

fn append_escape(code: u32, line: &mut Vec<u8>) {
    line.extend_from_slice(format!("\\u{code:04x}").as_bytes());
}

/// Escapes each line before it writes it. Keeps an incomplete line, because a write can end within a character.
pub(crate) struct EscapedLines<W> {
    terminal: W,
    incomplete: Vec<u8>,
}

impl<W: Write> EscapedLines<W> {
    pub(crate) fn new(terminal: W) -> Self {
        Self {
            terminal,
            incomplete: Vec::new(),
        }
    }
}

impl<W: Write> Write for EscapedLines<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = memchr::memrchr(b'\n', bytes).map_or(0, |it| it + 1);
        let (lines, rest) = bytes.split_at(length);
        if !lines.is_empty() {
            self.incomplete.extend_from_slice(lines);
            self.flush()?;
        }
        self.incomplete.extend_from_slice(rest);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let mut text = mem::take(&mut self.incomplete);
        escape_controls(&mut text, 0);
        self.terminal.write_all(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_all_controls_but_tabs_and_line_breaks() {
        for (label, raw, expected) in [
            ("text", &b"a\tb\nc\r\n"[..], &b"a\tb\nc\r\n"[..]),
            ("a colour", b"\x1b[31m", br"\u001b[31m"),
            ("NUL and DEL", b"\0\x7f", br"\u0000\u007f"),
            ("a carriage return", b"a\rb", br"a\u000db"),
            ("CSI in UTF-8", b"\xc2\x9b", br"\u009b"),
            ("CSI in Latin-1", b"\x9b", br"\u009b"),
            ("a letter with that byte", b"\xc3\x9b", b"\xc3\x9b"),
            ("a letter in Latin-1", b"\xe9", b"\xe9"),
        ] {
            let mut line = [b"\x07", raw].concat();
            escape_controls(&mut line, 1);
            assert_eq!(line, [b"\x07", expected].concat(), "{label}");
        }
    }

    #[test]
    fn a_character_can_span_two_writes() {
        let mut output = EscapedLines::new(Vec::new());
        for part in [&b"a\n\xc3"[..], b"\x9b\xc2", b"\x9b\n"] {
            output.write_all(part).unwrap();
        }
        assert_eq!(output.terminal, "a\n\u{db}\\u009b\n".as_bytes());
    }
}
