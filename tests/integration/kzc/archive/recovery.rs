//! After an incident, the error shows a way to continue in the same folder.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;

use super::fixture::Archive;
use crate::support::LIMIT;

#[test]
fn all_files_that_are_newer_than_a_backup_are_named() {
    let archive = Archive::new(V4_4, 1, 0);
    archive.add_days(0, 2, 1);
    archive.succeed(&["--by-day"]);
    shell(&archive, "cp -r _kzc ../backup");
    let older = archive.files();
    for days in [1, 25] {
        archive.add_days(0, 25, days);
        archive.succeed(&["--by-day"]);
    }
    shell(
        &archive,
        "rm -r _kzc orders/*/0-*02.jsonl.zst; mv ../backup _kzc",
    );
    archive.refuse(&["--by-day"], 1, "move them all out");
    let stderr = archive.run(&["--by-day"]).2;
    for name in archive.files().iter().filter(|it| stderr.contains(*it)) {
        fs::remove_file(archive.root.join(name)).unwrap();
    }
    assert_eq!(archive.files(), older);
    assert_eq!(archive.succeed(&["--by-day"]), 50);
    assert_eq!(archive.offsets(0), Vec::from_iter(0..52));
}

/// Runs commands in the folder of the archive.
fn shell(archive: &Archive, script: &str) {
    let mut shell = assert_cmd::Command::new("sh");
    shell.args(["-ec", script]).current_dir(&archive.root);
    shell.timeout(LIMIT).assert().success();
}
