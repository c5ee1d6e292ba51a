//! Phrases that the project avoids, and the length of names.

use std::fs;

use crate::pages::markdown;
use crate::source_tree::{assert_none, files};

/// Each phrase with its replacement.
const PHRASES: [(&str, &str); 22] = [
    ("tell", "report, log, return"),
    ("tells", "reports, logs, returns"),
    ("told", "reported, logged, returned"),
    ("answer", "response, respond"),
    ("answers", "responses, responds"),
    ("anybody", "any member, any process"),
    ("whoever", "the caller, a broker, another member"),
    ("nobody", "no member, no process"),
    ("somebody", "another process, the caller"),
    ("for ever", "forever"),
    ("anew", "again"),
    ("meanwhile", "leave it out"),
    ("goes on", "continues"),
    ("go on", "continue"),
    ("went on", "continued"),
    ("comes back", "returns, reconnects, calls again"),
    ("come back", "return, reconnect, call again"),
    ("came back", "returned, reconnected, called again"),
    ("is to be", "must be"),
    ("are to be", "must be"),
    ("has to be", "must be"),
    ("let go", "release, revoke"),
];

/// Deprecated methods with such a phrase in their names.
const RELEASED_NAMES: [&str; 2] = ["answers_to_spoil", "spoil_answer"];

/// Maximum length of a function's name.
const LONGEST_NAME: usize = 60;

#[test]
fn texts_use_plain_english_and_names_are_short() {
    let sources = [
        files("src", "rs"),
        files("tests", "rs"),
        files("docs", "rs"),
    ];
    let mut complaints = Vec::new();
    for file in sources.concat().into_iter().chain(markdown()) {
        // The programs of that release must stay as they were.
        let is_frozen = file.iter().any(|part| part == "07693a1");
        if is_frozen || file.ends_with("plain_english.rs") {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        // The words of a function's name are separated by underscores.
        let without_names = RELEASED_NAMES
            .iter()
            .fold(text.to_lowercase(), |text, name| text.replace(name, ""));
        let words = without_names.replace('_', " ");
        for (phrase, better) in PHRASES {
            for at in places(&words, phrase) {
                let line = words[..at].lines().count();
                let place = format!("{}:{line}", file.display());
                complaints.push(format!("{place}: `{phrase}`, write: {better}"));
            }
        }
        for (number, line) in (1..).zip(text.lines()) {
            let name = line.split_once("fn ").map_or("", |(_, rest)| rest);
            let length = name.find(|c: char| !c.is_alphanumeric() && c != '_');
            if length.is_some_and(|length| length > LONGEST_NAME) {
                let place = format!("{}:{number}", file.display());
                complaints.push(format!("{place}: a long name"));
            }
        }
    }
    assert_none(&complaints);
}

/// Finds a phrase of whole words.
fn places(text: &str, phrase: &str) -> Vec<usize> {
    let is_letter = |c: char| c.is_alphanumeric();
    let places = text.match_indices(phrase).map(|(at, _)| at);
    let is_whole = |at: &usize| {
        let after = &text[at + phrase.len()..];
        !text[..*at].ends_with(is_letter) && !after.starts_with(is_letter)
    };
    places.filter(is_whole).collect()
}
