//! DuckDB runs the queries of the manual, on an archive that the command of the same page has written.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};

use assert_cmd::Command;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use tempfile::TempDir;

use crate::kit::kzc_command;
use crate::kit::old_logs::timed_message;
use crate::support::{Components, LIMIT};

/// 2026-12-24 at 08:30 in UTC.
const MORNING: i64 = 1_798_101_000_000;

const PARTITIONS: i32 = 3;

/// The folders of the numbers 1 and 2 of [`Nights`].
const FIRST_DAY: &str = "data/orders/day=2026-12-25";
const SECOND_DAY: &str = "data/orders/day=2026-12-26";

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
    let select = between(&help(), "\nduckdb -c \"", "\"\n\n");
    assert_eq!(duckdb(folder.path(), &["-c", &select]), "7.0\n");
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
    let column = between(&help(), "`key_base64`: add `", "`");
    let key = between(&help(), "to the columns, and select\n`", "`");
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

    // The load would fail if it read these files again.
    for file in nights.files(FIRST_DAY) {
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
    let mut expected = Vec::new();
    // DuckDB reads a pipe that never ends, so the kill comes at that place.
    let wait = "from read_json('/dev/stdin', columns = {value_json: 'json'})";
    let count = format!("select count(*) {wait};");
    for (number, (label, place, replacement)) in (1..).zip([
        ("the first load", "commit", format!("{count} commit")),
        ("among the rows", "'/dev/null'", "'/dev/stdin'".into()),
        (
            "before the record",
            "insert into orders_files",
            format!("{count} insert into orders_files"),
        ),
        ("before the commit", "commit", format!("{count} commit")),
    ]) {
        println!("{label}");
        nights.archive(&[number]);
        let endless = Nights::statements().replace(place, &replacement);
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

        expected.push(number);
        assert_eq!(nights.load(), expected);
    }
}

#[test]
fn a_failed_load_records_no_file() {
    let nights = Nights::new();
    nights.archive(&[1, 2]);
    let file = &nights.files(FIRST_DAY)[0];
    // The damaged file has the right name and size, so a record of it would hide the repaired one.
    let whole = fs::read(file).unwrap();
    fs::write(file, vec![b'x'; whole.len()]).unwrap();
    nights.load_command("data").assert().failure();
    fs::write(file, whole).unwrap();
    assert_eq!(nights.load(), [1, 2]);
}

#[test]
fn a_load_adds_a_day_that_appears_after_a_later_one() {
    // A run renames its files one by one, and if it is killed between two of them, the next run renames the rest.
    let nights = Nights::new();
    nights.archive_with(&[1, 2], &["--compression", "none"]);
    let names_and_sizes = |day| {
        let files = nights.files(day).into_iter();
        Vec::from_iter(files.map(|it| {
            (
                it.file_name().unwrap().to_owned(),
                it.metadata().unwrap().len(),
            )
        }))
    };
    // Only the day distinguishes these files.
    assert_eq!(names_and_sizes(FIRST_DAY), names_and_sizes(SECOND_DAY));
    nights.rename(FIRST_DAY, "hidden");
    assert_eq!(nights.load(), [2]);
    nights.rename("hidden", FIRST_DAY);
    assert_eq!(nights.load(), [1, 2]);
}

#[test]
fn deleted_rows_are_not_loaded_again() {
    let nights = Nights::new();
    nights.archive(&[1, 2]);
    assert_eq!(nights.load(), [1, 2]);
    nights.run("delete from orders where value_json::int = 1");
    nights.archive(&[3]);
    assert_eq!(nights.load(), [2, 3]);
}

#[test]
fn a_copy_of_the_folder_loads_only_its_new_files() {
    let nights = Nights::new();
    nights.archive(&[1]);
    assert_eq!(nights.load(), [1]);
    nights.archive(&[2]);
    // A copy has another path, and other times of modification.
    let mut copy = Command::new("cp");
    copy.args(["-r", "data", "copy"])
        .current_dir(&nights.folder);
    copy.assert().success();
    nights.load_command("copy").assert().success();
    assert_eq!(nights.numbers(), [1, 2]);
}

#[test]
fn the_steps_for_a_topic_that_starts_again_load_all() {
    let nights = Nights::new();
    // Both messages have the same day and length, so the new files have the names and sizes of the old ones.
    let archive = |number| {
        nights.produce(number, MORNING);
        nights.archive_with(&[], &["--compression", "none"]);
    };
    archive(1);
    nights.cluster.delete_topic("orders").unwrap();
    nights
        .cluster
        .create_topic("orders", PARTITIONS, 1)
        .unwrap();

    assert_eq!(nights.load(), [1]);
    let set_aside = between(Nights::PAGE, "set the topic aside:\n\n```sh\n", "```");
    nights.shell(&set_aside).assert().success();
    archive(2);
    assert_eq!(nights.load(), [1], "the last step is needless");
    nights.run(&between(Nights::PAGE, "aside, and then run `", "`"));
    assert_eq!(nights.load(), [1, 2]);
    assert_eq!(nights.load(), [1, 2]);
}

#[test]
fn the_upgrade_step_continues_a_table_with_file_names() {
    let nights = Nights::new();
    nights.archive(&[1]);
    nights.run(
        "create table orders (
           filename text, key text, key_base64 text, value text, value_json json, value_base64 text, tombstone bool);
         insert into orders by name select filename, value_json
         from read_json('data/orders/**/*.jsonl*', filename = true, columns = {value_json: 'json'})",
    );
    nights.archive(&[2]);
    let page = include_str!("../../docs/upgrading.md");
    let step = between(page, "create table orders_files", "```");
    nights.run(&format!("create table orders_files{step}"));
    assert_eq!(nights.load(), [1, 2]);
    nights.archive(&[3]);
    assert_eq!(nights.load(), [1, 2, 3]);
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

    /// Sends the number to each partition.
    fn produce(&self, number: i64, time: i64) {
        let value = number.to_string();
        for partition in 0..PARTITIONS {
            let message = timed_message(&value, time);
            self.cluster
                .produce_messages("orders", partition, [message])
                .unwrap();
        }
    }

    /// Sends each number, dated that many days after [`MORNING`], and runs the archive.
    fn archive(&self, numbers: &[i64]) {
        self.archive_with(numbers, &[]);
    }

    fn archive_with(&self, numbers: &[i64], options: &[&str]) {
        for number in numbers {
            self.produce(*number, MORNING + number * 86_400_000);
        }
        archive(Self::PAGE, &self.cluster, self.folder.path(), options);
    }

    /// Runs the load, and returns the numbers of the table.
    #[track_caller]
    fn load(&self) -> Vec<i64> {
        self.load_command("data").assert().success();
        self.numbers()
    }

    /// Returns the load from the folder `archive`. It runs in a shell, because its text has a `$`.
    fn load_command(&self, archive: &str) -> Command {
        let statements = Self::statements().replace("'data/", &format!("'{archive}/"));
        let mut shell = self.shell(&format!(
            "\"$DUCKDB\" -no-init shop.duckdb -c \"{statements}\""
        ));
        shell.env("DUCKDB", Components::duckdb());
        shell
    }

    /// Returns the numbers of the table. Each must have one row for each partition.
    #[track_caller]
    fn numbers(&self) -> Vec<i64> {
        let rows =
            self.run("select value_json::int, count(*) from orders group by all order by all");
        let count = format!(",{PARTITIONS}");
        let numbers = rows.lines().map(|it| it.strip_suffix(&count).expect(&rows));
        numbers.map(|it| it.parse().unwrap()).collect()
    }

    fn run(&self, statements: &str) -> String {
        duckdb(self.folder.path(), &["shop.duckdb", "-c", statements])
    }

    fn shell(&self, script: &str) -> Command {
        let mut bash = Command::new("bash");
        bash.args(["-e", "-c", script]);
        bash.current_dir(&self.folder).timeout(LIMIT);
        bash
    }

    /// Returns the files of a day, sorted.
    fn files(&self, day: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.folder.path().join(day)).unwrap();
        let mut files = Vec::from_iter(entries.map(|it| it.unwrap().path()));
        files.sort();
        files
    }

    fn rename(&self, from: &str, to: &str) {
        let folder = self.folder.path();
        fs::rename(folder.join(from), folder.join(to)).unwrap();
    }
}

fn cluster() -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V2_3);
    builder.topic("orders", PARTITIONS, 1).start().unwrap()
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

/// Returns the help of `kzc archive`, which has the rarer queries.
fn help() -> String {
    let ended = kzc_command().args(["archive", "--help"]).assert().success();
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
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
