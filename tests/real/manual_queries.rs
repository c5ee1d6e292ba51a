//! DuckDB runs the queries of the manual, on an archive that the command of the same page has written.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{self, Stdio};

use assert_cmd::Command;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use tempfile::TempDir;

use crate::kit::kzc_command;
use crate::support::{Components, LIMIT};

/// 2026-12-24 at 08:30 in UTC.
const MORNING: i64 = 1_798_101_000_000;

/// The folder of the message 1 of [`Nights`].
const FIRST_DAY: &str = "data/orders/day=2026-12-25";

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

#[test]
fn a_load_adds_only_new_messages_even_if_there_are_none() {
    let nights = Nights::new();
    nights.archive(&[]);
    assert_eq!(nights.load(), [0; 0]);
    nights.archive(&[1, 2]);
    assert_eq!(nights.load(), [1, 2]);
    nights.archive(&[]);
    assert_eq!(nights.load(), [1, 2]);

    // The load would fail if it read this file again.
    let loaded = fs::read_dir(nights.folder.path().join(FIRST_DAY)).unwrap();
    for file in loaded {
        let file = file.unwrap().path();
        fs::write(&file, vec![b'x'; fs::read(&file).unwrap().len()]).unwrap();
    }
    nights.archive(&[3]);
    assert_eq!(nights.load(), [1, 2, 3]);
}

#[test]
fn a_load_keeps_text_values_binary_keys_and_tombstones() {
    let Nights { cluster, folder } = Nights::new();
    let messages = [Some(&b"tea"[..]), Some(b""), None].map(|value| NewMessage {
        key: Some(b"\xff"),
        value,
        ..NewMessage::default()
    });
    cluster.produce_messages("orders", 0, messages).unwrap();
    let page = Nights::PAGE.replace(" --values json", "");
    archive(&page, &cluster, folder.path(), &[]);
    let select = "select key_base64, length(value), tombstone from orders order by all";
    let statements = format!("{}; {select}", Nights::statements());
    let rows = duckdb(folder.path(), &["shop.duckdb", "-c", &statements]);
    assert_eq!(rows, "/w==,0,false\n/w==,3,false\n/w==,NULL,true\n");
}

#[test]
fn a_load_after_a_killed_load_adds_each_message_once() {
    let nights = Nights::new();
    nights.archive(&[1]);
    assert_eq!(nights.load(), [1]);
    nights.archive(&[2, 3]);

    // The last file is a pipe that never ends, so the kill comes in the middle of the `insert`.
    let endless = Nights::statements().replace("'/dev/null'", "'/dev/stdin'");
    let mut duckdb = process::Command::new(Components::duckdb())
        .args(["-no-init", "shop.duckdb", "-c"])
        .arg(format!("set threads = 1; {endless}"))
        .current_dir(nights.folder.path())
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    // These lines exceed the pipe's buffer, so the write returns only after DuckDB has begun to read them.
    let lines = "{\"value_json\":0}\n".repeat(100_000);
    let pipe = duckdb.stdin.as_mut().unwrap();
    pipe.write_all(lines.as_bytes()).unwrap();
    duckdb.kill().unwrap();
    assert!(!duckdb.wait().unwrap().success());

    assert_eq!(nights.load(), [1, 2, 3]);
}

#[test]
fn a_load_adds_a_file_that_appears_after_a_later_one() {
    // A run renames its files one by one, and if it is killed between two of them, the next run renames the rest.
    let nights = Nights::new();
    nights.archive(&[1, 2]);
    let [visible, hidden] = [FIRST_DAY, "hidden"].map(|it| nights.folder.path().join(it));
    fs::rename(&visible, &hidden).unwrap();
    assert_eq!(nights.load(), [2]);
    fs::rename(&hidden, &visible).unwrap();
    assert_eq!(nights.load(), [1, 2]);
}

/// The nightly archive of the manual, and its load into a table.
struct Nights {
    cluster: EmbeddedCluster,
    folder: TempDir,
}

impl Nights {
    const PAGE: &str = include_str!("../../docs/archive.md");

    fn new() -> Self {
        let (cluster, folder) = (cluster(), tempfile::tempdir().unwrap());
        Self { cluster, folder }
    }

    fn statements() -> String {
        between(Self::PAGE, "\nduckdb shop.duckdb -c \"", "\"\n```")
    }

    /// Sends a message for each number, dated that many days after [`MORNING`], and runs the archive.
    fn archive(&self, numbers: &[i64]) {
        for number in numbers {
            let value = number.to_string();
            let message = NewMessage {
                value: Some(value.as_bytes()),
                timestamp: Some(MORNING + number * 86_400_000),
                ..NewMessage::default()
            };
            self.cluster
                .produce_messages("orders", 0, [message])
                .unwrap();
        }
        archive(Self::PAGE, &self.cluster, self.folder.path(), &[]);
    }

    /// Runs the load, and returns all numbers of the table.
    fn load(&self) -> Vec<i64> {
        let run = |statements: &str| duckdb(self.folder.path(), &["shop.duckdb", "-c", statements]);
        run(&Self::statements());
        let rows = run("select value_json::int from orders order by all");
        rows.lines().map(|it| it.parse().unwrap()).collect()
    }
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
    duckdb(folder, &["-c", &between(page, "\nduckdb -c \"", "\"\n```")])
}

/// Runs DuckDB successfully in `folder`, and returns its rows as CSV.
fn duckdb(folder: &Path, arguments: &[&str]) -> String {
    let mut duckdb = Command::new(Components::duckdb());
    duckdb
        .args(["-no-init", "-csv", "-noheader"])
        .args(arguments);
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
