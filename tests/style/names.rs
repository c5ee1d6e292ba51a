//! The name of a function is short. A test has the rest of its story in a comment.

use std::fs;

use crate::pages::markdown;
use crate::source_tree::{assert_none, files};

/// Maximum length of a function's name.
const LONGEST_NAME: usize = 60;

#[test]
fn functions_have_short_names() {
    let sources = [
        files("src", "rs"),
        files("tests", "rs"),
        files("docs", "rs"),
    ];
    let mut violations = Vec::new();
    for file in sources.concat().into_iter().chain(markdown()) {
        let text = fs::read_to_string(&file).unwrap();
        for (number, line) in (1..).zip(text.lines()) {
            let name = line.split_once("fn ").map_or("", |(_, rest)| rest);
            let length = name.find(|c: char| !c.is_alphanumeric() && c != '_');
            if length.is_some_and(|length| length > LONGEST_NAME) {
                let place = format!("{}:{number}", file.display());
                violations.push(format!("{place}: a name over {LONGEST_NAME} characters"));
            }
        }
    }
    assert_none(
        &violations,
        "shorten the name, and move its details to a comment",
    );
}
