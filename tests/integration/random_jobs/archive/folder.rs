//! The archive as a user sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::kit::{archived_files, archived_lines, kzc_command};
use crate::random_jobs::Tick;

pub(super) struct Folder {
    root: TempDir,
    /// Each file that has been visible, by its name.
    pub(super) files: BTreeMap<String, File>,
    /// The output of each `--verify`.
    pub(super) reports: Vec<(Tick, Value)>,
    pub(super) violations: Vec<String>,
}

pub(super) struct File {
    pub(super) seen: Tick,
    /// The content at that time.
    pub(super) lines: Vec<Value>,
    pub(super) is_moved: bool,
}

impl Folder {
    pub(super) fn new() -> Self {
        Self {
            root: tempfile::tempdir().unwrap(),
            files: BTreeMap::new(),
            reports: Vec::new(),
            violations: Vec::new(),
        }
    }

    pub(super) fn path(&self) -> &Path {
        self.root.path()
    }

    /// Reads the new files.
    pub(super) fn observe(&mut self, now: Tick) {
        for name in archived_files(self.path()) {
            if !self.files.contains_key(&name) {
                let lines = archived_lines(&self.path().join(&name));
                let lines = lines.inspect_err(|it| self.violations.push(format!("{name}: {it}")));
                let file = File {
                    seen: now,
                    lines: lines.unwrap_or_default(),
                    is_moved: false,
                };
                self.files.insert(name, file);
            }
        }
    }

    pub(super) fn move_files(&mut self, choice: u64) {
        self.check_files();
        for (bit, (name, file)) in (0..64).cycle().zip(&mut self.files) {
            if choice >> bit & 1 == 1 && !file.is_moved {
                fs::remove_file(self.root.path().join(name)).unwrap();
                file.is_moved = true;
            }
        }
    }

    /// Runs `--verify`, which must list the moved files and nothing else.
    pub(super) fn verify(&mut self, now: Tick) {
        self.check_files();
        // Workers that were killed early have left no archive.
        if self.files.is_empty() && !self.path().join("_kzc").exists() {
            return;
        }
        let allows_moved = now.is_multiple_of(2);
        let output = kzc_command()
            .args(["archive", "--verify", "--json"])
            .args(allows_moved.then_some("--allow-moved"))
            .arg(self.path())
            .output()
            .unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let names = |key| {
            let list = report[key].as_array().into_iter().flatten();
            BTreeSet::from_iter(list.map(|it| it.as_str().unwrap()))
        };
        let moved = self.files.iter().filter(|it| it.1.is_moved);
        let moved = BTreeSet::from_iter(moved.map(|it| it.0.as_str()));
        let is_whole = names("staged").is_empty() && (allows_moved || moved.is_empty());
        let status = if is_whole { 0 } else { 3 };
        // A worker can have ended between its commit and the renames.
        let is_right = &names("missing") - &names("staged") == moved
            && ["changed", "unknown", "damaged"]
                .map(names)
                .iter()
                .all(BTreeSet::is_empty);
        if output.status.code() != Some(status) || !is_right {
            let text = format!("--verify at {now} is wrong, {moved:?} were moved: {output:?}");
            self.violations.push(text);
        }
        self.reports.push((now, report));
    }

    /// A visible file never changes, and a moved one never returns.
    fn check_files(&mut self) {
        for (name, file) in &self.files {
            let lines = archived_lines(&self.root.path().join(name)).ok();
            if lines.as_ref() != (!file.is_moved).then_some(&file.lines) {
                self.violations
                    .push(format!("{name} has changed or returned"));
            }
        }
    }
}
