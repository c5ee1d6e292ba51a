//! After an incident, the error shows a way to continue in the same folder.

use std::fs;
use std::path::Path;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V4_4};

use super::fixture::Archive;
use crate::kit::*;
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

#[test]
fn other_files_of_the_owner_stop_no_run_and_no_restore() {
    let archive = Archive::new(V4_4, 1, 2);
    archive.succeed(&[]);
    let later = "0-00000000000000000009.jsonl";
    shell(
        &archive,
        &format!(
            "cd orders; mkdir day=old; touch 2026-11.jsonl.gz 0-9.jsonl day=list day=2020-01-01 {later}.md5 day=old/{later}"
        ),
    );
    archive.add(0, 2..3);
    assert_eq!(archive.succeed(&[]), 1);
    let (status, stdout, stderr) = archive.print(TOPIC, &[]);
    assert_eq!((status, stdout.lines().count(), &*stderr), (0, 3, ""));
    // A query of the folder reads them too, so the check lists them.
    let (status, text) = archive.verify(&[]);
    assert!(
        status == 3 && text.contains("without a receipt: orders/2026-11"),
        "{text}"
    );
}

#[test]
fn the_commands_of_the_error_start_a_topic_again() {
    for (version, is_truncated) in [(V0_8_2, false), (V4_4, false), (V4_4, true)] {
        let mut archive = Archive::new(version, 1, 5);
        let (cluster, filter) = (&archive.cluster, ["--whitelist", "o.*"]);
        archive.succeed(&filter);
        if is_truncated {
            cluster.truncate(TOPIC, 0, 0).unwrap();
        } else {
            cluster.delete_topic(TOPIC).unwrap();
            cluster.create_topic(TOPIC, 1, 1).unwrap();
        }
        archive.add(0, 10..17);
        cluster.set_log_start(TOPIC, 0, 2).unwrap();
        let error = archive.run(&filter).2;
        let commands = error.lines().last().unwrap();
        shell(&archive, commands);
        let (status, _, stderr) = archive.run(&["--whitelist", "o.*", "--quiet"]);
        assert!(
            status == 0 && stderr.contains("orders starts again"),
            "{stderr}"
        );
        assert_eq!((archive.succeed(&filter), archive.verify(&[]).0), (0, 0));
        assert_eq!(archive.offsets(0), [2, 3, 4, 5, 6]);

        // The folder can be a mount point, which the files must not leave.
        let old = Path::new(commands.split('\'').nth(1).unwrap())
            .parent()
            .unwrap();
        assert_eq!(old.parent(), Some(&*archive.root));
        archive.root = old.into();
        assert_eq!(archive.verify(&[]).0, 0);
        assert_eq!(archive.print(TOPIC, &[]).1.lines().count(), 5);
    }
}

/// Version 0.3.0 wrote no topic file, and no folder for an idle topic. So only the log shows whether it was moved.
#[test]
fn a_start_of_0_3_0_holds_unless_its_log_was_replaced() {
    for (change, first, restarts) in [
        ("none", 3, false),
        ("a receipt", 3, false),
        ("created again", 0, true),
        ("truncated", 0, true),
    ] {
        println!("{change}");
        let archive = Archive::new(V4_4, 1, 0);
        let cluster = &archive.cluster;
        archive.add_days(0, 3, 1);
        let level = "isolation.level=read_uncommitted";
        archive.succeed(&["--from-time", "1970-01-05", "--property", level]);
        match change {
            "a receipt" => {
                archive.add(0, 3..4);
                archive.succeed(&[]);
            }
            "created again" => {
                cluster.delete_topic(TOPIC).unwrap();
                cluster.create_topic(TOPIC, 1, 1).unwrap();
                archive.add(0, 0..4);
            }
            "truncated" => cluster.truncate(TOPIC, 0, 0).unwrap(),
            _ => {}
        }
        archive.rewrite("_kzc/+0.start", r#","has_own_files":true"#, "");
        fs::remove_file(archive.root.join("_kzc/orders/start")).unwrap();
        let (status, _, stderr) = archive.run(&[]);
        assert_eq!(
            (status, stderr.contains("starts again")),
            (0, restarts),
            "{stderr}"
        );
        let last = cluster.produce(TOPIC, 0, ["last"]).unwrap();
        assert_eq!(archive.succeed(&["--property", level]), 1);
        archive.assert_holds(first..=last);
    }
}

/// Runs commands in the folder of the archive.
fn shell(archive: &Archive, script: &str) {
    let mut shell = assert_cmd::Command::new("sh");
    shell.args(["-ec", script]).current_dir(&archive.root);
    shell.timeout(LIMIT).assert().success();
}
