//! Prints the notes of the tool on standard error.
//!
//! A terminal shows a progress bar, unless the output is a pipe or the run starts in the background, because another
//! program could write between its updates.

use std::io::Write;

use crate::cli::printable::{printable, printable_lines};
use crate::cli::terminal::delayed_lines::StandardError;
use crate::cli::terminal::message_progress::suspend_bar;

/// Prints one line on standard error. Unlike `eprintln`, it does not panic if that is closed.
pub(crate) fn print_status(line: &str) {
    print_status_lines(&printable(line));
}

/// As [`print_status`], but keeps line breaks, so each name in `lines` must be [`printable`].
pub(crate) fn print_status_lines(lines: &str) {
    let text = format!("{}\n", printable_lines(lines));
    let _ = suspend_bar(|| StandardError.write_all(text.as_bytes()));
}
