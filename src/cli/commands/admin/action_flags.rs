//! Converts the command lines of `kafka-consumer-groups`, whose actions are flags.
//!
//! This runs before clap, so that scripts for Kafka's tool keep their options:
//!
//! ```text
//! kzc groups --group g --timeout 5000 --delete   ->   kzc groups delete --execute --group g
//! ```

use std::ffi::OsString;

use clap::Error;
use clap::error::ErrorKind;

/// Each action of Kafka's tool, with the words that replace it.
const ACTIONS: [(&str, &[&str]); 5] = [
    ("--list", &["list", "--names"]),
    ("--describe", &["describe"]),
    ("--reset-offsets", &["reset-offsets"]),
    ("--delete", &["delete"]),
    ("--delete-offsets", &["delete"]),
];

const NO_ACTION: &str = "no action: pass a command such as `describe` directly after `groups`, \
                         or one of --list, --describe, --reset-offsets, --delete and --delete-offsets";

/// Flags without effect here.
const IGNORED_FLAGS: [&str; 2] = ["--new-consumer", "--offsets"];

/// The only option without effect that takes a value.
const TIMEOUT: &str = "--timeout";

/// Options that decide whether an action writes, and to which offsets.
const WRITE_SCOPE: [&str; 3] = ["--topic", "--all-groups", "--execute"];

/// Options that cannot work here, with their replacements.
const UNSUPPORTED: [(&str, &str); 3] = [
    (
        "--state",
        "to wait until each partition has an owner, run `kzc groups check --wait 60 GROUP`; `kzc groups list` shows the number of members",
    ),
    ("--type", "`kzc groups list` shows the type of each group"),
    (
        "--validate-regex",
        "`kzc consume --whitelist` checks its filter",
    ),
];

/// Converts `kzc groups --describe` and the like into a subcommand. Returns other command lines unchanged.
///
/// Also rejects the actions of `kafka-topics` that `kzc topics` lacks.
pub(crate) fn translate_kafka_flags(mut words: Vec<OsString>) -> Result<Vec<OsString>, Error> {
    let is_verbose = |word: &OsString| ["-v", "-vv", "-vvv", "--verbose"].contains(&name_of(word));
    // The first word is the program, and `-v` can come before or after the command.
    let arguments = words.iter().enumerate().skip(1);
    let mut arguments = arguments.filter(|(_, word)| !is_verbose(word));
    let Some((command_index, command)) = arguments.next() else {
        return Ok(words);
    };
    let next_word = arguments.next().map(|(_, word)| name_of(word));
    if command == "topics" {
        reject_topic_changes(&words).map_err(invalid)?;
    } else if command == "groups" && next_word.is_some_and(|it| it.starts_with("--")) {
        let options = words.split_off(command_index + 1);
        words.extend(convert_options(options).map_err(invalid)?);
    }
    Ok(words)
}

fn reject_topic_changes(words: &[OsString]) -> Result<(), String> {
    let mut options = words.iter().map(name_of).take_while(|it| *it != "--");
    match options.find(|it| ["--create", "--alter", "--delete"].contains(it)) {
        Some(action) => Err(format!(
            "{action} is not supported, because `kzc topics` only reads; use kafka-topics"
        )),
        None => Ok(()),
    }
}

/// Converts the words after `groups` into a subcommand and its options.
fn convert_options(options: Vec<OsString>) -> Result<Vec<OsString>, String> {
    let has = |option: &str| has_option(&options, option);
    if let Some((option, replacement)) = UNSUPPORTED.iter().find(|(it, _)| has(it)) {
        return Err(format!("{option} is not supported; {replacement}"));
    }
    let mut actions = ACTIONS.iter().filter(|(it, _)| has(it));
    let Some((action, subcommand)) = actions.next() else {
        if has("--help") || has("-h") {
            return Ok(vec!["--help".into()]);
        }
        return Err(NO_ACTION.into());
    };
    if let Some((other, _)) = actions.next() {
        return Err(format!("{action} cannot be used with {other}"));
    }
    let mut converted = Vec::from_iter(subcommand.iter().map(OsString::from));
    converted.extend(implied_option(action, &options)?.map(OsString::from));
    converted.extend(remaining_options(action, options)?);
    Ok(converted)
}

/// Removes the action, and the ignored options with their values.
fn remaining_options(action: &str, options: Vec<OsString>) -> Result<Vec<OsString>, String> {
    let only_reads = matches!(action, "--list" | "--describe");
    let mut remaining = Vec::new();
    let mut options = options.into_iter().peekable();
    while let Some(word) = options.next() {
        if word == TIMEOUT
            && let Some(next) = options.peek()
        {
            // An empty shell variable leaves the next option in place of the value, so we keep that option. But we do
            // not guess the scope of a write from such a line, because a deletion cannot be undone.
            if !is_option(next) {
                options.next();
            } else if !only_reads && WRITE_SCOPE.contains(&name_of(next)) {
                return Err(format!("{TIMEOUT} requires a value"));
            }
        }
        let is_ignored = name_of(&word) == TIMEOUT || IGNORED_FLAGS.contains(&name_of(&word));
        if !is_ignored && word != action {
            remaining.push(word);
        }
    }
    Ok(remaining)
}

/// Returns the option with which a subcommand acts like Kafka's tool. Fails where that tool does.
fn implied_option(action: &str, options: &[OsString]) -> Result<Option<&'static str>, String> {
    let has = |option: &str| has_option(options, option);
    // After `--`, clap takes `--topic=a` for the name of a group, so that word would not limit a deletion.
    let has_topic = has_option(options.iter().take_while(|it| *it != "--"), "--topic");
    // Kafka's tool never uses the group of a property file.
    let has_groups = has("--group") || has("--all-groups");
    if action == "--list" && !has_groups {
        return Ok(Some("--all-groups"));
    }
    if !matches!(action, "--delete" | "--delete-offsets") {
        return Ok(None);
    }
    if action == "--delete-offsets" && has("--all-groups") {
        return Err(format!(
            "{action} cannot be used with --all-groups; name each group with --group"
        ));
    }
    if !has_groups {
        return Err(format!("{action} requires --group"));
    }
    if action == "--delete-offsets" && !has_topic {
        return Err(format!("{action} requires --topic"));
    }
    // Kafka's tool deletes at once, whereas our subcommand is a dry run by default.
    let has_mode = has("--execute") || has("--dry-run");
    Ok(if has_mode { None } else { Some("--execute") })
}

/// A negative number, such as `-1`, is a value.
fn is_option(word: &OsString) -> bool {
    matches!(word.as_encoded_bytes(), [b'-', second, ..] if !second.is_ascii_digit())
}

fn has_option<'a>(words: impl IntoIterator<Item = &'a OsString>, option: &str) -> bool {
    words.into_iter().any(|it| name_of(it) == option)
}

fn invalid(text: String) -> Error {
    Error::raw(ErrorKind::InvalidValue, text + "\n")
}

/// Returns the text before `=`.
fn name_of(word: &OsString) -> &str {
    let mut parts = word.to_str().unwrap_or_default().split('=');
    parts.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(line: &str) -> Result<String, String> {
        let words = translate_kafka_flags(line.split(' ').map(OsString::from).collect());
        let words = words.map_err(|error| error.to_string())?;
        Ok(words.join(&OsString::from(" ")).into_string().unwrap())
    }

    #[test]
    fn actions_become_subcommands() {
        for (line, expected) in [
            (
                "--zookeeper z --list",
                "list --names --all-groups --zookeeper z",
            ),
            ("--delete --group g --dry-run", "delete --group g --dry-run"),
            (
                "--timeout 5 --describe --offsets --group g",
                "describe --group g",
            ),
            (
                "--group=g --timeout=5 --delete",
                "delete --execute --group=g",
            ),
            ("--describe --timeout -1 --group g", "describe --group g"),
            ("--describe --group g --timeout", "describe --group g"),
            ("delete g --delete", "delete g --delete"),
            ("--help", "--help"),
        ] {
            let converted = convert(&format!("kzc -v groups {line}"));
            assert_eq!(converted, Ok(format!("kzc -v groups {expected}")));
        }
        assert_eq!(convert("kzc -v").unwrap(), "kzc -v");
    }

    #[test]
    fn a_timeout_without_a_value_keeps_the_next_option() {
        for line in [
            "--timeout --list",
            "--list --timeout --all-groups",
            "--timeout --describe --group g",
            "--describe --timeout --offsets --group g",
            "--describe --timeout --group g",
            "--describe --group g --timeout --topic=a",
            "--timeout --delete --group g",
            "--delete --group g --timeout --dry-run",
            "--delete --group g --timeout -h",
            "--delete-offsets --timeout --group g --topic a",
            "--reset-offsets --group g --all-topics --to-latest --timeout --verbose",
        ] {
            let line = format!("kzc groups {line}");
            let expected = convert(&line.replace(" --timeout", "")).unwrap();
            assert_eq!(convert(&line), Ok(expected), "{line}");
        }
    }

    #[test]
    fn rejects_incomplete_and_unsupported_actions() {
        for (line, part) in [
            ("--delete --command-config f", "requires --group"),
            ("--delete-offsets --group g", "requires --topic"),
            (
                "--delete-offsets --all-groups --topic t",
                "with --all-groups",
            ),
            ("--bootstrap-server b --group g", "no action"),
            ("--delete-offsets --group g --timeout --topic=a", "a value"),
            ("--delete --timeout --all-groups", "a value"),
            ("--reset-offsets --group g --timeout --execute", "a value"),
            ("--list --delete", "cannot be used with"),
            ("--describe --group g --state", "`kzc groups list`"),
        ] {
            let error = convert(&format!("kzc groups {line}")).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn rejects_changes_of_topics() {
        for action in ["--create", "--alter", "--delete"] {
            let error = convert(&format!("kzc topics --partitions 3 {action}")).unwrap_err();
            assert!(error.contains("only reads"), "{error}");
        }
    }
}
