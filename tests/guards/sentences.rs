//! Each sentence of a page has its own line, so that a diff shows which one has changed.

use std::fs;

use crate::source_tree::markdown;
use crate::violations::assert_none;

#[test]
fn markdown_has_one_sentence_per_line() {
    let mut violations = Vec::new();
    for file in markdown() {
        let text = fs::read_to_string(&file).unwrap();
        // A page that lacks either has probably lost its beginning or its end.
        if !text.starts_with("# ") || !text.ends_with('\n') {
            violations.push(format!(
                "{} must start with a heading and end with a newline",
                file.display()
            ));
        }
        let mut is_code = false;
        for (number, line) in text.lines().enumerate() {
            if line.starts_with("```") {
                is_code = !is_code;
            }
            let is_table = line.starts_with('|');
            if !is_code && !is_table && has_two_sentences(line) {
                violations.push(format!("{}, line {}: {line}", file.display(), number + 1));
            }
        }
    }
    assert_none(&violations, "break the line after each sentence");
}

/// Finds a full stop followed by a space and a capital letter.
fn has_two_sentences(line: &str) -> bool {
    let bytes = line.as_bytes();
    bytes.windows(4).any(|window| {
        window[0].is_ascii_lowercase()
            && window[1] == b'.'
            && window[2] == b' '
            && window[3].is_ascii_uppercase()
    })
}
