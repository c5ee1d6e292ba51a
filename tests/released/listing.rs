//! Compares a listing of the present code with that of a release.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The released commits. Each has a folder in `tests/released`.
pub(crate) const RELEASES: [&str; 5] = ["07693a1", "fc53fac", "f04287a4", "e5fa48e2", "3955cc92"];

/// Returns the text of a listing of a release.
pub(crate) fn read(release: &str, file: &str) -> String {
    fs::read_to_string(path(release, file)).unwrap()
}

/// Fails if `present` lacks a line that `file` has in any release, unless the release lists it as an exception.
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
        let mut missing = Vec::from_iter(released.lines().filter(|line| !present.contains(*line)));
        for exception in exceptions(release, file) {
            let is_used = missing.iter().any(|line| line.starts_with(&exception));
            assert!(is_used, "{release} needs no exception `{exception}`");
            missing.retain(|line| !line.starts_with(&exception));
        }
        for line in missing {
            report += &format!("\n{release}: {line}\n");
            let changed = present.iter().filter(|it| subject(it) == subject(line));
            report.extend(changed.map(|it| format!("present: {it}\n")));
        }
    }
    assert!(report.is_empty(), "released lines are missing:\n{report}");
}

/// Returns the beginnings of the lines that may be missing.
fn exceptions(release: &str, file: &str) -> Vec<String> {
    let path = path(release, file).with_extension("exceptions.txt");
    let text = fs::read_to_string(path).unwrap_or_default();
    let lines = text
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'));
    lines.map(str::to_owned).collect()
}

fn path(release: &str, file: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    folder.join(release).join(file)
}

/// Returns the item that a line describes, and the first word of the fact.
fn subject(line: &str) -> (&str, Option<&str>) {
    let (item, fact) = line.split_once(": ").unwrap_or((line, ""));
    (item, fact.split(|c: char| !c.is_alphabetic()).next())
}
