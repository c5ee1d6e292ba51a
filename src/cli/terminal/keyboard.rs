//! Reads keys without echo, and restores the terminal.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::process;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::getpgrp;
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr,
};
use signal_hook::consts::{SIGALRM, SIGCONT, SIGQUIT, SIGTSTP, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;

/// The signals that end, suspend or resume the process, and that [`Ending`] does not handle.
pub(crate) const SIGNALS: [i32; 6] = [SIGALRM, SIGCONT, SIGQUIT, SIGTSTP, SIGUSR1, SIGUSR2];

/// Time between two checks for keys and signals.
const SLICE: Duration = Duration::from_millis(20);

/// Longest wait for a running request after `q`.
const EXIT_LIMIT: Duration = Duration::from_secs(1);

/// The input of the terminal. It has no echo while the process runs in the foreground.
pub(crate) struct Keyboard {
    terminal: File,
    /// The modes to restore. `None` while they are unchanged.
    saved: Option<Termios>,
    decoder: KeyDecoder,
}

impl Keyboard {
    /// Calls `run`, and ends it through `ending` at `q`. Reads no keys unless standard output is a terminal.
    pub(crate) fn watch(
        ending: &Ending,
        run: impl FnOnce() -> Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        let Some(mut keyboard) = Self::open() else {
            return run();
        };
        let failed = |error| ExitError::runtime("reading the keyboard", &error);
        let signals = Signals::new(SIGNALS).map_err(failed)?;
        keyboard.disable_echo();
        thread::scope(|scope| {
            // Dropping the sender ends the thread, even after a panic.
            let (_running, finished) = bounded(0);
            thread::Builder::new()
                .name(String::from("keyboard"))
                .spawn_scoped(scope, move || keyboard.read(ending, signals, &finished))
                .map_err(failed)?;
            run()
        })
    }

    /// Returns `None` unless standard output is a terminal.
    pub(crate) fn open() -> Option<Self> {
        // In a pipe, the keys may belong to a pager.
        if !io::stdout().is_terminal() {
            return None;
        }
        let terminal = match io::stdin() {
            input if input.is_terminal() => input.as_fd().try_clone_to_owned().map(File::from),
            _ => File::open("/dev/tty"),
        };
        let terminal = terminal.ok()?;
        Some(Self {
            terminal,
            saved: None,
            decoder: KeyDecoder::default(),
        })
    }

    /// Handles keys and signals until the run has finished.
    fn read(mut self, ending: &Ending, mut signals: Signals, finished: &Receiver<()>) {
        let is_running = |time| finished.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
        while is_running(SLICE) {
            signals.pending().for_each(|signal| self.obey(signal));
            if ending.is_due() {
                // The run can hang in a request, and a second signal ends the process at once.
                self.restore();
                continue;
            }
            self.disable_echo();
            if self.keys().contains(&b'q') {
                self.restore();
                ending.end();
                if is_running(EXIT_LIMIT) {
                    process::exit(0);
                }
            }
        }
    }

    /// Restores the terminal, and then takes the default action of one of the [`SIGNALS`].
    pub(crate) fn obey(&mut self, signal: i32) {
        self.restore();
        // Fails only for an unknown signal.
        let _ = emulate_default_handler(signal);
    }

    /// Returns the keys that were typed since the last call. Does not wait.
    pub(crate) fn keys(&mut self) -> Vec<u8> {
        let mut input = [PollFd::new(&self.terminal, PollFlags::IN)];
        let mut bytes = [0; 4096];
        let mut count = 0;
        if self.is_in_foreground() && poll(&mut input, Some(&Timespec::default())) == Ok(1) {
            count = self.terminal.read(&mut bytes).unwrap_or(0);
        }
        self.decoder.decode(bytes.get(..count).unwrap_or_default())
    }

    pub(crate) fn disable_echo(&mut self) {
        if self.saved.is_some() || !self.is_in_foreground() {
            return;
        }
        let Ok(saved) = tcgetattr(&self.terminal) else {
            return;
        };
        let mut modes = saved.clone();
        modes.local_modes -= LocalModes::ECHO | LocalModes::ICANON;
        // A read must not block if another process has taken the key.
        for code in [SpecialCodeIndex::VMIN, SpecialCodeIndex::VTIME] {
            modes.special_codes[code] = 0;
        }
        let result = tcsetattr(&self.terminal, OptionalActions::Now, &modes);
        self.saved = result.ok().map(|()| saved);
    }

    fn restore(&mut self) {
        if let Some(saved) = self.saved.take().filter(|_| self.is_in_foreground()) {
            // Fails if the terminal is closed.
            let _ = tcsetattr(&self.terminal, OptionalActions::Now, &saved);
        }
    }

    /// A process in the background is suspended if it reads the terminal or changes its modes.
    pub(crate) fn is_in_foreground(&self) -> bool {
        tcgetpgrp(&self.terminal).map_or(true, |group| group == getpgrp())
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        self.restore();
    }
}

const ESCAPE: u8 = 0x1b;

/// The progress in an escape sequence, which can continue in the next read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum KeyDecoder {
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
    fn decode(&mut self, bytes: &[u8]) -> Vec<u8> {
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
