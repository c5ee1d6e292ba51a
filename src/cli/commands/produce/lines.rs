//! Reads the lines of standard input in batches.

use std::io::{BufRead, Read};
use std::ops::Range;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use std::{io, thread};

use crate::cli::commands::produce::input_encoding::{InputDecoder, MARK};
use crate::cli::commands::produce::input_message::InputMessage;
use crate::cli::commands::produce::line_format::LineFormat;
use crate::cli::exit_error::ExitError;

const LINES: usize = 1_000;

/// Maximum bytes in a batch of several lines, well below the limit of brokers.
const BYTES: usize = 256 * 1024;

/// Maximum size of a line, in MiB. Sending it needs several copies.
const LONGEST: usize = 16;

/// Size of a read.
const PIECE: usize = 64 * 1024;

/// Number of pieces that are read ahead, enough for the next batch.
const PIECES: usize = 64;

/// Longest wait for a line before the caller checks whether the run has ended.
const SLICE: Duration = Duration::from_millis(100);

/// The bytes of one read. Empty at the end of the input.
type Piece = Result<Vec<u8>, String>;

/// Returns the messages of the lines that were read so far, without waiting for a full batch.
#[derive(Debug)]
pub(super) struct LineBatches {
    pieces: Receiver<Piece>,
    format: LineFormat,
    decoder: InputDecoder,
    text: LineBuffer,
    /// Number of the next line, from 1.
    number: u64,
    /// The error of the decoder, which follows the lines in `text`.
    invalid: Option<String>,
    /// The run has ended, so only the lines in `text` remain.
    is_stopped: bool,
    /// The error after the last batch.
    failure: Option<NoLine>,
}

/// The reason why there is no line.
#[derive(Debug)]
pub(super) enum NoLine {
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
    is_complete: bool,
}

impl LineBatches {
    /// Reads standard input in a new thread, which ends with the process. Nothing can interrupt the read.
    pub(super) fn of_standard_input(format: LineFormat) -> Result<Self, ExitError> {
        let (sender, pieces) = sync_channel(PIECES);
        thread::Builder::new()
            .name(String::from("stdin"))
            .spawn(move || read_pieces(io::stdin().lock(), &sender))
            .map_err(|error| ExitError::runtime("starting a thread for standard input", &error))?;
        Ok(Self::new(pieces, format))
    }

    fn new(pieces: Receiver<Piece>, format: LineFormat) -> Self {
        Self {
            pieces,
            format,
            decoder: InputDecoder::default(),
            text: LineBuffer::default(),
            number: 1,
            invalid: None,
            is_stopped: false,
            failure: None,
        }
    }

    /// Returns the next batch, which is empty if all its lines were skipped.
    pub(super) fn next(&mut self) -> Result<Vec<InputMessage>, NoLine> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        let first = self.await_line(SLICE)?;
        let mut bytes = first.len();
        let mut batch = Vec::from_iter(self.parse(first)?);
        for _ in 1..LINES {
            let parsed = match self.await_line(Duration::ZERO) {
                Ok(line) if bytes + line.len() > BYTES => break,
                Ok(line) => {
                    bytes += line.len();
                    self.parse(line)
                }
                Err(reason) => Err(reason),
            };
            match parsed {
                Ok(message) => batch.extend(message),
                Err(NoLine::Timeout | NoLine::End) => break,
                Err(failure) => {
                    self.failure = Some(failure);
                    break;
                }
            }
        }
        Ok(batch)
    }

    /// Stops reading. Returns whether lines may have waited for the detection of the encoding or the line end.
    ///
    /// [`next`](Self::next) then returns them, without an incomplete last line.
    pub(super) fn release_held_lines(&mut self) -> bool {
        self.is_stopped = true;
        if self.text.line_end.is_some() {
            return false;
        }
        // An incomplete character belongs to the incomplete line.
        let _ = self.decode(&[]);
        self.text.select_line_end();
        true
    }

    fn decode(&mut self, piece: &[u8]) -> Result<(), String> {
        self.text.discard_consumed();
        self.decoder.decode(piece, &mut self.text.bytes)
    }

    /// Returns the position of the next line, without consuming it.
    fn await_line(&mut self, timeout: Duration) -> Result<Range<usize>, NoLine> {
        loop {
            match self
                .text
                .find_line()
                .map_err(|reason| self.failed(&reason))?
            {
                Some(line) => return Ok(line),
                None if self.text.is_complete || self.is_stopped => return Err(NoLine::End),
                None => {}
            }
            if let Some(reason) = &self.invalid {
                return Err(self.failed(reason));
            }
            match self.pieces.recv_timeout(timeout) {
                Ok(piece) => {
                    let piece = piece.map_err(|reason| self.failed(&reason))?;
                    self.invalid = self.decode(&piece).err();
                }
                Err(RecvTimeoutError::Timeout) => return Err(NoLine::Timeout),
                Err(RecvTimeoutError::Disconnected) => self.text.is_complete = true,
            }
        }
    }

    fn parse(&mut self, line: Range<usize>) -> Result<Option<InputMessage>, NoLine> {
        let whole = self.text.consume(line);
        let line = whole.strip_prefix(MARK).filter(|_| self.number == 1);
        // An editor saves an empty file as only the mark.
        if line.is_some_and(<[u8]>::is_empty) {
            return Ok(None);
        }
        let line = line.unwrap_or(whole);
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let parsed = self.format.parse(line.strip_suffix(b"\r").unwrap_or(line));
        let message = parsed.map_err(|reason| self.failed(&reason))?;
        let line = self.number;
        self.number += 1;
        Ok(message.map(|message| InputMessage { line, ..message }))
    }

    fn failed(&self, reason: &str) -> NoLine {
        NoLine::Failed(ExitError::Runtime(format!(
            "line {}: {reason}",
            self.number
        )))
    }
}

impl LineBuffer {
    fn discard_consumed(&mut self) {
        self.bytes.drain(..self.start);
        self.searched -= self.start;
        self.start = 0;
    }

    /// Returns the position of the next line with its line end. `None` if it is not complete.
    fn find_line(&mut self) -> Result<Option<Range<usize>>, String> {
        let line_end = self.line_end.unwrap_or(b'\n');
        let mut rest = self.bytes.get(self.searched..).unwrap_or_default();
        let skipped = rest
            .skip_until(line_end)
            .map_err(|error| error.to_string())?;
        let end = self.searched + skipped;
        let is_ended = skipped > 0 && self.bytes.get(end - 1) == Some(&line_end);
        self.searched = end - usize::from(is_ended);
        let is_too_long = self.searched - self.start > LONGEST << 20;
        if self.line_end.is_none() && (is_ended || is_too_long || self.is_complete) {
            self.select_line_end();
            return self.find_line();
        }
        if is_too_long {
            return Err(format!(
                "the line is longer than the limit of {LONGEST} MiB"
            ));
        }
        Ok((is_ended || (self.is_complete && end > self.start)).then_some(self.start..end))
    }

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
        let splits = is_text && first.len() == self.bytes.len() && first.contains(&b'\r');
        if is_text && first.strip_suffix(b"\r").unwrap_or(first).contains(&b'\r') {
            if splits {
                log::warn!("the input has no line feed, so each carriage return ends a message");
            } else {
                log::warn!(
                    "line 1 contains carriage returns, and is sent as one message; \
                     to split it, use `tr '\\r' '\\n'`"
                );
            }
        }
        self.line_end = Some(if splits { b'\r' } else { b'\n' });
        self.searched = 0;
    }

    fn consume(&mut self, line: Range<usize>) -> &[u8] {
        self.start = line.end;
        self.searched = line.end;
        self.bytes.get(line).unwrap_or_default()
    }
}

/// Sends the input until its end, its first error, or the end of the receiver.
fn read_pieces(mut input: impl Read, sender: &SyncSender<Piece>) {
    let mut buffer = vec![0; PIECE];
    loop {
        let piece = match input.read(&mut buffer) {
            Ok(count) => Ok(buffer.get(..count).unwrap_or_default().to_vec()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(format!("cannot read standard input: {error}")),
        };
        let is_last = piece.as_ref().map_or(true, Vec::is_empty);
        if sender.send(piece).is_err() || is_last {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commands::produce::line_format::TextFormat;

    fn batches(input: &[u8], piece: usize, separator: Option<&str>) -> LineBatches {
        let (sender, receiver) = sync_channel(input.len().div_ceil(piece));
        for piece in input.chunks(piece) {
            sender.send(Ok(piece.to_vec())).unwrap();
        }
        let format = TextFormat {
            key_separator: separator.map(str::to_owned),
            ..TextFormat::default()
        };
        LineBatches::new(receiver, LineFormat::Text(format))
    }

    #[track_caller]
    fn values(batches: &mut LineBatches) -> Vec<String> {
        let text = |it: InputMessage| String::from_utf8(it.value.unwrap()).unwrap();
        batches.next().unwrap().into_iter().map(text).collect()
    }

    #[track_caller]
    fn failure(batches: &mut LineBatches) -> String {
        match batches.next() {
            Err(NoLine::Failed(failure)) => failure.text().to_owned(),
            other => panic!("{other:?}"),
        }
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
                let mut batches = batches(input.as_bytes(), piece, None);
                assert_eq!(values(&mut batches), expected, "{input:?}");
                assert!(matches!(batches.next(), Err(NoLine::End)));
            }
        }
    }

    #[test]
    fn the_end_of_the_run_releases_held_lines() {
        for input in [
            &b"a\rb\rpart"[..],
            b"\xff\xfea\0\r\0b\0\r\0p",
            b"\xff\xfea\nb\npart",
        ] {
            let (sender, receiver) = sync_channel(1);
            sender.send(Ok(input.to_vec())).unwrap();
            let mut batches = LineBatches::new(receiver, LineFormat::Text(TextFormat::default()));
            assert!(matches!(batches.next(), Err(NoLine::Timeout)));
            assert!(batches.release_held_lines());
            let lines = batches.next().unwrap();
            assert_eq!(Vec::from_iter(lines.iter().map(|it| it.line)), [1, 2]);
            assert!(matches!(batches.next(), Err(NoLine::End)));
        }
    }

    #[test]
    fn reports_invalid_utf16_after_the_lines_before_it() {
        let mut batches = batches(b"\xff\xfea\0\n\0\0\xdc\n\0", PIECE, None);
        assert_eq!(values(&mut batches), ["a"]);
        assert!(failure(&mut batches).starts_with("line 2: the input is invalid UTF-16"));
    }

    #[test]
    fn a_line_that_does_not_fit_starts_the_next_batch() {
        let lines = [BYTES / 2, BYTES * 3, BYTES / 2].map(|size| "x".repeat(size));
        let mut batches = batches(lines.join("\n").as_bytes(), PIECE, None);
        for line in lines {
            assert!(values(&mut batches) == [line]);
        }
    }

    #[test]
    fn a_batch_has_at_most_1000_lines() {
        let mut batches = batches(&b"x\n".repeat(LINES + 1), PIECE, None);
        assert_eq!(values(&mut batches).len(), LINES);
        assert_eq!(values(&mut batches), ["x"]);
    }

    #[test]
    fn reports_an_invalid_line_after_the_lines_before_it() {
        let mut batches = batches(b"a:1\n\nb:2\nc3\nd:4\n", PIECE, Some(":"));
        assert_eq!(values(&mut batches), ["1", "2"]);
        assert!(failure(&mut batches).starts_with("line 4: "));
    }

    #[test]
    fn an_endless_line_fails_at_the_limit() {
        let (sender, receiver) = sync_channel(1);
        let reader = thread::spawn(move || read_pieces(io::repeat(0), &sender));
        let mut batches = LineBatches::new(receiver, LineFormat::Json);
        let text = loop {
            if let Err(NoLine::Failed(failure)) = batches.next() {
                break failure.text().to_owned();
            }
        };
        assert_eq!(text, "line 1: the line is longer than the limit of 16 MiB");
        assert!(batches.text.bytes.len() <= (LONGEST << 20) + PIECE);
        drop(batches);
        reader.join().unwrap();
    }

    #[test]
    fn a_timeout_is_not_the_end_of_the_input() {
        let (sender, receiver) = sync_channel(1);
        let mut batches = LineBatches::new(receiver, LineFormat::Json);
        assert!(matches!(batches.next(), Err(NoLine::Timeout)));
        sender.send(Err("torn".into())).unwrap();
        assert_eq!(failure(&mut batches), "line 1: torn");
        drop(sender);
        assert!(matches!(batches.next(), Err(NoLine::End)));
    }
}
