//! Tests and quotes the text of a cell.

use crate::cli::printable::printable;

/// Maximum number of characters that an error quotes from a file.
const MAX_EXCERPT_CHARS: usize = 100;

pub(super) fn is_number(word: &str) -> bool {
    word.parse().is_ok_and(f64::is_finite)
}

/// Returns the start of `text`, for an error or a warning.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(MAX_EXCERPT_CHARS) {
        Some((end, _)) => format!("{}...", printable(text.get(..end).unwrap_or_default())),
        None => printable(text),
    }
}
