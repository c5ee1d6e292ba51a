//! Rules for the source tree: layers, sizes and documentation.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Modules that any layer may use.
const LEAVES: [&str; 9] = [
    "cluster", "config", "context", "error", "events", "security", "stats", "sync", "thread",
];

/// Each layer and the layers it may use.
const LAYERS: [(&str, &[&str]); 11] = [
    ("protocol", &[]),
    ("embedded", &["protocol"]),
    ("net", &["protocol"]),
    ("fetch", &["protocol", "net"]),
    ("zk", &[]),
    ("coordination", &["zk"]),
    (
        "admin",
        &["protocol", "net", "zk", "coordination", "offsets"],
    ),
    (
        "offsets",
        &["protocol", "net", "fetch", "zk", "coordination"],
    ),
    (
        "stream",
        &["protocol", "net", "fetch", "zk", "coordination", "offsets"],
    ),
    (
        "group",
        &[
            "protocol",
            "net",
            "fetch",
            "zk",
            "coordination",
            "offsets",
            "stream",
        ],
    ),
    (
        "consumer",
        &[
            "protocol",
            "net",
            "fetch",
            "zk",
            "coordination",
            "offsets",
            "stream",
            "group",
        ],
    ),
];

/// Re-exports for applications, which their own layer does not use.
const RE_EXPORTS: [(&str, &str); 1] = [("net/mod.rs", "coordination")];

/// Maximum lines per file, without tests and tables.
const LONGEST_FILE: usize = 500;

/// Maximum lines per function, without tests and tables.
const LONGEST_FUNCTION: usize = 60;

/// Maximum Rust files side by side, below `src` and `tests`.
const MOST_FILES: usize = 20;

#[test]
fn layers_use_only_layers_below_them() {
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        let below: &[&str] = match LAYERS.iter().find(|(layer, _)| *layer == source.layer) {
            Some((_, below)) => below,
            None if LEAVES.contains(&source.layer.as_str()) => &[],
            None if ["cli", "lib", "main"].contains(&source.layer.as_str()) => continue,
            None => panic!("add `{}` to LAYERS or LEAVES", source.layer),
        };
        for name in source.names() {
            let allowed = name == source.layer || LEAVES.contains(&name) || below.contains(&name);
            let is_exported = RE_EXPORTS
                .iter()
                .any(|(file, layer)| source.path.ends_with(file) && *layer == name);
            if LAYERS.iter().any(|(layer, _)| *layer == name) && !allowed && !is_exported {
                violations.push(format!("{} names {name}", source.path.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn paths_name_their_layer() {
    // Grouped imports, relative paths and the exports of lib.rs would bypass the check of the layers.
    let sources = sources();
    let is_module = |name| sources.iter().any(|source| source.layer == name);
    let mut violations = Vec::new();
    for source in sources.iter().filter(|source| !source.is_test()) {
        for line in source
            .code
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with("//"))
        {
            let is_indirect = ["super::", "use super as", "use crate as"]
                .iter()
                .any(|it| line.contains(it));
            if is_indirect || !names_after(line, "crate::").all(is_module) {
                let path = source.path.display();
                violations.push(format!("{path}: `{line}` must use `crate::<layer>`"));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn no_two_types_have_the_same_name() {
    let sources = sources();
    let mut paths = BTreeMap::new();
    let mut violations = Vec::new();
    // This file replaces the types of the feature `security`.
    let is_stub = |source: &Source| source.path.ends_with("security/disabled.rs");
    for source in sources.iter().filter(|it| !it.is_test() && !is_stub(it)) {
        let path = source.path.display();
        for name in source.declared(&["struct ", "enum ", "trait "]) {
            if let Some(other) = paths.insert(name, &source.path) {
                violations.push(format!("{name} is in {path} and {}", other.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn mod_files_describe_each_module() {
    let mut violations = Vec::new();
    for source in sources().iter().filter(|it| it.path.ends_with("mod.rs")) {
        for name in source.declared(&["mod "]) {
            if name != "tests" && !source.text.contains(&format!("`{name}`")) {
                violations.push(format!("{} omits `{name}`", source.path.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn only_zk_knows_the_zookeeper_client() {
    let knows = |source: &Source| source.text.contains("zookeeper_client");
    let outside: Vec<String> = sources()
        .iter()
        .filter(|source| source.layer != "zk" && knows(source))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none(&outside);
}

#[test]
fn every_thread_has_an_owner_and_every_wait_a_limit() {
    // Resolving a host name can be neither limited nor cancelled, so its thread may outlive its owner.
    // The `sleep` of the ZooKeeper supervisor is a timer, which ends with its task.
    let exceptions = [
        ("thread.rs", "spawn("),
        ("connect.rs", "spawn("),
        ("supervisor.rs", "sleep("),
    ];
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        if source.layer == "cli" || source.layer == "main" {
            continue;
        }
        for word in [
            "thread::spawn",
            "Builder::new().spawn(",
            "sleep(",
            "unbounded(",
        ] {
            let is_exception = exceptions
                .iter()
                .any(|(file, part)| source.path.ends_with(file) && word.contains(part));
            if source.code.contains(word) && !is_exception {
                violations.push(format!("{} has {word}", source.path.display()));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn mod_files_contain_no_code() {
    let mut violations = Vec::new();
    let allowed = [
        "//!",
        "mod ",
        "pub mod ",
        "pub(crate) mod ",
        "pub use ",
        "pub(crate) use ",
        "#[cfg(",
        // The rest of a long `use`.
        "    ",
        "};",
    ];
    for source in sources()
        .iter()
        .filter(|source| source.path.ends_with("mod.rs"))
    {
        for line in source.text.lines().filter(|line| !line.is_empty()) {
            if !allowed.iter().any(|start| line.starts_with(start)) {
                violations.push(format!("{}: {line}", source.path.display()));
            }
        }
        if !source.is_test() && !source.text.starts_with("//!") {
            violations.push(format!("{} opens without a page", source.path.display()));
        }
    }
    assert_none(&violations);
}

#[test]
fn sources_are_ascii_with_short_files_and_functions() {
    let mut violations = Vec::new();
    for source in sources() {
        let path = source.path.display();
        if let Some(line) = source.text.lines().position(|line| !line.is_ascii()) {
            violations.push(format!("{path}, line {}: not ASCII", line + 1));
        }
        let lines = length(source.code.lines());
        if !source.is_test() && lines > LONGEST_FILE {
            violations.push(format!("{path}: {lines} lines"));
        }
        if !source.is_test() {
            let long_functions = long_functions(&source.code);
            violations.extend(long_functions.map(|line| format!("{path}: `{line}` is too long")));
        }
        let name = source
            .path
            .file_stem()
            .unwrap()
            .to_string_lossy()
            .into_owned();
        if ["utils", "common", "helpers", "types"].contains(&name.as_str()) {
            violations.push(format!("{path}: name the file after its content"));
        }
    }
    assert_none(&violations);
}

#[test]
fn no_folder_has_too_many_files() {
    // A folder with more files has two purposes.
    let mut counts = BTreeMap::new();
    for file in [files("src", "rs"), files("tests", "rs")].concat() {
        let folder = file.parent().unwrap().display().to_string();
        *counts.entry(folder).or_insert(0) += 1;
    }
    let full = counts.into_iter().filter(|(_, count)| *count > MOST_FILES);
    let full: Vec<String> = full
        .map(|(folder, count)| format!("{folder} has {count} files"))
        .collect();
    assert_none(&full);
}

#[test]
fn markdown_has_one_sentence_per_line() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let allowed = [
        "Cargo.toml",
        "Cargo.lock",
        "README.md",
        "LICENSE-APACHE",
        "LICENSE-MIT",
        "src",
        "tests",
        "docs",
        "target",
    ];
    let mut violations = Vec::new();
    for entry in fs::read_dir(root).unwrap() {
        let name = entry.unwrap().file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && !allowed.contains(&name.as_str()) {
            violations.push(format!("{name} at the top level"));
        }
    }
    for file in markdown() {
        let text = fs::read_to_string(&file).unwrap();
        // A merge once removed the beginning of a page.
        if !text.starts_with("# ") || !text.ends_with('\n') {
            violations.push(format!(
                "{} must start with a heading and end with a newline",
                file.display()
            ));
        }
        let mut is_code = false;
        for (number, line) in text.lines().enumerate() {
            if line.starts_with("```") {
                is_code = !is_code;
            }
            let is_table = line.starts_with('|');
            if !is_code && !is_table && has_two_sentences(line) {
                violations.push(format!("{}, line {}: {line}", file.display(), number + 1));
            }
        }
    }
    assert_none(&violations);
}

#[test]
fn migration_page_lists_every_key_of_kafka() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let keys = fs::read_to_string(docs.join("configuration.md")).unwrap();
    let migration = fs::read_to_string(docs.join("migration.md")).unwrap();
    let (_, keys) = keys.split_once("\n## Kafka's keys\n").unwrap();
    let (keys, _) = keys.split_once("\n## ").unwrap();
    let keys = keys.lines().filter_map(|line| line.strip_prefix("| `"));
    let keys: Vec<&str> = keys.filter_map(|line| line.split('`').next()).collect();
    assert_eq!(keys.len(), 30);
    let is_named = |key: &str| {
        let named = |rest| migration.contains(&format!("`{key}{rest}"));
        named("`") || named("=")
    };
    let violations: Vec<String> = keys
        .into_iter()
        .filter(|key| !is_named(key))
        .map(str::to_owned)
        .collect();
    assert_none(&violations);
}

#[test]
fn every_scenario_is_on_a_list() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let lists = fs::read_to_string(folder.join("mod.rs")).unwrap();
    let mut violations = Vec::new();
    let mut count = 0;
    for entry in fs::read_dir(&folder).unwrap() {
        let path = entry.unwrap().path();
        let file = path.file_stem().unwrap().to_string_lossy().into_owned();
        let source = fs::read_to_string(&path).unwrap();
        for function in source.split("\npub(crate) fn ").skip(1) {
            let (name, rest) = function.split_once('(').unwrap();
            if !rest.trim_start().starts_with("version: impl Version,\n) {")
                && !rest.starts_with("version: impl Version) {")
            {
                continue;
            }
            count += 1;
            if !lists.contains(&format!("scenarios::{file}::{name},\n")) {
                violations.push(format!("{file}::{name} is in no list of scenarios/mod.rs"));
            }
        }
    }
    assert!(count > 30, "only {count} scenarios found");
    assert_none(&violations);
}

struct Source {
    /// Relative to `src`.
    path: PathBuf,
    /// First folder or file below `src`.
    layer: String,
    text: String,
    /// Text without the unit tests.
    code: String,
}

impl Source {
    fn is_test(&self) -> bool {
        let names = [
            "tests",
            "tests.rs",
            "fake_broker.rs",
            "test_zookeeper.rs",
            "znode_samples.rs",
        ];
        self.path
            .iter()
            .any(|part| names.iter().any(|name| part == *name))
    }

    /// Modules of the crate that the file uses.
    fn names(&self) -> impl Iterator<Item = &str> {
        names_after(&self.code, "crate::")
    }

    /// Names of the items that begin with one of the keywords.
    fn declared(&self, keywords: &[&str]) -> Vec<&str> {
        let lines = self.code.lines().map(without_visibility);
        let items = lines.filter_map(|line| keywords.iter().find_map(|it| line.strip_prefix(it)));
        items.map(first_name).filter(|it| !it.is_empty()).collect()
    }
}

fn names_after<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(prefix).skip(1).map(first_name)
}

/// The identifier at the start of `text`. Empty if there is none.
fn first_name(text: &str) -> &str {
    let mut names = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    names.next().unwrap()
}

fn without_visibility(line: &str) -> &str {
    let line = line.trim_start().trim_start_matches("pub ");
    let restricted = line.strip_prefix("pub(").and_then(|it| it.split_once(") "));
    restricted.map_or(line, |(_, rest)| rest)
}

fn without_tests(text: &str) -> String {
    let Some((before, tests)) = text.split_once("mod tests {\n") else {
        return text.to_owned();
    };
    let (_, after) = tests.split_once("\n}\n").unwrap();
    [before, after].concat()
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let sources = files("src", "rs").into_iter().map(|path| {
        let relative = path.strip_prefix(&root).unwrap();
        let first = relative.components().next().unwrap().as_os_str();
        let text = fs::read_to_string(&path).unwrap();
        Source {
            layer: first.to_string_lossy().trim_end_matches(".rs").to_owned(),
            path: relative.to_owned(),
            code: without_tests(&text),
            text,
        }
    });
    sources.collect()
}

/// Files below a folder of the project.
pub(crate) fn files(folder: &str, extension: &str) -> Vec<PathBuf> {
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|it| it == extension) {
                files.push(path);
            }
        }
    }
    assert!(!files.is_empty(), "no .{extension} files in {folder}");
    files
}

/// Fails with all violations at once.
#[track_caller]
pub(crate) fn assert_none(violations: &[String]) {
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

/// Counts lines, except for the rows of tables: documentation and `match` arms of one line.
fn length<'a>(lines: impl Iterator<Item = &'a str>) -> usize {
    let is_row =
        |line: &str| line.starts_with("///") || (line.contains(" => ") && line.ends_with(','));
    lines.filter(|line| !is_row(line.trim())).count()
}

/// First lines of functions that are too long. Finds the end by the indentation of the closing brace.
fn long_functions(text: &str) -> impl Iterator<Item = &str> {
    let lines: Vec<&str> = text.lines().collect();
    let first_lines = text.lines().enumerate().filter(|(_, line)| {
        let line = without_visibility(line);
        ["fn ", "const fn ", "async fn "]
            .iter()
            .any(|it| line.starts_with(it))
    });
    first_lines.filter_map(move |(number, line)| {
        let indent = &line[..line.len() - line.trim_start().len()];
        let end = format!("{indent}}}");
        let last = lines[number..].iter().position(|line| *line == end)?;
        let body = lines[number..number + last].iter().copied();
        (length(body) >= LONGEST_FUNCTION).then(|| line.trim())
    })
}

/// Finds a full stop followed by a space and a capital letter.
fn has_two_sentences(line: &str) -> bool {
    let bytes = line.as_bytes();
    bytes.windows(4).any(|window| {
        window[0].is_ascii_lowercase()
            && window[1] == b'.'
            && window[2] == b' '
            && window[3].is_ascii_uppercase()
    })
}

/// All pages of the project.
pub(crate) fn markdown() -> Vec<PathBuf> {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    [vec![readme], files("docs", "md"), files("tests", "md")].concat()
}
