//! Converts the command lines of `kafka-consumer-groups`, whose actions are flags.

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

/// Options without effect here, with whether each takes a value.
const IGNORED: [(&str, bool); 3] = [
    ("--new-consumer", false),
    ("--offsets", false),
    ("--timeout", true),
];

/// Options that decide whether an action writes, and to which offsets.
const WRITE_SCOPE: [&str; 3] = ["--topic", "--all-groups", "--execute"];

/// Options that cannot work here, with their replacements.
const UNSUPPORTED: [(&str, &str); 3] = [
    ("--state", "`kzc groups list` shows the number of members"),
    ("--type", "`kzc groups list` shows the type of each group"),
    (
        "--validate-regex",
        "`kzc consume --whitelist` checks its filter",
    ),
];

/// Converts `kzc groups --describe` and the like into a subcommand. Returns other command lines unchanged.
pub(crate) fn with_subcommand(mut words: Vec<OsString>) -> Result<Vec<OsString>, Error> {
    let is_verbose = |word: &OsString| ["-v", "-vv", "-vvv", "--verbose"].contains(&name_of(word));
    let mut commands = (1..).zip(&words).skip(1).filter(|(_, it)| !is_verbose(it));
    let fail = |text: String| Err(invalid(text));
    let start = match (commands.next(), commands.next()) {
        (Some((_, command)), _) if command == "topics" => {
            let mut options = words.iter().map(name_of).take_while(|it| *it != "--");
            return match options.find(|it| ["--create", "--alter", "--delete"].contains(it)) {
                Some(action) => fail(format!(
                    "{action} is not supported, because `kzc topics` only reads; use kafka-topics"
                )),
                None => Ok(words),
            };
        }
        (Some((end, command)), Some((_, next)))
            if command == "groups" && name_of(next).starts_with("--") =>
        {
            end
        }
        _ => return Ok(words),
    };
    let options = words.split_off(start);
    let has = |option: &str| has_option(&options, option);
    if let Some((option, replacement)) = UNSUPPORTED.iter().find(|(it, _)| has(it)) {
        return fail(format!("{option} is not supported; {replacement}"));
    }
    let mut actions = ACTIONS.iter().filter(|(it, _)| has(it));
    let (action, subcommand) = match (actions.next(), actions.next()) {
        (None, _) if has("--help") || has("-h") => {
            return Ok([words, vec!["--help".into()]].concat());
        }
        (None, _) => return fail(NO_ACTION.into()),
        (Some((one, _)), Some((other, _))) => {
            return fail(format!("{one} cannot be used with {other}"));
        }
        (Some(action), None) => *action,
    };
    words.extend(subcommand.iter().map(OsString::from));
    words.extend(
        implied_option(action, &options)
            .map_err(invalid)?
            .map(OsString::from),
    );
    words.extend(remaining_options(action, options).map_err(invalid)?);
    Ok(words)
}

/// Removes the action, and the ignored options with their values.
fn remaining_options(action: &str, options: Vec<OsString>) -> Result<Vec<OsString>, String> {
    let only_reads = matches!(action, "--list" | "--describe");
    let mut remaining = Vec::new();
    let mut options = options.into_iter().peekable();
    while let Some(word) = options.next() {
        match IGNORED.iter().find(|(it, _)| *it == name_of(&word)) {
            Some((option, true)) if word == *option => {
                // An empty shell variable leaves the next option in place of the value, so we keep that option. But we
                // do not guess the scope of a write from such a line, because a deletion cannot be undone.
                let Some(next) = options.peek() else { break };
                if !next.as_encoded_bytes().starts_with(b"--") {
                    options.next();
                } else if !only_reads && WRITE_SCOPE.contains(&name_of(next)) {
                    return Err(format!("{option} requires a value"));
                }
            }
            None if word != action => remaining.push(word),
            _ => {}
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
    match action {
        "--list" if !has_groups => Ok(Some("--all-groups")),
        "--delete-offsets" if has("--all-groups") => Err(format!(
            "{action} cannot be used with --all-groups; name each group with --group"
        )),
        "--delete" | "--delete-offsets" if !has_groups => Err(format!("{action} requires --group")),
        "--delete-offsets" if !has_topic => Err(format!("{action} requires --topic")),
        "--delete" | "--delete-offsets" if !has("--execute") && !has("--dry-run") => {
            Ok(Some("--execute"))
        }
        _ => Ok(None),
    }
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
        let words = with_subcommand(line.split(' ').map(OsString::from).collect());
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
