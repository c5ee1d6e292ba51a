//! Compares a listing of the present code with that of a release.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// The released commits. Each has a folder in `tests/released`.
pub(crate) const RELEASES: [&str; 1] = ["fc53fac"];

/// Returns the text of a listing of a release.
pub(crate) fn read(release: &str, file: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    fs::read_to_string(folder.join(release).join(file)).unwrap()
}

/// Fails if `present` lacks a line that `file` has in any release.
///
/// Writes `present` into the folder `KZC_WRITE_LISTINGS` first, if that is set.
pub(crate) fn assert_nothing_removed(file: &str, present: &BTreeSet<String>) {
    if let Some(folder) = env::var_os("KZC_WRITE_LISTINGS") {
        let text: String = present.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(Path::new(&folder).join(file), text).unwrap();
    }
    let mut report = String::new();
    for release in RELEASES {
        let released = read(release, file);
        assert!(!released.is_empty(), "{release}/{file} is empty");
        for line in released.lines().filter(|line| !present.contains(*line)) {
            report += &format!("\n{release}: {line}\n");
            let changed = present.iter().filter(|it| subject(it) == subject(line));
            report.extend(changed.map(|it| format!("present: {it}\n")));
        }
    }
    assert!(report.is_empty(), "released lines are missing:\n{report}");
}

/// Returns the item that a line describes, and the first word of the fact.
fn subject(line: &str) -> (&str, Option<&str>) {
    let (item, fact) = line.split_once(": ").unwrap_or((line, ""));
    (item, fact.split(|c: char| !c.is_alphabetic()).next())
}
