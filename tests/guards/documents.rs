//! Rules for the pages of the documentation.

use std::collections::BTreeSet;
use std::fs;

use crate::source_tree::{Source, files, root, sources, without_visibility};
use crate::violations::assert_none;

/// With this call, a blocking program waits for its last commit, even after an error.
const SIGNALS_CALL: &str = ".shutdown_on_signals()?";

const FIRST_PROGRAM: &str = "a first program sets a logger, and shuts down at a signal";

#[test]
fn readme_program_handles_signals_and_lists_its_crates() {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let block = |kind| {
        readme
            .split("```")
            .find_map(|it| it.strip_prefix(kind))
            .unwrap()
    };
    let program = block("rust,no_run");
    assert_logs_and_handles_signals(program);
    // The doc test cannot find a missing crate, because it has all development dependencies.
    let words = program.split(|it: char| !it.is_alphanumeric() && !"_:".contains(it));
    let mut used = BTreeSet::from_iter(words.filter_map(|it| Some(it.split_once("::")?.0)));
    used.retain(|it| it.starts_with(char::is_lowercase) && *it != "std");
    let manifest = block("toml").replace('-', "_");
    let listed = manifest
        .lines()
        .filter_map(|it| Some(it.split_once(" = ")?.0));
    assert_eq!(
        used,
        listed.collect(),
        "the README must list the crates of its program"
    );
    assert!(
        !manifest.contains("default_features"),
        "the README's program needs the default feature `signals`"
    );
}

#[test]
fn smaller_build_handles_signals() {
    let page = fs::read_to_string(root().join("docs/reference/compatibility.md")).unwrap();
    let (_, section) = page.split_once("For a smaller build").unwrap();
    let manifest = section.split("```").nth(1).unwrap();
    assert!(
        manifest.contains("\"signals\""),
        "add the feature `signals` to {manifest}"
    );
}

#[test]
fn first_page_of_the_api_has_a_logger_and_a_shutdown() {
    let page = fs::read_to_string(root().join("src/lib.rs")).unwrap();
    let program = page.split("```").nth(1).unwrap();
    assert_logs_and_handles_signals(program);
}

#[test]
fn tour_and_design_name_only_what_exists() {
    let sources = sources();
    let mut violations = Vec::new();
    for page in ["docs/tour.md", "docs/design.md", "src/sync.rs"] {
        let text = fs::read_to_string(root().join(page)).unwrap();
        let prose = text.split("```").step_by(2).flat_map(str::lines);
        let missing = prose.flat_map(|line| missing_names(line, &sources));
        violations.extend(missing.map(|name| format!("{page}: {name} does not exist")));
    }
    assert_none(&violations, "correct the name on that page");
    assert_none(
        &refinements_on_the_path(&sources),
        "move the function above that heading, or correct the tour",
    );
}

#[test]
fn experiments_of_the_labs_name_only_what_exists() {
    let sources = sources();
    let page = fs::read_to_string(root().join("docs/labs.md")).unwrap();
    // The exercises name the parts of the reader's own program.
    let (_, experiments) = page.split_once("\n## Experiments\n").unwrap();
    let prose = experiments.split("```").step_by(2).flat_map(str::lines);
    let missing = Vec::from_iter(prose.flat_map(|line| missing_names(line, &sources)));
    assert_eq!(missing, [""; 0], "correct these names in docs/labs.md");
}

#[test]
fn production_page_names_only_existing_metrics() {
    let stored = fs::read_to_string(root().join("tests/stored_formats/metrics.txt")).unwrap();
    let names = stored.lines().filter_map(|it| it.split_once(':'));
    let metrics = BTreeSet::from_iter(names.map(|it| it.0.trim_start_matches("kzc_")));
    let page = fs::read_to_string(root().join("docs/production.md")).unwrap();
    let (_, section) = page.split_once("\n## Metrics\n").unwrap();
    let rows = section.lines().filter(|it| it.starts_with('|'));
    let named = BTreeSet::from_iter(rows.flat_map(|it| it.split('`').skip(1).step_by(2)));
    assert!(!named.is_empty(), "docs/production.md names no metrics");
    let unknown = Vec::from_iter(named.difference(&metrics).copied());
    assert_eq!(
        unknown, [""; 0],
        "correct these names in docs/production.md"
    );
}

#[test]
fn rustdoc_gets_each_page_picture_and_example() {
    let manual = fs::read_to_string(root().join("src/manual.rs")).unwrap();
    let mut violations = Vec::new();
    for file in ["md", "py", "rs", "sh", "yml"]
        .iter()
        .flat_map(|it| files("docs", it))
    {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let entry = if file.extension().unwrap() == "md" {
            let text = fs::read_to_string(&file).unwrap();
            let page = file.strip_prefix(root().join("docs")).unwrap();
            let pictures = text.split(['(', ')']).filter(|it| it.ends_with(".svg"));
            let mut paths = vec![page.display().to_string()];
            paths.extend(pictures.map(|it| page.with_file_name(it).display().to_string()));
            format!("{name}, \"{}\"", paths.join("\", \""))
        } else {
            format!("example!({name}")
        };
        let is_listed = |end| manual.contains(&format!("{entry}{end}"));
        let is_exempt = matches!(name, "CHANGELOG" | "CONTRIBUTING");
        if !is_exempt && !is_listed(')') && !is_listed(',') {
            violations.push(format!("src/manual.rs lacks {entry}"));
        }
    }
    assert_none(&violations, "add the entry to src/manual.rs");
}

#[test]
fn finds_missing_files_functions_and_keys() {
    let sources = sources();
    for (line, missing) in [
        ("`Delivery::start` in `src/group/delivery.rs`", None),
        ("`Job`, `group.id`, `Consumer.create`, `kzc demo`", None),
        ("`src/group/absent.rs`", Some("src/group/absent.rs")),
        ("`absent.rs`", Some("absent.rs")),
        ("[a page](absent.md#top)", Some("absent.md")),
        ("`Delivery::absent`", Some("Delivery::absent")),
        ("`Delivery::start` in `src/lib.rs`", Some("Delivery::start")),
        ("`AbsentType`", Some("AbsentType")),
        ("`absent.key.ms`", Some("absent.key.ms")),
    ] {
        let missing = Vec::from_iter(missing);
        assert_eq!(missing_names(line, &sources), missing, "{line}");
    }
}

/// Both must be set up before the join, which can take long.
#[track_caller]
fn assert_logs_and_handles_signals(program: &str) {
    for call in ["env_logger::init", SIGNALS_CALL] {
        assert!(
            before_join(program).contains(call),
            "{program}\n{FIRST_PROGRAM}"
        );
    }
}

#[track_caller]
fn before_join(program: &str) -> &str {
    let (set_up, _) = program.split_once("create_message_stream").expect(program);
    set_up
}

/// Returns the link targets and the names in backticks that the project lacks. The line is from a page in `docs`.
fn missing_names<'a>(line: &'a str, sources: &[Source]) -> Vec<&'a str> {
    let links = line.split("](").skip(1);
    let mut missing: Vec<&str> = links
        .filter_map(|link| link.split(['#', ')']).next())
        .filter(|file| !file.contains("://") && !root().join("docs").join(file).exists())
        .collect();
    let parts: Vec<&str> = line.split('`').collect();
    for (at, name) in parts.iter().enumerate().skip(1).step_by(2) {
        let file = match parts[at..] {
            [_, " in ", file, ..] => file.strip_prefix("src/"),
            [_, after, ..] => linked_source(after),
            _ => None,
        };
        let is_candidate = |it: &&Source| file.is_none_or(|file| it.path.starts_with(file));
        let candidates = sources.iter().filter(|it| !it.is_test());
        if !exists(name, candidates.filter(is_candidate)) {
            missing.push(name);
        }
    }
    missing
}

/// Returns the file in `src` to which a name links. `after` is the text after its closing backtick.
fn linked_source(after: &str) -> Option<&str> {
    after.strip_prefix("](../src/")?.split(')').next()
}

/// Returns the functions in the tour's lists of calls that are not declared above the refinements of their files.
fn refinements_on_the_path(sources: &[Source]) -> Vec<String> {
    const HEADING: &str = "// Refinements and helpers.";
    let tour = fs::read_to_string(root().join("docs/tour.md")).unwrap();
    let (_, rest) = tour.split_once("\n## From the socket to `next`\n").unwrap();
    let calls = rest
        .lines()
        .filter(|it| it.trim_start().starts_with("- [`"));
    let links = Vec::from_iter(calls.flat_map(|it| it.split("[`").skip(1)));
    assert!(!links.is_empty(), "the tour lists no calls");
    let mut violations = Vec::new();
    for link in links {
        let (name, after) = link.split_once('`').unwrap();
        let file = linked_source(after).expect(link);
        let source = sources.iter().find(|it| it.path == *file).expect(file);
        // A file without refinements needs no heading.
        let classic = source.code.split(HEADING).next().unwrap();
        let classic = Source::new(&source.path, classic.to_owned());
        let function = name.rsplit("::").next().unwrap();
        if !classic.declared(&["fn "]).contains(&function) {
            violations.push(format!("src/{file} lacks {name} above `{HEADING}`"));
        }
    }
    violations
}

/// Checks a path, `Type::member`, an identifier or a key. Accepts other text, such as commands and Java's names.
fn exists<'a>(name: &str, mut sources: impl Iterator<Item = &'a Source>) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let folder = name.split_once('/').map(|(folder, _)| folder);
    if matches!(folder, Some("src" | "tests" | "docs")) {
        root().join(name).exists()
    } else if name.ends_with(".rs") {
        sources.any(|it| it.path.ends_with(name))
    } else if let Some((owner, member)) = name.split_once("::") {
        sources.any(|it| it.code.contains(owner) && has_member(it, owner, member))
    } else if name.starts_with(char::is_alphabetic) && name.chars().all(is_word) {
        let has_name = |line: &str| line.split(|c| !is_word(c)).any(|word| word == name);
        let uses = |it: &Source| it.code.contains(name) && it.statements().any(has_name);
        sources.any(|it| it.layer == name || uses(it))
    } else if name.chars().all(|c| c.is_lowercase() || c == '.') {
        sources.any(|it| it.code.contains(&format!("\"{name}\"")))
    } else {
        true
    }
}

/// Whether the file declares or implements the type `owner`, and has a function or field `member`.
fn has_member(source: &Source, owner: &str, member: &str) -> bool {
    let types = source.declared(&["struct ", "enum ", "trait ", "impl "]);
    let is_field = |line| without_visibility(line).starts_with(&format!("{member}: "));
    types.contains(&owner)
        && (source.declared(&["fn "]).contains(&member) || source.statements().any(is_field))
}
