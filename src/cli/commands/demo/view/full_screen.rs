//! Takes over the terminal, and restores it after any end or suspension.

use std::io::IsTerminal;
use std::{env, io, panic};

use console::{Term, measure_text_width, truncate_str};
use log::LevelFilter;
use parking_lot::Mutex;
use signal_hook::iterator::Signals;

use crate::cli::exit_error::ExitError;
use crate::cli::terminal::keyboard::{Keyboard, SIGNALS};
use crate::cli::terminal::standard_output::write;

/// Switches to the alternate screen, without a cursor. A line that a resize has made too long does not wrap.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// Static, because the hook for panics needs it.
static STATE: Mutex<ScreenState> = Mutex::new(ScreenState::Hidden);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ScreenState {
    Hidden,
    Shown,
    Panicked,
}

/// The alternate screen of the terminal, and its keys.
pub(crate) struct FullScreen {
    keyboard: Keyboard,
    signals: Signals,
}

impl FullScreen {
    /// Returns `None` if the terminal cannot move its cursor, or the shell or the log needs it.
    pub(crate) fn open() -> Result<Option<Self>, ExitError> {
        let is_dumb = env::var_os("TERM").is_none_or(|it| it == "dumb");
        let shows_log = log::max_level() > LevelFilter::Warn && io::stderr().is_terminal();
        let is_free = |keyboard: &Keyboard| !is_dumb && !shows_log && keyboard.is_in_foreground();
        let Some(keyboard) = Keyboard::open().filter(is_free) else {
            return Ok(None);
        };
        let signals = Signals::new(SIGNALS)
            .map_err(|error| ExitError::runtime("handling signals", &error))?;
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            // The message would vanish with the alternate screen.
            leave(ScreenState::Panicked);
            print(panic);
        }));
        Ok(Some(Self { keyboard, signals }))
    }

    /// Returns the keys since the last call. After Ctrl-Z, it returns when the process continues.
    pub(super) fn keys(&mut self) -> Vec<u8> {
        for signal in self.signals.pending() {
            leave(ScreenState::Hidden);
            self.keyboard.obey(signal);
        }
        self.keyboard.disable_echo();
        self.keyboard.keys()
    }

    /// Draws the `lines` for a width and height. Returns `false` after a panic, or if the terminal is closed.
    pub(super) fn draw(&self, lines: impl FnOnce(usize, usize) -> Vec<String>) -> bool {
        let (height, width) = Term::stdout().size();
        let (height, width) = (usize::from(height), usize::from(width));
        let mut lines = lines(width, height);
        lines.resize(height, String::new());
        let mut text = String::new();
        for (row, line) in (1..).zip(&lines) {
            // After a full line, erasing would remove its last character.
            let is_short = measure_text_width(line) < width;
            let erase = if is_short { "\x1b[K" } else { "" };
            text += &format!("\x1b[{row};1H{}{erase}", truncate_str(line, width, ""));
        }
        let mut state = STATE.lock();
        match *state {
            ScreenState::Panicked => return false,
            _ if !self.keyboard.is_in_foreground() => return true,
            ScreenState::Hidden => text.insert_str(0, ENTER),
            ScreenState::Shown => {}
        }
        *state = ScreenState::Shown;
        write(text).unwrap_or(false)
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        leave(ScreenState::Hidden);
    }
}

/// Leaves the alternate screen once. A second time would move the cursor back over later output.
fn leave(next: ScreenState) {
    let mut state = STATE.lock();
    if *state == ScreenState::Shown {
        // Fails if the terminal is closed.
        let _ = write(LEAVE);
    }
    if *state != ScreenState::Panicked {
        *state = next;
    }
}
