//! An output of a worker, and the time at which each byte arrived.

use std::fs::{self, File};
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionread;

use crate::random_jobs::Tick;
use crate::random_jobs::plan::Sink;

/// The unit in which a pipe fills up.
const PAGE: usize = 4096;

#[derive(Default)]
pub(super) struct Output {
    pipe: Option<(PipeReader, PipeWriter)>,
    file: Option<PathBuf>,
    pub(super) is_blocked: bool,
    /// All that was read. It begins with the filling of the pipe, or the earlier content of the file.
    bytes: Vec<u8>,
    /// The index of the worker's first byte.
    first: usize,
    /// Each growth, including the bytes that wait in a blocked pipe.
    sizes: Vec<(Tick, usize)>,
    /// Each growth without those bytes.
    taken: Vec<(Tick, usize)>,
}

impl Output {
    /// Returns the output, and its end for the worker. `file` must exist.
    pub(super) fn open(sink: Sink, file: &Path, uses_group: bool) -> (Self, Stdio) {
        let mut output = Self::default();
        let end = match sink {
            Sink::Pipe | Sink::BlockedPipe => {
                let (reader, mut writer) = io::pipe().unwrap();
                if sink == Sink::BlockedPipe {
                    (output.first, output.is_blocked) = (fill(&mut writer), true);
                }
                output.pipe = Some((reader, writer.try_clone().unwrap()));
                output.read(PAGE);
                writer.into()
            }
            Sink::File | Sink::LimitedFile => {
                output.file = Some(file.to_owned());
                output.first = output.size();
                File::options().append(true).open(file).unwrap().into()
            }
            Sink::RewoundFile => {
                let own = tempfile::NamedTempFile::new_in(file.parent().unwrap());
                let (_, path) = own.unwrap().keep().unwrap();
                // With only one byte, the size still shows when each line arrives.
                fs::write(&path, "\n").unwrap();
                // A worker of the group must continue after that line. Any other overwrites it.
                output.first = usize::from(uses_group);
                output.file = Some(path.clone());
                File::options().write(true).open(path).unwrap().into()
            }
            Sink::FullDevice => {
                let device = File::options().write(true).open("/dev/full");
                device.unwrap().into()
            }
            // A shell closes the descriptor of `Closed`.
            Sink::ReadOnly | Sink::Closed => File::open(file).unwrap().into(),
        };
        (output, end)
    }

    /// Returns whether the worker has written more.
    pub(super) fn observe(&mut self, now: Tick) -> bool {
        if !self.is_blocked {
            self.read(usize::MAX);
        }
        let size = self.size();
        let has_grown = size > self.sizes.last().map_or(self.first, |it| it.1);
        self.sizes.extend(has_grown.then_some((now, size)));
        let taken = if self.is_pipe() {
            self.bytes.len()
        } else {
            size
        };
        if self.taken.last().is_none_or(|it| it.1 < taken) {
            self.taken.push((now, taken));
        }
        has_grown
    }

    /// Returns whether the worker has written more than the line feed that it adds to a file at its start.
    pub(super) fn has_messages(&self) -> bool {
        self.sizes.last().is_some_and(|it| it.1 > self.first + 1)
    }

    pub(super) fn read_page(&mut self) {
        self.read(PAGE);
    }

    pub(super) fn is_pipe(&self) -> bool {
        self.pipe.is_some()
    }

    /// Takes the last bytes, and closes the output. The worker must have stopped or ended.
    pub(super) fn close(&mut self, now: Tick) {
        self.is_blocked = false;
        self.observe(now);
        if let Some((_reader, mut writer)) = self.pipe.take() {
            // A child that another thread is starting has a copy of the reader, so a write could still succeed.
            fill(&mut writer);
        }
        if let Some(path) = self.file.take() {
            self.bytes = fs::read(path).unwrap();
        }
    }

    /// Returns the first byte of the output, which can be older than the worker.
    pub(super) fn first_byte(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    /// Returns the bytes of the worker that were read so far.
    pub(super) fn text(&self) -> &str {
        str::from_utf8(self.bytes.get(self.first..).unwrap_or_default()).unwrap()
    }

    /// Returns the complete lines that the worker has written to, each with the time of its end.
    ///
    /// Includes the start of a line that an earlier worker has left in the file, unless this worker has only ended it.
    pub(super) fn lines(&self) -> Vec<(Tick, String)> {
        self.lines_by(&self.sizes)
    }

    /// As [`lines`](Self::lines), with the time at which each has left a pipe.
    pub(super) fn taken_lines(&self) -> Vec<(Tick, String)> {
        self.lines_by(&self.taken)
    }

    fn lines_by(&self, sizes: &[(Tick, usize)]) -> Vec<(Tick, String)> {
        // A worker without a message has not overwritten the line feed of a rewound file.
        if self.bytes == b"\n" {
            return Vec::new();
        }
        let earlier = self.bytes[..self.first].iter().rposition(|it| *it == b'\n');
        let mut end = match self.bytes.get(self.first) {
            Some(b'\n') if earlier.map_or(0, |it| it + 1) < self.first => self.first + 1,
            _ => earlier.map_or(0, |it| it + 1),
        };
        let lines = self.bytes[end..].split_inclusive(|it| *it == b'\n');
        let lines = lines.filter_map(|line| {
            end += line.len();
            let line = String::from_utf8_lossy(line.strip_suffix(b"\n")?);
            let (tick, _) = sizes.iter().find(|it| it.1 >= end).unwrap();
            Some((*tick, line.into_owned()))
        });
        lines.collect()
    }

    fn read(&mut self, limit: usize) {
        let count = self.waiting().min(limit);
        if let Some((reader, _)) = &mut self.pipe {
            let old = self.bytes.len();
            self.bytes.resize(old + count, 0);
            reader.read_exact(&mut self.bytes[old..]).unwrap();
        }
    }

    fn size(&self) -> usize {
        match &self.file {
            Some(path) => fs::metadata(path).unwrap().len().try_into().unwrap(),
            None => self.bytes.len() + self.waiting(),
        }
    }

    fn waiting(&self) -> usize {
        let count = |(reader, _): &(_, _)| ioctl_fionread(reader).unwrap().try_into().unwrap();
        self.pipe.as_ref().map_or(0, count)
    }
}

/// Fills an empty pipe with line feeds, and returns their number.
fn fill(writer: &mut PipeWriter) -> usize {
    let mut count = 0;
    loop {
        let mut polled = [PollFd::new(writer, PollFlags::OUT)];
        if poll(&mut polled, Some(&Timespec::default())).unwrap() == 0 {
            return count;
        }
        writer.write_all(&[b'\n'; PAGE]).unwrap();
        count += PAGE;
    }
}
