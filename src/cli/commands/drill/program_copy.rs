//! One running copy of the program: a process group and its output.

use std::io::{self, ErrorKind, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{ioctl_fionbio, ioctl_fionread};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::cli::commands::drill::drill_message::DrillMessage;
use crate::cli::printable::printable;

/// Size of a read, and of the part of a line in which a value counts.
const PIECE: usize = 64 * 1024;

/// Size of a slow read, and the pause after it. Together they allow 40 values a second.
const SLOW_PIECE: usize = 4096;
const SLOW_PAUSE: Duration = Duration::from_millis(100);

/// Limits of the reported end of standard error.
const TAIL_BYTES: usize = 4096;
const TAIL_LINES: usize = 8;
const TAIL_COLUMNS: usize = 200;

/// Kills its process group when its input ends, which happens even if `kzc` is killed.
const GUARD: &str = "trap '' HUP INT TERM; read line; kill -s KILL 0";

/// How fast the drill reads standard output. A full pipe makes the program block in its work.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReadSpeed {
    Full,
    Slow,
    Stopped,
}

/// The processes of one copy. Dropping it kills them.
pub(super) struct ProgramCopy {
    /// The leader of the process group.
    program: Child,
    /// A member of the group that is reaped last, so no other group can get the same id before that.
    guard: Option<Child>,
    /// The beginning of the incomplete line.
    line: Vec<u8>,
    errors: Vec<u8>,
    pub(super) speed: ReadSpeed,
    next_slow_read: Instant,
}

impl ProgramCopy {
    pub(super) fn start(mut command: Command) -> io::Result<Self> {
        command.stdin(Stdio::null()).process_group(0);
        let program = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut copy = Self {
            program: program.spawn()?,
            guard: None,
            line: Vec::new(),
            errors: Vec::new(),
            speed: ReadSpeed::Full,
            next_slow_read: Instant::now(),
        };
        let guard = Command::new("/bin/sh")
            .args(["-c", GUARD])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(Pid::from_child(&copy.program).as_raw_nonzero().get())
            .spawn();
        copy.guard = Some(guard?);
        if let (Some(stdout), Some(stderr)) = (&copy.program.stdout, &copy.program.stderr) {
            ioctl_fionbio(stdout, true)?;
            ioctl_fionbio(stderr, true)?;
        }
        Ok(copy)
    }

    /// Sends a signal to all processes of the copy.
    pub(super) fn signal(&self, signal: Signal) {
        // Fails if all of them have ended.
        let _ = kill_process_group(Pid::from_child(&self.program), signal);
        if let Some(guard) = self.guard.as_ref().filter(|_| signal == Signal::STOP) {
            let _ = kill_process(Pid::from_child(guard), Signal::CONT);
        }
    }

    /// Returns the number of bytes in the pipe of standard output.
    pub(super) fn unread(&self) -> u64 {
        let pipe = self.program.stdout.as_ref();
        pipe.and_then(|pipe| ioctl_fionread(pipe).ok()).unwrap_or(0)
    }

    /// Returns whether all processes have closed standard output, without reading it.
    pub(super) fn has_closed_output(&self) -> bool {
        self.program.stdout.as_ref().is_none_or(|pipe| {
            let mut pipes = [PollFd::new(pipe, PollFlags::IN)];
            poll(&mut pipes, Some(&Timespec::default())).is_ok()
                && pipes.iter().all(|it| it.revents().contains(PollFlags::HUP))
        })
    }

    /// Passes the messages in new complete lines to `printed`. Returns whether there was output. Does not block.
    pub(super) fn read(&mut self, mut printed: impl FnMut(DrillMessage)) -> bool {
        let errors = read_piece(&mut self.program.stderr, PIECE);
        self.errors.extend(&errors);
        self.errors
            .drain(..self.errors.len().saturating_sub(TAIL_BYTES));
        let size = match self.speed {
            ReadSpeed::Full => PIECE,
            ReadSpeed::Slow if self.next_slow_read <= Instant::now() => {
                self.next_slow_read = Instant::now() + SLOW_PAUSE;
                SLOW_PIECE
            }
            ReadSpeed::Slow | ReadSpeed::Stopped => return !errors.is_empty(),
        };
        let output = read_piece(&mut self.program.stdout, size);
        for part in output.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            self.line.truncate(PIECE);
            if part.ends_with(b"\n") {
                if let Some(message) = DrillMessage::in_line(&self.line) {
                    printed(message);
                }
                self.line.clear();
            }
        }
        !(output.is_empty() && errors.is_empty())
    }

    /// Returns the status of the first process, once it has exited.
    pub(super) fn status(&mut self) -> Option<ExitStatus> {
        self.program.try_wait().ok().flatten()
    }

    /// Returns whether all processes have closed both outputs, and these are read to the end.
    pub(super) fn is_drained(&self) -> bool {
        self.program.stdout.is_none() && self.program.stderr.is_none()
    }

    /// Returns the last lines of standard error, without control characters.
    pub(super) fn last_errors(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.errors).replace('\t', "  ");
        let lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
        let last = lines.iter().skip(lines.len().saturating_sub(TAIL_LINES));
        last.map(|line| printable(&String::from_iter(line.chars().take(TAIL_COLUMNS))))
            .collect()
    }
}

impl Drop for ProgramCopy {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        for child in [&mut self.program].into_iter().chain(&mut self.guard) {
            // A process of another user refuses the signal, and the wait would not end.
            if child.kill().is_ok() {
                let _ = child.wait();
            }
        }
    }
}

/// Reads at most `size` bytes that are ready, and closes the pipe at its end.
fn read_piece(pipe: &mut Option<impl Read>, size: usize) -> Vec<u8> {
    let mut piece = vec![0; size];
    let length = match pipe.as_mut().map(|pipe| pipe.read(&mut piece)) {
        Some(Ok(length @ 1..)) => length,
        Some(Err(error))
            if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
        {
            0
        }
        _ => {
            *pipe = None;
            0
        }
    };
    piece.truncate(length);
    piece
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script to its end, and returns the offsets that it has printed.
    fn run(script: &str) -> (ProgramCopy, Vec<usize>) {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let mut copy = ProgramCopy::start(command).unwrap();
        let mut offsets = Vec::new();
        let deadline = Instant::now() + Duration::from_mins(2);
        while !copy.is_drained() {
            assert!(Instant::now() < deadline);
            if !copy.read(|id| offsets.push(id.offset)) {
                std::thread::sleep(Duration::from_millis(1));
            }
            assert!(copy.line.len() <= PIECE && copy.errors.len() <= TAIL_BYTES);
        }
        (copy, offsets)
    }

    #[test]
    fn only_complete_lines_count_and_memory_is_bounded() {
        let (_, offsets) = run(
            r"printf 'order-0-000'; printf '01\r\n'; head -c 1000000 /dev/zero | tee /dev/stderr
              printf '\n\377 order-0-00002\norder-0-00003'",
        );
        assert_eq!(offsets, [1, 2]);
    }

    #[test]
    fn the_end_of_standard_error_has_no_control_characters() {
        let (copy, _) = run(r"{ seq 5000; printf '\033[2J\377\n\n'; } >&2");
        let lines = copy.last_errors();
        assert_eq!((lines.len(), lines[0].as_str()), (TAIL_LINES, "4994"));
        assert_eq!(lines[TAIL_LINES - 1], "%1B[2J\u{fffd}");
    }
}
