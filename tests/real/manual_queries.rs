//! DuckDB runs the queries of the manual, on an archive that the command of the same page has written.

use std::fs;
use std::path::Path;

use assert_cmd::Command;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;

use crate::kit::kzc_command;
use crate::support::{Components, LIMIT};

/// 2026-12-24 at 08:30 in UTC.
const MORNING: i64 = 1_798_101_000_000;

/// More files than the 32 from which DuckDB guesses types.
const EARLY_FILES: usize = 40;

#[test]
fn the_query_of_a_job_finds_later_keys_and_fields() {
    let page = include_str!("../../docs/archive.md");
    let (cluster, folder) = (cluster(), tempfile::tempdir().unwrap());
    let write = |key: Option<&str>, value: Option<&[u8]>, timestamp| {
        let headers = [("trace", value)];
        let message = NewMessage {
            key: key.map(str::as_bytes),
            value,
            timestamp,
            headers: &headers[..usize::from(key.is_some())],
        };
        cluster.produce_messages("orders", 0, [message]).unwrap();
    };
    for _ in 0..EARLY_FILES {
        write(None, Some(br#"{"id":1}"#), Some(MORNING));
    }
    let options = ["--max-file-bytes", "1", "--compression", "none"];
    archive(page, &cluster, folder.path(), &options);

    let next_day = Some(MORNING + 86_400_000);
    let deep = "[".repeat(2000) + &"]".repeat(2000);
    for value in [
        &br#"{"id":"a","amount":2.5}"#[..],
        br#"{"amount":4,"Amount":0,"id":1,"id":2}"#,
        br#""\ud800""#,
        deep.as_bytes(),
        b"\0\xff",
    ] {
        write(Some("007"), Some(value), next_day);
    }
    archive(page, &cluster, folder.path(), &[]);
    write(Some("bob"), Some(br#"{"amount":1}"#), None);
    write(Some("bob"), None, None);
    archive(page, &cluster, folder.path(), &["--compression", "gzip"]);

    let expected =
        format!("2026-12-24,NULL,{EARLY_FILES},NULL\n2026-12-25,007,5,6.5\nNULL,bob,2,1.0\n");
    assert_eq!(query(page, folder.path()), expected);
}

#[test]
fn the_second_query_includes_json_with_line_breaks() {
    let page = include_str!("../../docs/archive.md");
    let (cluster, folder) = (cluster(), tempfile::tempdir().unwrap());
    let values = [
        &b"{\"amount\":1}"[..],
        b"{\"amount\":2}\n",
        b"{\n\"amount\":4}\r\n",
        b"text",
        b"\xff",
    ];
    cluster.produce("orders", 0, values).unwrap();
    archive(page, &cluster, folder.path(), &[]);
    let (_, rest) = page.split_once("Log shippers").unwrap();
    assert_eq!(query(rest, folder.path()), "7.0\n");
}

#[test]
fn the_advice_for_binary_keys_keeps_them_apart() {
    let page = include_str!("../../docs/archive.md");
    let (cluster, folder) = (cluster(), tempfile::tempdir().unwrap());
    let keys = Vec::from_iter((0..1000).map(i64::to_be_bytes));
    let messages = keys.iter().map(|key| NewMessage {
        key: Some(key),
        value: Some(b"{}"),
        timestamp: Some(MORNING),
        headers: &[],
    });
    cluster.produce_messages("orders", 0, messages).unwrap();
    archive(page, &cluster, folder.path(), &[]);
    let column = between(page, "`key_base64`: add `", "`");
    let key = between(page, "to the columns, and select `", "`");
    let advised = page
        .replace("{key: 'text',", &format!("{{key: 'text', {column},"))
        .replace("select day, key,", &format!("select day, {key},"));
    assert_eq!(query(&advised, folder.path()).lines().count(), keys.len());
}

#[test]
fn the_query_of_text_values_counts_the_messages() {
    let (cluster, folder) = (cluster(), tempfile::tempdir().unwrap());
    cluster.produce("orders", 0, ["9", "10"]).unwrap();
    // The command of the README writes text.
    archive(
        include_str!("../../README.md"),
        &cluster,
        folder.path(),
        &[],
    );
    let page = include_str!("../../docs/archive.md");
    let (_, rest) = page.split_once("Without `--values json`").unwrap();
    assert_eq!(query(rest, folder.path()), "2,10\n");
}

fn cluster() -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
    builder.topic("orders", 1, 1).start().unwrap()
}

/// Runs the first `kzc archive` of a page, with more options.
fn archive(page: &str, cluster: &EmbeddedCluster, folder: &Path, options: &[&str]) {
    let arguments = between(page, "\nkzc archive ", "\n");
    let address = between(&arguments, "--zookeeper ", " ");
    let arguments = arguments.replace(&address, &cluster.connect_string());
    let mut kzc = kzc_command();
    kzc.arg("archive").args(arguments.split(' ')).args(options);
    kzc.current_dir(folder).assert().success();
}

/// Runs the first query of a page, and returns its rows as CSV.
fn query(page: &str, folder: &Path) -> String {
    // The Finder of macOS leaves this file in the folders that it shows.
    fs::write(folder.join("data/orders/.DS_Store"), b"\0\0\0\x01Bud1").unwrap();
    let mut duckdb = Command::new(Components::duckdb());
    duckdb.args(["-no-init", "-csv", "-noheader", "-c"]);
    duckdb.arg(between(page, "\nduckdb -c \"", "\"\n```"));
    let ended = duckdb.current_dir(folder).timeout(LIMIT).assert().success();
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
}

/// Returns a part of a page, with a relative path for the archive.
fn between(page: &str, start: &str, end: &str) -> String {
    let rest = page.split_once(start).unwrap().1;
    let part = rest
        .split_once(end)
        .unwrap()
        .0
        .replace("/data/kafka", "data");
    assert!(
        !part.starts_with('/'),
        "{part} is outside the temporary folder"
    );
    part
}
