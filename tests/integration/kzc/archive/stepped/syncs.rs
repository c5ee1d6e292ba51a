//! No step relies on a change that a power loss could undo.

use std::collections::BTreeSet;
use std::path::PathBuf;

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;

use super::stepped_run::SteppedRun;
use crate::kit::*;
use crate::kzc::archive::fixture::Archive;

/// Each run has two commits. The first run creates the folder and its parent, and the second records a loss.
#[test]
fn files_and_folders_are_synced_before_their_use() {
    let mut archive = Archive::new(V4_4, 1, 0);
    archive.root.push("below");
    let more = ["--by-day", "--max-file-bytes", "200"];
    archive.add_days(0, 4, 2);
    assert_eq!(check_syncs(&archive, &more), (0, 2));
    archive.add_days(0, 5, 2);
    archive.cluster.set_log_start(TOPIC, 0, 5).unwrap();
    assert_eq!(check_syncs(&archive, &more), (1, 2));
    archive.assert_holds((0..4).chain(5..9));
}

/// Returns the status of a run, and the number of its commits.
fn check_syncs(archive: &Archive, more: &[&str]) -> (i32, usize) {
    let mut run = SteppedRun::start(archive, more);
    let state = archive.root.join("_kzc");
    // The files with new bytes, and the folders with new names.
    let mut unsynced = BTreeSet::<PathBuf>::new();
    let mut commits = 0;
    for step in run.by_ref() {
        if step.is("link /start") {
            assert!(!unsynced.contains(&step.source), "{step:?}");
        } else if step.is("link .start") {
            // The run file relies on the topic file, but not on the name of its draft.
            assert!(unsynced.iter().all(|it| *it == state), "{unsynced:?}");
        } else if step.is("rename") {
            let is_synced = !unsynced.iter().any(|it| it.starts_with(&state));
            assert!(is_synced, "{step:?} with {unsynced:?}");
        } else if step.is("link .receipt") || (step.is("remove .draft") && commits > 0) {
            assert!(unsynced.is_empty(), "{step:?} with {unsynced:?}");
        }
        commits += usize::from(step.is("link .receipt"));

        let parent = step.path.parent().unwrap().to_owned();
        let is_probe = step.is("create .probe") || step.is("link .link");
        let is_new = parent.exists() && !step.path.exists() && !is_probe;
        match &*step.name {
            "sync" => _ = unsynced.remove(&step.path),
            "write" => _ = unsynced.insert(step.path),
            "create" | "mkdir" | "link" | "rename" if is_new => _ = unsynced.insert(parent),
            _ => {}
        }
    }
    assert!(unsynced.is_empty(), "{unsynced:?}");
    (run.finish().0, commits)
}
