//! Compares a listing of the present code with that of the last release, which contains all earlier ones.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// Fails if `present` lacks a line of `file`.
///
/// Otherwise `present` replaces the file if `KZC_WRITE_LISTINGS` is set. So a listing can only gain lines.
pub(crate) fn assert_nothing_removed(file: &str, present: &BTreeSet<String>) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let released = fs::read_to_string(folder.join(file)).unwrap();
    assert!(!released.is_empty(), "{file} is empty");
    let mut report = String::new();
    for line in released.lines().filter(|line| !present.contains(*line)) {
        report += &format!("\nreleased: {line}\n");
        let changed = present.iter().filter(|it| subject(it) == subject(line));
        report.extend(changed.map(|it| format!("present: {it}\n")));
    }
    assert!(
        report.is_empty(),
        "released lines are missing:\n{report}\n\
         fix the code, not the listing: keep the old name, and deprecate it; \
         edit a line only if no program can notice the change"
    );
    if env::var_os("KZC_WRITE_LISTINGS").is_some() {
        let text: String = present.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(folder.join(file), text).unwrap();
    }
}

/// Returns the item that a line describes, and the first word of the fact.
fn subject(line: &str) -> (&str, Option<&str>) {
    let (item, fact) = line.split_once(": ").unwrap_or((line, ""));
    (item, fact.split(|c: char| !c.is_alphabetic()).next())
}
