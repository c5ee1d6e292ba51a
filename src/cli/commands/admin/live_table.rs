//! Prints events, and on a terminal redraws a table below them.

use std::env;

use console::{Term, truncate_str};
use jiff::Timestamp;

use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::terminal::standard_output::write;

/// Prints events, and on a terminal redraws a table below them.
///
/// It keeps the cursor visible and uses no alternate screen, so the last table remains after any exit.
#[derive(Default)]
pub(super) struct LiveTable {
    /// The number of lines of the last table.
    drawn: usize,
    events: usize,
}

impl LiveTable {
    /// Prints `events` and the `table` for a width and height. Returns `false` if the pipe is closed.
    pub(super) fn draw(
        &mut self,
        events: &[String],
        table: impl FnOnce(usize, usize) -> Vec<String>,
    ) -> Result<bool, ExitError> {
        let terminal = Term::stdout();
        let is_live = terminal.is_term() && env::var_os("TERM").is_none_or(|it| it != "dumb");
        let (height, width) = match terminal.size() {
            (height, width) if is_live => (height.into(), width.into()),
            _ => (usize::MAX, usize::MAX),
        };
        self.events = self.events.saturating_add(events.len());
        // The cursor needs a line, and the latest events keep up to a third of the screen.
        let height = height
            .saturating_sub(1 + self.events.min(height / 3))
            .max(1);
        let mut table = table(width, height);
        table.truncate(height);
        let mut text = String::new();
        if is_live && self.drawn > 0 {
            text = format!("\r\x1b[{}A\x1b[J", self.drawn);
        }
        self.drawn = table.len();
        let time = Timestamp::now().strftime("%T");
        for line in events.iter().map(|it| format!("{time}  {it}")).chain(table) {
            text += &truncate_str(&printable(&line), width, "~");
            text.push('\n');
        }
        write(&text)
    }
}
