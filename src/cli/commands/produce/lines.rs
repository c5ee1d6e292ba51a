//! Splits the input into lines.
//!
//! The input arrives in *pieces*, one for each read. After the pieces `a\nb` and `c\nd`, the lines `a` and `bc` are
//! complete. If the input then ends, `d` is line 3. If a signal stops the reading, `d` may be cut off, and is not sent.
//!
//! A line ends with `\n` or `\r\n`. Text without any `\n` is split at `\r` instead. Its lines wait until the input
//! ends, stops or exceeds the limit of a line, because a `\n` could still follow.

use std::mem;
use std::ops::Range;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use kafka_zk_consumer::for_kzc::InputMessage;

use crate::cli::commands::produce::input_encoding::{InputDecoder, UTF8_BOM};
use crate::cli::commands::produce::line_batch::LineBatch;
use crate::cli::commands::produce::line_format::LineFormat;
use crate::cli::commands::produce::standard_input::Piece;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;

/// Parses the lines that another thread reads, and adds their messages to batches.
#[derive(Debug)]
pub(super) struct LineReader {
    pieces: Receiver<Piece>,
    format: LineFormat,
    decoder: InputDecoder,
    text: LineBuffer,
    /// Number of the next line, from 1.
    number: u64,
    input: InputState,
    /// Reported only after the lines in `text`, which precede the invalid bytes.
    decode_error: Option<String>,
    /// We have warned of a byte order mark after the start of the input.
    has_warned_of_bom: bool,
    /// The result for the caller, once all lines are in batches or one has failed.
    end: Option<Result<(), ExitError>>,
}

/// The progress of the reading thread. In each state, the buffer can still have lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InputState {
    Open,
    /// The empty piece that ends the input has arrived. If it caused a `decode_error`, the last line fails.
    Closing,
    /// The channel has closed after the whole input, so the last line needs no line end.
    Complete,
    /// The channel has closed before the end of the input, as after a signal.
    Stopped,
}

/// The reason why there is no line.
#[derive(Debug)]
enum NoLine {
    Timeout,
    End,
    /// A line could not be read or parsed.
    Failed(ExitError),
}

/// The input that was received but not parsed.
#[derive(Debug, Default)]
struct LineBuffer {
    bytes: Vec<u8>,
    /// Start of the next line.
    start: usize,
    /// No line ends before this position. Searching a long line again for each piece would take quadratic time.
    searched: usize,
    /// The byte that ends a line. `None` during the first line.
    line_end: Option<u8>,
}

impl LineReader {
    pub(super) fn new(pieces: Receiver<Piece>, format: LineFormat) -> Self {
        Self {
            pieces,
            format,
            decoder: InputDecoder::new(),
            text: LineBuffer::default(),
            number: 1,
            input: InputState::Open,
            decode_error: None,
            has_warned_of_bom: false,
            end: None,
        }
    }

    /// Adds the lines that were read so far, as far as they fit. Waits up to `timeout` for the first one.
    pub(super) fn fill(&mut self, batch: &mut LineBatch<'_>, mut timeout: Duration) {
        while self.end.is_none() {
            // `take` leaves a timeout of zero for all later lines.
            let added = match self.await_line(mem::take(&mut timeout)) {
                Ok(span) if batch.admits(span.len()) => self.add_line(span, batch),
                // The batch is full, so the line stays in the buffer.
                Ok(_) => return,
                Err(reason) => Err(reason),
            };
            match added {
                Ok(()) => {}
                Err(NoLine::Timeout) => return,
                Err(NoLine::End) => self.end = Some(Ok(())),
                Err(NoLine::Failed(failure)) => self.end = Some(Err(failure)),
            }
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Returns how the input has ended. An error concerns the line after the last message.
    pub(super) fn take_end(&mut self) -> Option<Result<(), ExitError>> {
        self.end.take()
    }

    /// Returns the number of the first line that was not added, and whether a part of it was read.
    ///
    /// `None` unless the reading thread has stopped before the end of the input.
    pub(super) fn stopped_at(&self) -> Option<(u64, bool)> {
        let has_part = self.text.start < self.text.bytes.len() || self.decode_error.is_some();
        (self.input == InputState::Stopped).then_some((self.number, has_part))
    }

    /// Handles a channel that has closed early.
    ///
    /// Decides the encoding and the line end from the bytes so far, so that the complete lines among them are sent.
    fn stop(&mut self) {
        self.input = InputState::Stopped;
        self.decode_error = self.decode(&[]).err();
        if self.text.line_end.is_none() {
            self.text.select_line_end();
        }
    }

    fn decode(&mut self, piece: &[u8]) -> Result<(), String> {
        self.text.discard_consumed();
        self.decoder
            .decode(piece, piece.is_empty(), &mut self.text.bytes)
    }

    /// Returns the position of the next line, without consuming it.
    fn await_line(&mut self, timeout: Duration) -> Result<Range<usize>, NoLine> {
        loop {
            let is_complete = self.input == InputState::Complete;
            let found = self.text.find_line(self.format.longest_line(), is_complete);
            if let Some(line) = found.map_err(|reason| self.failed(&reason))? {
                return Ok(line);
            }
            if is_complete || self.input == InputState::Stopped {
                return Err(NoLine::End);
            }
            if let Some(reason) = &self.decode_error {
                return Err(self.failed(reason));
            }
            match self.pieces.recv_timeout(timeout) {
                Ok(piece) => {
                    let piece = piece.map_err(|reason| self.failed(&reason))?;
                    if piece.is_empty() {
                        self.input = InputState::Closing;
                    }
                    self.decode_error = self.decode(&piece).err();
                }
                Err(RecvTimeoutError::Timeout) => return Err(NoLine::Timeout),
                Err(_) if self.input == InputState::Closing => self.input = InputState::Complete,
                Err(RecvTimeoutError::Disconnected) => self.stop(),
            }
        }
    }

    /// Consumes the line at `span`, and adds its message to the batch.
    fn add_line(&mut self, span: Range<usize>, batch: &mut LineBatch<'_>) -> Result<(), NoLine> {
        let mut line = self.text.consume(span);
        if self.number == 1 {
            // An editor saves an empty file as only the mark.
            if line == UTF8_BOM {
                return Ok(());
            }
            line = line.trim_prefix(UTF8_BOM);
        }
        if line.starts_with(UTF8_BOM) && !self.has_warned_of_bom {
            self.has_warned_of_bom = true;
            log::warn!(
                "line {} starts with a byte order mark, which stays in the line and changes its key or value; \
                 if the input joins several files, send each on its own",
                self.number
            );
        }
        let line = line.trim_suffix(b"\n");
        match self.format.parse(line.trim_suffix(b"\r")) {
            Ok(Some(message)) => {
                if let Err(reason) = batch.check_partition(&message) {
                    return Err(self.failed(&reason));
                }
                batch.push(InputMessage {
                    number: self.number,
                    ..message
                });
            }
            Ok(None) => batch.skip(),
            Err(reason) => return Err(self.failed(&reason)),
        }
        self.number += 1;
        Ok(())
    }

    fn failed(&self, reason: &str) -> NoLine {
        NoLine::Failed(ExitError::Runtime(format!(
            "line {}: {}",
            self.number,
            printable(reason)
        )))
    }
}

impl LineBuffer {
    fn discard_consumed(&mut self) {
        self.bytes.drain(..self.start);
        self.searched -= self.start;
        self.start = 0;
    }

    /// Returns the position of the next line with its line end. `None` if it needs more input.
    ///
    /// Fails if it has more than `max_mib` MiB. With `is_complete`, no more input follows.
    fn find_line(
        &mut self,
        max_mib: usize,
        is_complete: bool,
    ) -> Result<Option<Range<usize>>, String> {
        let mut has_line_end = self.search_line_end();
        // The kind of line end is selected once, when the first line cannot grow any further.
        if self.line_end.is_none() && (has_line_end || self.exceeds(max_mib) || is_complete) {
            self.select_line_end();
            has_line_end = self.search_line_end();
        }
        if self.exceeds(max_mib) {
            return Err(format!(
                "the line is longer than the limit of {max_mib} MiB"
            ));
        }
        let end = self.searched + usize::from(has_line_end);
        let is_last_line = is_complete && end > self.start;
        Ok((has_line_end || is_last_line).then_some(self.start..end))
    }

    /// Advances `searched` to the next line end, or over all bytes. Returns whether there is a line end.
    fn search_line_end(&mut self) -> bool {
        let rest = self.bytes.get(self.searched..).unwrap_or_default();
        let found = memchr::memchr(self.line_end.unwrap_or(b'\n'), rest);
        self.searched += found.unwrap_or(rest.len());
        found.is_some()
    }

    fn exceeds(&self, max_mib: usize) -> bool {
        self.searched - self.start > max_mib << 20
    }

    /// Sets `line_end` from the first line, and restarts the search.
    ///
    /// A value can contain carriage returns, so they end lines only in text without any line feed.
    fn select_line_end(&mut self) {
        let first = self
            .bytes
            .split(|byte| *byte == b'\n')
            .next()
            .unwrap_or_default();
        let is_text = first
            .iter()
            .all(|byte| *byte >= b' ' || matches!(byte, b'\t' | b'\r'));
        let has_line_feed = first.len() < self.bytes.len();
        let splits_at_cr = is_text && !has_line_feed && first.contains(&b'\r');
        let has_inner_return = first.trim_suffix(b"\r").contains(&b'\r');
        if is_text && has_inner_return {
            if splits_at_cr {
                log::warn!("the input has no line feed, so each carriage return ends a message");
            } else {
                log::warn!(
                    "line 1 contains carriage returns, and is sent as a single message; \
                     to split it, use `tr '\\r' '\\n'`"
                );
            }
        }
        self.line_end = Some(if splits_at_cr { b'\r' } else { b'\n' });
        self.searched = 0;
    }

    fn consume(&mut self, line: Range<usize>) -> &[u8] {
        self.start = line.end;
        self.searched = line.end;
        self.bytes.get(line).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::mpsc::sync_channel;
    use std::{io, thread};

    use super::*;
    use crate::cli::commands::produce::line_format::TextFormat;
    use crate::cli::commands::produce::standard_input::{PIECE, read_pieces};

    fn lines_of(input: &[u8], piece: usize, separator: Option<&str>) -> LineReader {
        let (sender, receiver) = sync_channel(input.len().div_ceil(piece) + 1);
        for piece in input.chunks(piece).chain([&[][..]]) {
            sender.send(Ok(piece.to_vec())).unwrap();
        }
        let format = TextFormat {
            key_separator: separator.map(str::to_owned),
            ..TextFormat::default()
        };
        LineReader::new(receiver, LineFormat::Text(format))
    }

    /// Returns the values of the next batch.
    fn values(lines: &mut LineReader) -> Vec<String> {
        let mut batch = LineBatch::of(1);
        lines.fill(&mut batch, Duration::from_millis(1));
        batch.values()
    }

    #[track_caller]
    fn failure(lines: &mut LineReader) -> String {
        lines.take_end().unwrap().unwrap_err().text().to_owned()
    }

    #[test]
    fn finds_the_same_lines_in_pieces_of_any_size() {
        for (input, expected) in [
            ("a\nb\r\n\nc", &["a", "b", "", "c"][..]),
            ("\u{feff}a\r\n\u{feff}b\r\n", &["a", "\u{feff}b"]),
            ("a\n\u{feff}b\n", &["a", "\u{feff}b"]),
            ("\u{feff}", &[]),
            ("a\rb\r", &["a", "b"]),
            ("a\rb\n", &["a\rb"]),
            ("a\r\0", &["a\r\0"]),
        ] {
            for piece in 1..=input.len() {
                let mut lines = lines_of(input.as_bytes(), piece, None);
                assert_eq!(values(&mut lines), expected, "{input:?}");
                assert_matches!(lines.take_end(), Some(Ok(())));
            }
        }
    }

    #[test]
    fn the_end_of_the_run_releases_delayed_lines() {
        for input in [&b"a\rb\rpart"[..], b"\xff\xfea\0\r\0b\0\r\0p"] {
            let (sender, receiver) = sync_channel(1);
            sender.send(Ok(input.to_vec())).unwrap();
            let mut lines = LineReader::new(receiver, LineFormat::Text(TextFormat::default()));
            assert!(values(&mut lines).is_empty() && !lines.has_ended());
            drop(sender);
            assert_eq!(values(&mut lines).len(), 2);
            assert_eq!(lines.stopped_at(), Some((3, true)));
            assert_matches!(lines.take_end(), Some(Ok(())));
        }
    }

    #[test]
    fn reports_invalid_utf16_after_the_lines_before_it() {
        let mut lines = lines_of(b"\xff\xfea\0\n\0\0\xdc\n\0", PIECE, None);
        assert_eq!(values(&mut lines), ["a"]);
        assert!(failure(&mut lines).starts_with("line 2: the input is invalid UTF-16"));
    }

    #[test]
    fn half_a_surrogate_pair_at_the_end_fails_its_line() {
        let mut lines = lines_of(b"\xff\xfea\0\n\0b\0\x3d\xd8", PIECE, None);
        assert_eq!(values(&mut lines), ["a"]);
        let text = failure(&mut lines);
        assert_eq!(text, "line 2: the input ends within a UTF-16 character");
    }

    #[test]
    fn an_end_after_a_signal_leaves_the_begun_line_unsent() {
        /// Receives the signal during the read that finds the end of the input.
        struct SignalledEnd<'a>(&'a AtomicBool);

        impl io::Read for SignalledEnd<'_> {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                self.0.store(true, Ordering::Relaxed);
                Ok(0)
            }
        }

        let is_interrupted = AtomicBool::new(false);
        let input = io::Read::chain(&b"first\npart"[..], SignalledEnd(&is_interrupted));
        let (sender, receiver) = sync_channel(2);
        read_pieces(input, &sender, &is_interrupted);
        drop(sender);
        let mut lines = LineReader::new(receiver, LineFormat::Text(TextFormat::default()));
        assert_eq!(values(&mut lines), ["first"]);
        assert_eq!(lines.stopped_at(), Some((2, true)));
    }

    #[test]
    fn a_read_error_fails_the_run_without_the_begun_line() {
        // Each read of a folder fails.
        let input = io::Read::chain(
            &b"first\nsecond\npart"[..],
            std::fs::File::open(".").unwrap(),
        );
        let (sender, receiver) = sync_channel(2);
        read_pieces(input, &sender, &AtomicBool::new(false));
        let mut lines = LineReader::new(receiver, LineFormat::Text(TextFormat::default()));
        assert_eq!(values(&mut lines), ["first", "second"]);
        assert!(failure(&mut lines).starts_with("line 3: cannot read standard input: "));
    }

    #[test]
    fn a_large_line_has_its_own_batch() {
        let texts = [1, 300_000, 1].map(|size| "x".repeat(size));
        let mut lines = lines_of(texts.join("\n").as_bytes(), PIECE, None);
        for line in texts {
            assert!(values(&mut lines) == [line]);
        }
    }

    #[test]
    fn reports_an_invalid_line_after_the_lines_before_it() {
        let mut lines = lines_of(b"a:1\n\nb:2\nc3\nd:4\n", PIECE, Some(":"));
        assert_eq!(values(&mut lines), ["1", "2"]);
        assert!(failure(&mut lines).starts_with("line 4: "));
    }

    #[test]
    fn an_endless_line_fails_at_the_limit() {
        let (sender, receiver) = sync_channel(1);
        let reader =
            thread::spawn(move || read_pieces(io::repeat(0), &sender, &AtomicBool::new(false)));
        let mut lines = LineReader::new(receiver, LineFormat::Text(TextFormat::default()));
        while !lines.has_ended() {
            assert!(values(&mut lines).is_empty());
        }
        let text = failure(&mut lines);
        assert_eq!(text, "line 1: the line is longer than the limit of 16 MiB");
        assert!(lines.text.bytes.len() <= (16 << 20) + PIECE);
        drop(lines);
        reader.join().unwrap();
    }

    #[test]
    fn a_json_line_can_exceed_the_limit_of_its_message() {
        let count = 3 << 20;
        let line = format!("{{\"value\":\"{}\"}}\n", "\\u0000".repeat(count));
        let mut lines = lines_of(line.as_bytes(), PIECE, None);
        lines.format = LineFormat::Json;
        assert!(values(&mut lines) == ["\0".repeat(count)]);
    }

    #[test]
    fn a_timeout_is_not_the_end_of_the_input() {
        let (sender, receiver) = sync_channel(1);
        let mut lines = LineReader::new(receiver, LineFormat::Json);
        assert!(values(&mut lines).is_empty() && !lines.has_ended());
        sender.send(Err("torn".into())).unwrap();
        assert!(values(&mut lines).is_empty());
        assert_eq!(failure(&mut lines), "line 1: torn");
    }
}
