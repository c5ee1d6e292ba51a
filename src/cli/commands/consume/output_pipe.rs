//! Standard output, if it is a pipe and the run commits for a named group.
//!
//! A write succeeds as soon as its bytes are in the pipe, which holds 64 KiB. If the next command then fails, those
//! lines are gone. So a stream keeps its batch until the reader has taken the lines, and only then requests the next
//! batch, which lets a commit cover them.
//!
//! That alone proves little, because a script takes all lines into its buffer, and can then fail at the first. But it
//! reads again only when that buffer is empty. So a stream writes the last line of a batch after the reader has taken
//! the others, and a reader that takes this line too has finished them.
//!
//! Each write has whole lines, because other streams and processes can share the pipe.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::ioctl_fionread;

use crate::cli::terminal::standard_output;

/// The lines of a stream's first batch. Later batches double, so that a slow reader gets its first commits early.
pub(super) const FIRST_BATCH: usize = 2;

/// The time that a reader gets for its lines even if the stream must stop. A fast reader then causes no repeat.
const MIN_WAIT: Duration = Duration::from_millis(500);

/// The first part of a wait, in which we only yield. Even the shortest sleep takes longer than `cat` needs for a batch.
const BUSY_WAIT: Duration = Duration::from_micros(200);

/// Longest pause between two checks of the pipe. No system call waits until a pipe is empty.
const MAX_PAUSE: Duration = Duration::from_millis(20);

const CLOSED: &str = "the reader of standard output has closed the pipe, and may have dropped lines; \
                      the next run repeats all lines since the last commit";

/// The pipe that receives the messages.
#[derive(Debug)]
pub(super) struct OutputPipe {
    pipe: File,
    /// Whether the run has tried to write a line.
    is_used: AtomicBool,
    /// Whether it has written all lines of `--max-messages`. A reader that knows their number may then close the pipe.
    is_complete: AtomicBool,
    /// Whether the latest commit or write has failed because the pipe is closed.
    is_refused: AtomicBool,
}

/// How the wait for the reader has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PipeWait {
    /// The reader has taken all lines.
    Read,
    /// The stream must stop, and some of its lines are still in the pipe.
    Stopped,
    /// The reader has closed the pipe before it took all lines.
    Closed,
}

impl OutputPipe {
    /// Returns another handle of `output`. `None` unless it is a pipe on Linux.
    ///
    /// On other systems, and for a socket or a terminal, `FIONREAD` counts the bytes that we could read ourselves.
    pub(super) fn of(output: &File) -> io::Result<Option<Self>> {
        if !cfg!(target_os = "linux") || !output.metadata()?.file_type().is_fifo() {
            return Ok(None);
        }
        Ok(Some(Self {
            pipe: output.try_clone()?,
            is_used: AtomicBool::new(false),
            is_complete: AtomicBool::new(false),
            is_refused: AtomicBool::new(false),
        }))
    }

    /// Records that the run begins to write lines.
    pub(super) fn set_used(&self) {
        self.is_used.store(true, Ordering::SeqCst);
    }

    /// Records that the run has written all lines of `--max-messages`.
    pub(super) fn set_complete(&self) {
        self.is_complete.store(true, Ordering::SeqCst);
    }

    /// Records that a write has found the pipe closed.
    pub(super) fn set_refused(&self) {
        self.is_refused.store(true, Ordering::SeqCst);
    }

    /// Waits until the reader has taken the bytes that are in the pipe now, or until the stream `must_stop`.
    pub(super) fn await_reader(&self, must_stop: impl Fn() -> bool) -> io::Result<PipeWait> {
        let began = Instant::now();
        let mut content = self.content()?;
        let mut unread = content;
        while unread > 0 {
            // A fast reader must not wait long for the next batch, and a slow one must not keep us busy.
            let waited = began.elapsed();
            if waited < BUSY_WAIT {
                thread::yield_now();
            } else {
                thread::sleep(MAX_PAUSE.min(waited / 8));
            }
            // Check this before the count, because the reader can take its last lines and close the pipe in between.
            let is_closed = standard_output::is_closed(&self.pipe);
            // Other streams or processes can keep the pipe from ever being empty. Their bytes come after ours, so each
            // decrease of the content has taken ours first.
            let before = std::mem::replace(&mut content, self.content()?);
            unread = unread.saturating_sub(before.saturating_sub(content));
            if unread > 0 && is_closed {
                return Ok(PipeWait::Closed);
            }
            if unread > 0 && began.elapsed() >= MIN_WAIT && must_stop() {
                return Ok(PipeWait::Stopped);
            }
        }
        Ok(PipeWait::Read)
    }

    /// Fails once the reader has closed the pipe, because it has probably dropped the lines that it took last.
    pub(super) fn admit_commit(&self) -> Result<(), &'static str> {
        // Check this before the count, as in `await_reader`.
        let is_abandoned = self.is_abandoned();
        let has_all_lines = self.is_complete.load(Ordering::SeqCst) && self.is_empty();
        let is_refused = is_abandoned && !has_all_lines;
        self.is_refused.store(is_refused, Ordering::SeqCst);
        if is_refused { Err(CLOSED) } else { Ok(()) }
    }

    /// Whether the reader has closed the pipe, and so has prevented a commit or left lines in it.
    pub(super) fn has_dropped_lines(&self) -> bool {
        self.is_refused.load(Ordering::SeqCst) || (self.is_abandoned() && !self.is_empty())
    }

    /// Returns the number of unread bytes, of all writers.
    pub(super) fn content(&self) -> io::Result<u64> {
        Ok(ioctl_fionread(&self.pipe)?)
    }

    fn is_empty(&self) -> bool {
        self.content().is_ok_and(|it| it == 0)
    }

    /// Whether the reader has closed a pipe that has had lines. Without any, a commit only stores where the run began.
    fn is_abandoned(&self) -> bool {
        self.is_used.load(Ordering::SeqCst) && standard_output::is_closed(&self.pipe)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::io::{Read, Write};
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_socket_or_a_file_is_no_pipe() {
        let (socket, _other_end) = UnixStream::pair().unwrap();
        for output in [OwnedFd::from(socket).into(), tempfile::tempfile().unwrap()] {
            assert!(OutputPipe::of(&output).unwrap().is_none());
        }
    }

    #[test]
    fn the_wait_ends_although_another_writer_adds_lines() {
        let (reader, writer) = io::pipe().unwrap();
        let writer = File::from(OwnedFd::from(writer));
        let pipe = OutputPipe::of(&writer).unwrap().unwrap();
        (&writer).write_all(b"ours\n").unwrap();
        // Each check of `must_stop` takes one step, so the pipe is never empty.
        let step = || {
            match ioctl_fionread(&reader).unwrap() {
                5 => (&writer).write_all(b"else\n").unwrap(),
                _ => (&reader).read_exact(&mut [0; 5]).unwrap(),
            }
            false
        };
        assert_eq!(pipe.await_reader(step).unwrap(), PipeWait::Read);
        assert_eq!(ioctl_fionread(&reader), Ok(5));
    }
}
