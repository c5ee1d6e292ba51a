//! Reads the lines of standard input in batches.

use std::io::BufRead;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;
use std::{io, thread};

use crate::cli::exit_error::ExitError;

const LINES: usize = 1_000;

/// Maximum bytes in a batch of several lines, well below the limit of brokers.
const BYTES: usize = 256 * 1024;

/// Longest wait for a line before the caller checks whether the run has ended.
const SLICE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Vec<u8>,
}

/// Returns the lines that were read so far, without waiting for a full batch.
#[derive(Debug)]
pub(crate) struct LineBatches {
    lines: Receiver<io::Result<Vec<u8>>>,
    /// Text between key and value. `None` if lines have no keys.
    key_separator: Option<String>,
    /// Number of the last received line, from 1.
    number: u64,
    /// A line that did not fit into the last batch, or the error after it.
    held: Option<Result<Line, NoLine>>,
}

/// The reason why there is no line.
#[derive(Debug)]
pub(crate) enum NoLine {
    Timeout,
    End,
    /// A line could not be read or parsed.
    Failed(ExitError),
}

impl Line {
    /// Removes the line ending, and splits at the first separator.
    ///
    /// As in Kafka 0.8.2.2, a line without a separator is an error.
    fn parse(line: &[u8], key_separator: Option<&str>) -> Result<Self, String> {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let Some(separator) = key_separator else {
            let value = line.to_vec();
            return Ok(Self { key: None, value });
        };
        let bytes = separator.as_bytes();
        let position = line.windows(bytes.len()).position(|part| part == bytes);
        let (key, rest) = position
            .and_then(|position| line.split_at_checked(position))
            .ok_or_else(|| format!("there is no key separator `{separator}`"))?;
        Ok(Self {
            key: Some(key.to_vec()),
            value: rest.strip_prefix(bytes).unwrap_or(rest).to_vec(),
        })
    }

    fn size(&self) -> usize {
        self.value.len() + self.key.as_ref().map_or(0, Vec::len)
    }
}

impl LineBatches {
    /// Reads standard input in a new thread, which ends with the process. Nothing can interrupt the read.
    pub(crate) fn of_standard_input(key_separator: Option<String>) -> Result<Self, ExitError> {
        let (sender, lines) = sync_channel(LINES);
        let read = move || {
            let mut input = io::stdin().lock();
            loop {
                let mut line = Vec::new();
                let read = input.read_until(b'\n', &mut line);
                let is_last = read.is_err();
                if matches!(read, Ok(0)) || sender.send(read.map(|_| line)).is_err() || is_last {
                    return;
                }
            }
        };
        thread::Builder::new()
            .name(String::from("stdin"))
            .spawn(read)
            .map_err(|error| ExitError::runtime("starting a thread for standard input", &error))?;
        Ok(Self::new(lines, key_separator))
    }

    fn new(lines: Receiver<io::Result<Vec<u8>>>, key_separator: Option<String>) -> Self {
        Self {
            lines,
            key_separator,
            number: 0,
            held: None,
        }
    }

    pub(crate) fn next(&mut self) -> Result<Vec<Line>, NoLine> {
        let first = match self.held.take() {
            Some(held) => held?,
            None => self.receive(SLICE)?,
        };
        let mut bytes = first.size();
        let mut batch = vec![first];
        while batch.len() < LINES {
            match self.receive(Duration::ZERO) {
                Ok(line) if bytes + line.size() <= BYTES => {
                    bytes += line.size();
                    batch.push(line);
                }
                Err(NoLine::Timeout | NoLine::End) => break,
                next => {
                    self.held = Some(next);
                    break;
                }
            }
        }
        Ok(batch)
    }

    fn receive(&mut self, timeout: Duration) -> Result<Line, NoLine> {
        let line = match self.lines.recv_timeout(timeout) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => return Err(NoLine::Timeout),
            Err(RecvTimeoutError::Disconnected) => return Err(NoLine::End),
        };
        self.number += 1;
        line.map_err(|error| format!("cannot read standard input: {error}"))
            .and_then(|line| Line::parse(&line, self.key_separator.as_deref()))
            .map_err(|reason| {
                let text = format!("line {}: {reason}", self.number);
                NoLine::Failed(ExitError::Runtime(text))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches(lines: Vec<Vec<u8>>, separator: Option<&str>) -> LineBatches {
        let (sender, receiver) = sync_channel(lines.len());
        for line in lines {
            sender.send(Ok(line)).unwrap();
        }
        LineBatches::new(receiver, separator.map(str::to_owned))
    }

    #[track_caller]
    fn sizes(batches: &mut LineBatches) -> Vec<usize> {
        batches.next().unwrap().iter().map(Line::size).collect()
    }

    #[test]
    fn a_line_that_does_not_fit_starts_the_next_batch() {
        let small = vec![b'x'; BYTES / 2];
        let large = vec![b'y'; BYTES * 3];
        let mut batches = batches(vec![small.clone(), large, small], None);
        assert_eq!(sizes(&mut batches), [BYTES / 2]);
        assert_eq!(sizes(&mut batches), [BYTES * 3]);
        assert_eq!(sizes(&mut batches), [BYTES / 2]);
        assert!(matches!(batches.next(), Err(NoLine::End)));
    }

    #[test]
    fn a_batch_has_at_most_1000_lines() {
        let mut batches = batches(vec![b"x\n".to_vec(); LINES + 1], None);
        assert_eq!(sizes(&mut batches).len(), LINES);
        assert_eq!(sizes(&mut batches), [1]);
    }

    #[test]
    fn reports_an_invalid_line_after_the_lines_before_it() {
        let lines = ["a:1\n", "b:2\n", "c3\n", "d:4\n"].map(|line| line.as_bytes().to_vec());
        let mut batches = batches(lines.to_vec(), Some(":"));
        assert_eq!(sizes(&mut batches).len(), 2);
        match batches.next() {
            Err(NoLine::Failed(failure)) => assert!(failure.text().starts_with("line 3: ")),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_timeout_is_not_the_end_of_the_input() {
        let (sender, receiver) = sync_channel(1);
        let mut batches = LineBatches::new(receiver, None);
        assert!(matches!(batches.next(), Err(NoLine::Timeout)));
        sender.send(Err(io::Error::other("torn"))).unwrap();
        assert!(matches!(batches.next(), Err(NoLine::Failed(_))));
        drop(sender);
        assert!(matches!(batches.next(), Err(NoLine::End)));
    }

    #[test]
    fn the_first_separator_ends_the_key() {
        for (text, separator, key, value) in [
            ("one\n", None, None, "one"),
            ("one\r\n", None, None, "one"),
            ("one", None, None, "one"),
            ("\n", None, None, ""),
            ("a::b::c\n", Some("::"), Some("a"), "b::c"),
            ("::b\n", Some("::"), Some(""), "b"),
            ("a::\n", Some("::"), Some("a"), ""),
        ] {
            let line = Line::parse(text.as_bytes(), separator).unwrap();
            assert_eq!(line.key.as_deref(), key.map(str::as_bytes), "{text:?}");
            assert_eq!(line.value, value.as_bytes(), "{text:?}");
        }
        assert!(
            Line::parse(b"a:b\n", Some("::"))
                .unwrap_err()
                .contains("`::`")
        );
    }
}
