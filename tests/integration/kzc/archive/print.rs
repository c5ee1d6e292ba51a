//! `--print` prints a whole topic in order, or nothing.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::{V2_3, V4_4};
use kafka_zk_consumer::protocol::NewMessage;
use serde_json::Value;

use super::fixture::Archive;
use crate::kit::*;
use crate::support::LIMIT;

#[test]
fn the_recipe_of_the_manual_restores_all_or_fails() {
    let archive = Archive::new(V2_3, 2, 5);
    archive.succeed(&["--max-file-bytes", "400"]);
    archive.cluster.create_topic("restored", 2, 1).unwrap();
    let page = include_str!("../../../../docs/copying.md");
    let section = page.split_once("## From an archive").unwrap().1;
    let script = section
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("bash")
        .replace("kzc ", "\"$0\" ")
        .replace("/data/kafka", "\"$1\"")
        .replace("localhost:2181", &archive.cluster.connect_string());
    let mut bash = assert_cmd::Command::new("bash");
    bash.args(["-c", &script, KZC])
        .arg(&archive.root)
        .timeout(LIMIT);
    bash.assert().success();
    let original = archive.print(TOPIC, &[]).1;
    fs::remove_file(archive.root.join(archive.files().pop().unwrap())).unwrap();
    bash.assert().code(1);
    assert_eq!(archive.succeed(&["--topic", "restored"]), 10);
    assert_eq!(
        archive.print("restored", &[]).1,
        original.replace(TOPIC, "restored")
    );
}

#[test]
fn merges_the_days_of_each_partition() {
    let archive = Archive::new(V4_4, 2, 0);
    for (days, codec) in [(3, "gzip"), (50, "zstd")] {
        (0..2).for_each(|it| archive.add_days(it, 120, days));
        archive.succeed(&["--by-day", "--compression", codec]);
    }
    let (status, stdout, stderr) = archive.print(TOPIC, &[]);
    assert_eq!((status, &*stderr), (0, ""));
    let lines = stdout.lines().map(|it| it.parse::<Value>().unwrap());
    let found = lines.map(|it| ["partition", "offset"].map(|key| it[key].as_i64().unwrap()));
    assert_eq!(
        Vec::from_iter(found),
        Vec::from_iter((0..480).map(|it| [it / 240, it % 240]))
    );
}

#[test]
fn a_damaged_archive_prints_no_line() {
    let archive = Archive::new(V4_4, 2, 3);
    archive.succeed(&["--compression", "none"]);
    let refuse = |topic, more: &[&str], part: &str| {
        let (status, stdout, stderr) = archive.print(topic, more);
        assert_eq!((status, &*stdout), (1, ""));
        assert!(stderr.contains(part), "{stderr}");
    };
    refuse("order", &[], "has no topic order");
    let last = archive.root.join(&archive.files()[1]);
    fs::write(
        &last,
        fs::read_to_string(&last).unwrap().replace("null", "true"),
    )
    .unwrap();
    refuse(TOPIC, &["--allow-moved"], "was changed");
    fs::remove_file(&last).unwrap();
    refuse(TOPIC, &[], "0.jsonl is missing");
    let (status, stdout, stderr) = archive.print(TOPIC, &["--allow-moved"]);
    assert_eq!((status, stdout.lines().count()), (0, 3));
    assert!(stderr.contains("omits 1 moved file"), "{stderr}");
    assert_eq!(archive.print(TOPIC, &["--allow-moved", "--quiet"]).2, "");
    fs::remove_dir_all(archive.root.join("_kzc/orders/0")).unwrap();
    refuse(TOPIC, &["--allow-moved"], "newer than _kzc");
}

#[test]
fn a_topic_without_messages_causes_a_warning() {
    let archive = Archive::new(V4_4, 1, 0);
    archive.succeed(&[]);
    let (status, stdout, stderr) = archive.print(TOPIC, &[]);
    assert_eq!((status, &*stdout), (0, ""));
    assert!(stderr.contains("no messages of topic orders"), "{stderr}");
}

#[test]
fn lost_ranges_pass_quiet_as_a_few_lines_and_a_count() {
    let archive = Archive::new(V4_4, 8, 1);
    archive.succeed(&[]);
    for partition in 0..8 {
        archive.add(partition, 1..3);
        archive.add(partition, 3..4);
        archive.cluster.set_log_start(TOPIC, partition, 3).unwrap();
    }
    assert_eq!(archive.run(&[]).0, 1);
    let (status, stdout, stderr) = archive.print(TOPIC, &["--quiet"]);
    assert_eq!((status, stdout.lines().count()), (0, 16));
    assert_eq!(
        stderr.matches("lost: offsets 1 to 2").count(),
        5,
        "{stderr}"
    );
    assert!(stderr.ends_with("omits 8 lost ranges\n"), "{stderr}");
}

/// The first 32 days are merged from open files, and the others pass through a window of 48 MiB.
#[test]
fn days_that_exceed_the_memory_are_printed_in_order() {
    let archive = Archive::new(V4_4, 1, 0);
    archive.add_days(0, 32, 32);
    // Each of these bytes takes six in a line, whose buffer so grows to 1 MiB.
    let value = vec![1; 90_000];
    for number in 0..52 {
        let message = NewMessage {
            value: Some(&value),
            timestamp: Some((40 + number * 7 % 52) * 86_400_000),
            ..NewMessage::default()
        };
        archive
            .cluster
            .produce_messages(TOPIC, 0, [message])
            .unwrap();
    }
    archive.add_days(0, 2, 2);
    archive.add(0, 86..87);
    archive.succeed(&["--by-day", "--streams", "1"]);
    fs::remove_file(archive.root.join(archive.files().pop().unwrap())).unwrap();
    let (status, stdout, stderr) = archive.print(TOPIC, &["--allow-moved"]);
    assert!(
        status == 0 && stderr.contains("omits 1 moved file"),
        "{stderr}"
    );
    let offsets = stdout.lines().map(|it| it.split(',').nth(2).unwrap());
    let expected = (0..86).map(|it| format!("\"offset\":{it}"));
    assert_eq!(Vec::from_iter(offsets), Vec::from_iter(expected));
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_output_is_an_error_and_a_closed_pipe_is_not() {
    use std::process::{Command, Stdio};

    let archive = Archive::new(V4_4, 1, 3);
    archive.succeed(&[]);
    let full = fs::File::options().write(true).open("/dev/full").unwrap();
    let (_, closed) = std::io::pipe().unwrap();
    for (output, status) in [(Stdio::from(full), 1), (closed.into(), 0)] {
        let mut print = Command::new(KZC);
        print
            .args(["archive", "--print", "--topic", TOPIC])
            .arg(&archive.root);
        let ended = print.stdout(output).output().unwrap();
        assert_eq!(ended.status.code(), Some(status), "{ended:?}");
    }
}
