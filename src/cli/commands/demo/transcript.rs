//! Prints the demo as lines, for a pipe or a terminal without the live view.

use std::io;
use std::io::Write;
use std::time::{Duration, Instant};

use console::truncate_str;
use parking_lot::Mutex;

/// Width of the narrowest usual terminal.
const COLUMNS: usize = 80;

/// Time between two tables.
const TABLE_PAUSE: Duration = Duration::from_secs(2);

/// Prints lines with their times on standard output.
#[derive(Debug)]
pub(super) struct Transcript {
    began: Instant,
    last_table: Mutex<Option<Instant>>,
}

impl Transcript {
    pub(super) fn new() -> Self {
        Self {
            began: Instant::now(),
            last_table: Mutex::default(),
        }
    }

    /// Prints a line with the seconds since the start. A closed standard output is ignored.
    pub(super) fn print(&self, line: &str) {
        let seconds = self.began.elapsed().as_secs_f64();
        let _ = writeln!(io::stdout(), "{}", fit(&format!("{seconds:7.3}  {line}")));
    }

    /// Prints the table, unless the last one is less than two seconds old.
    pub(super) fn show(&self, table: &[String]) {
        let mut last = self.last_table.lock();
        if last.is_none_or(|last| last.elapsed() >= TABLE_PAUSE) {
            *last = Some(Instant::now());
            for line in table {
                self.print(&format!("  {line}"));
            }
        }
    }
}

pub(super) fn fit(line: &str) -> String {
    truncate_str(line, COLUMNS, "...").into_owned()
}
