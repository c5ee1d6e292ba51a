//! `--verify` names each file that differs from its receipt.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V4_4};
use serde_json::{Value, json};

use super::fixture::Archive;

#[test]
fn names_missing_changed_and_unknown_files() {
    let archive = Archive::new(V0_8_2, 3, 4);
    let (status, text) = archive.verify(&[]);
    assert!(status == 1 && text.contains("is not an archive"), "{text}");
    archive.succeed(&["--compression", "none"]);
    fs::create_dir(archive.root.join("_kzc/.hidden")).unwrap();
    fs::copy(
        archive.receipt(0),
        archive.root.join("_kzc/orders/0/0.receipt"),
    )
    .unwrap();
    let (status, text) = archive.verify(&[]);
    assert!(
        status == 0 && text.starts_with("verified 12 messages in 3 files"),
        "{text}"
    );

    let names = archive.files();
    let path = |number: usize| archive.root.join(&names[number]);
    fs::remove_file(path(0)).unwrap();
    let (status, text) = archive.verify(&[]);
    assert!(
        status == 3 && text.starts_with(&format!("missing: {}", names[0])),
        "{text}"
    );
    assert_eq!(archive.verify(&["--allow-moved"]).0, 0);

    let changed = fs::read_to_string(path(1)).unwrap().replace("null", "true");
    fs::write(path(1), changed).unwrap();
    fs::copy(path(2), archive.root.join("orders/copy\n.jsonl")).unwrap();
    let (status, text) = archive.verify(&["--allow-moved", "--json"]);
    let report: Value = text.lines().next().unwrap().parse().unwrap();
    let lists = ["missing", "changed", "unknown"].map(|it| report[it].clone());
    assert_eq!(
        lists,
        [
            json!([names[0]]),
            json!([names[1]]),
            json!(["orders/copy\n.jsonl"])
        ]
    );
    assert!(
        status == 3 && text.ends_with("kzc: found 2 problems\n"),
        "{text}"
    );
}

#[test]
fn the_next_run_publishes_a_file_that_is_still_staged() {
    let archive = Archive::new(V0_8_2, 1, 4);
    archive.succeed(&[]);
    let receipt: Value = fs::read_to_string(archive.receipt(0))
        .unwrap()
        .parse()
        .unwrap();
    let [name, staged] = ["name", "staged"].map(|it| receipt["files"][0][it].as_str().unwrap());
    let staged = archive.root.join("_kzc/orders/0/tmp").join(staged);
    fs::rename(archive.root.join(name), staged).unwrap();
    let (status, text) = archive.verify(&["--allow-moved"]);
    assert!(
        status == 3 && text.contains(&format!("by the next run: {name}")),
        "{text}"
    );
    assert_eq!((archive.succeed(&[]), archive.verify(&[]).0), (0, 0));
}

#[test]
fn ignores_hidden_names_and_unselected_topics() {
    let archive = Archive::new(V0_8_2, 1, 4);
    archive.cluster.create_topic("_schemas", 1, 1).unwrap();
    archive.cluster.produce("_schemas", 0, ["a"]).unwrap();
    archive.succeed(&["--whitelist", "orders|_schemas"]);
    let add = |name| {
        let path = archive.root.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    };
    [
        "orders/_SUCCESS",
        "orders/.snapshot/a",
        ".snapshot/orders/a",
    ]
    .into_iter()
    .for_each(add);
    assert_eq!(archive.verify(&[]).0, 0);
    add("_schemas/a");
    let statuses = ["orders", "_schemas", "other"].map(|it| archive.verify(&["--topic", it]).0);
    assert_eq!((archive.verify(&[]).0, statuses), (3, [0, 3, 1]));
}

#[test]
fn numbered_snapshots_are_no_topic() {
    let archive = Archive::new(V4_4, 1, 1);
    archive.succeed(&[]);
    fs::create_dir_all(archive.root.join("_kzc/.snapshots/1")).unwrap();
    fs::write(archive.root.join("_kzc/.snapshots/2"), "").unwrap();
    assert_eq!(archive.verify(&[]).0, 0);
    archive.succeed(&["--whitelist", ".*"]);
}

#[test]
fn names_each_start_that_would_stop_a_run() {
    let archive = Archive::new(V4_4, 1, 1);
    archive.cluster.create_topic("idle", 1, 1).unwrap();
    archive.succeed(&["--topic", "idle"]);
    archive.succeed(&[]);
    fs::write(archive.root.join("_kzc/idle/start"), "").unwrap();
    fs::remove_file(archive.root.join("_kzc/+1.start")).unwrap();
    let (status, text) = archive.verify(&[]);
    for part in ["idle/start is damaged", "start of orders, is missing"] {
        assert!(status == 3 && text.contains(part), "{text}");
    }
}

#[test]
fn a_receipt_that_does_not_continue_fails_check_and_restore() {
    for (label, number, from, to) in [
        ("a gap", 1, r#""start":1"#, r#""start":2"#),
        ("an overlap", 0, r#""end":1"#, r#""end":2"#),
        ("other options", 1, r#""by_day":false"#, r#""by_day":true"#),
    ] {
        println!("{label}");
        let archive = Archive::new(V4_4, 1, 1);
        archive.succeed(&[]);
        // Offset 1 is in no file, so each file still matches its receipt.
        archive.add(0, 1..2);
        archive.add(0, 2..3);
        archive.cluster.compact("orders", 0, 1..2).unwrap();
        archive.succeed(&[]);
        archive.rewrite(&format!("_kzc/orders/0/{number:010}.receipt"), from, to);
        let error = "receipt 1 of orders/0 does not continue";
        let (status, text) = archive.verify(&[]);
        assert!(status == 3 && text.contains(error), "{text}");
        let (status, stdout, stderr) = archive.print("orders", &[]);
        assert!(
            status == 1 && stdout.is_empty() && stderr.contains(error),
            "{stderr}"
        );
    }
}

/// The size and the checksum of the file are right, so only its lines reveal the difference.
#[test]
fn lines_that_differ_from_their_receipt_are_a_change() {
    for (from, to) in [
        (r#""count":3"#, r#""count":2"#),
        (r#""count":3"#, r#""count":4"#),
        (r#""start":0"#, r#""start":1"#),
        (r#""end":3"#, r#""end":2"#),
    ] {
        let archive = Archive::new(V4_4, 1, 3);
        archive.succeed(&[]);
        archive.rewrite("_kzc/orders/0/0000000000.receipt", from, to);
        let (status, text) = archive.verify(&[]);
        assert!(status == 3 && text.starts_with("changed: "), "{to}: {text}");
        assert_eq!(archive.print("orders", &[]).0, 1, "{to}");
    }
}

#[test]
fn an_unreadable_file_and_a_damaged_run_file_are_problems() {
    let archive = Archive::new(V4_4, 1, 1);
    archive.succeed(&[]);
    let file = archive.root.join(&archive.files()[0]);
    fs::remove_file(&file).unwrap();
    fs::create_dir(&file).unwrap();
    fs::write(archive.root.join("_kzc/+0.start"), "").unwrap();
    let (status, text) = archive.verify(&["--allow-moved"]);
    for part in ["Is a directory", "+0.start is damaged", "found 2 problems"] {
        assert!(status == 3 && text.contains(part), "{text}");
    }
    archive.refuse(&[], 1, "+0.start is damaged");
}
