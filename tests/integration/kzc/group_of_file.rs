//! `kzc groups` with a property file that has a `group.id`.

use std::fs;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use tempfile::NamedTempFile;

use super::kzc;
use super::running::cluster;
use crate::kit::*;

const OPTION: &str = "--all-groups";

#[test]
fn a_list_of_names_notes_that_the_file_limits_it() {
    let (_cluster, _file, operator) = two_groups("group.id=nightly");
    assert_eq!(operator.reports("list --names", 0, OPTION), "nightly\n");
}

#[test]
fn the_note_also_comes_if_the_files_group_is_missing() {
    let (_cluster, _file, operator) = two_groups("group.id=absent");
    assert_eq!(operator.reports("list --names", 1, OPTION), "");
}

#[cfg(target_os = "linux")]
#[test]
fn a_terminal_gets_the_note_except_with_json() {
    let (_cluster, _file, operator) = two_groups("group.id=nightly");
    for (rest, has_note) in [("", true), ("| cat", true), ("--json", false)] {
        let command = format!("kzc groups list {} {rest}", operator.options);
        let shown = super::terminal::on_terminal("xterm", &command);
        assert_eq!(shown.contains(OPTION), has_note, "{rest}: {shown}");
    }
}

#[test]
fn monitors_chosen_groups_and_a_deletion_get_no_note() {
    let (_cluster, _file, operator) = two_groups("group.id=nightly");
    for (words, expected) in [
        ("list", "nightly"),
        ("list --json", "nightly"),
        ("list --names scratch", "scratch"),
        ("list --names --property group.id=scratch", "scratch"),
        ("list --names --all-groups", "nightly scratch"),
        ("--list", "nightly scratch"),
        ("delete nightly --execute", "nightly"),
        ("list --all-groups", "scratch"),
    ] {
        let (stdout, stderr) = operator.run(&format!("groups {words}"), "", 0);
        let mut printed = vec!["nightly", "scratch"];
        printed.retain(|it| stdout.contains(it));
        assert_eq!(printed.join(" "), expected, "{words}");
        assert_eq!(stderr, "", "{words}");
    }
}

#[test]
fn a_deletion_needs_a_name() {
    let (_cluster, _file, operator) = two_groups("group.id=nightly");
    operator.reports("delete --execute", 2, "pass GROUP");
    operator.reports("delete --topic orders --execute", 2, "pass GROUP");
    assert_eq!(operator.offsets("nightly"), ["0"]);
}

#[test]
fn a_file_without_a_group_lists_all_without_a_note() {
    let (_cluster, _file, operator) = two_groups("");
    let (stdout, stderr) = operator.run("groups list --names", "", 0);
    assert_eq!((&*stdout, &*stderr), ("nightly\nscratch\n", ""));
}

#[test]
fn the_help_of_list_and_delete_shows_all_groups() {
    for command in ["list", "delete"] {
        let (_, help, _) = kzc(&["groups", command, "-h"], "");
        assert!(help.contains(OPTION), "{help}");
    }
}

#[test]
fn quotes_or_a_comment_in_group_id_cause_a_warning() {
    let cluster = with_numbers(modern(), 1, 1);
    let (file, servers) = (NamedTempFile::new().unwrap(), cluster.servers().join(","));
    for (name, overriding, is_suspect) in [
        ("billing # nightly", "", true),
        ("billing\t#", "", true),
        ("\"billing\"", "", true),
        ("'billing'", "", true),
        ("billing#2", "", false),
        ("\"billing\"", "--property group.id=other", false),
    ] {
        println!("{name} {overriding}");
        let text = format!("bootstrap.servers={servers}\ngroup.id={name}\n");
        fs::write(&file, text).unwrap();
        let options = format!("--config {}", file.path().display());
        let words = format!("groups reset-offsets --topic orders --to-earliest {overriding}");
        let (_, stderr) = Operator { options }.run(&words, "", 0);
        let warnings = stderr.matches("group.id in line 2 of").count();
        assert_eq!(warnings, usize::from(is_suspect), "{stderr}");
    }
}

/// Creates the groups `nightly` and `scratch`. The operator passes a property file with `line`.
fn two_groups(line: &str) -> (EmbeddedCluster, NamedTempFile, Operator) {
    let cluster = cluster(1);
    Operator::of(&cluster).import("nightly scratch", "orders,0,0");
    let file = NamedTempFile::new().unwrap();
    let address = cluster.connect_string();
    fs::write(&file, format!("zookeeper.connect={address}\n{line}\n")).unwrap();
    let options = format!("--config {}", file.path().display());
    (cluster, file, Operator { options })
}
