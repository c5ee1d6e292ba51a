//! Prints the notes of the tool on standard error.

use std::io::Write;

use crate::cli::held_lines::StandardError;
use crate::cli::message_progress::suspend_bar;
use crate::cli::printable::printable_lines;

/// Prints a line on standard error. Unlike `eprintln`, it does not panic if that is closed.
pub(crate) fn print_status(line: &str) {
    let line = format!("{}\n", printable_lines(line));
    let _ = suspend_bar(|| StandardError.write_all(line.as_bytes()));
}
