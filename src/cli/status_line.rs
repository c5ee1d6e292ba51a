//! Prints the notes of the tool on standard error.

use std::io;
use std::io::Write;

use crate::cli::message_progress::suspend_bar;
use crate::cli::printable::printable_lines;

/// Prints a line on standard error. Unlike `eprintln`, it does not panic if that is closed.
pub(crate) fn print_status(line: &str) {
    let _ = suspend_bar(|| writeln!(io::stderr(), "{}", printable_lines(line)));
}
