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

/// Options without effect here, with whether each takes a value.
const IGNORED: [(&str, bool); 3] = [
    ("--new-consumer", false),
    ("--offsets", false),
    ("--timeout", true),
];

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
    let is_verbose = |word: &OsString| ["-v", "-vv", "--verbose"].contains(&name_of(word));
    let mut commands = (1..).zip(&words).skip(1).filter(|(_, it)| !is_verbose(it));
    let start = match (commands.next(), commands.next()) {
        (Some((end, command)), Some((_, next)))
            if command == "groups" && name_of(next).starts_with("--") =>
        {
            end
        }
        _ => return Ok(words),
    };
    let options = words.split_off(start);
    let has = |option: &str| options.iter().any(|it| name_of(it) == option);
    let fail = |text: String| Err(Error::raw(ErrorKind::InvalidValue, text + "\n"));
    if let Some((option, replacement)) = UNSUPPORTED.iter().find(|(it, _)| has(it)) {
        return fail(format!("{option} is not supported; {replacement}"));
    }
    let mut actions = ACTIONS.iter().filter(|(it, _)| has(it));
    let (action, subcommand) = match (actions.next(), actions.next()) {
        (None, _) => return Ok([words, options].concat()),
        (Some((one, _)), Some((other, _))) => {
            return fail(format!("{one} cannot be used with {other}"));
        }
        (Some(action), None) => *action,
    };
    words.extend(subcommand.iter().map(OsString::from));
    if action.starts_with("--delete") {
        // Kafka's tool deletes at once, but neither the group of a property file nor more than the named topic.
        if !has("--group") && !has("--all-groups") {
            return fail(format!("{action} requires --group"));
        }
        if action == "--delete-offsets" && !has("--topic") {
            return fail(format!("{action} requires --topic"));
        }
        words.extend((!has("--execute")).then(|| "--execute".into()));
    }
    let mut options = options.into_iter();
    while let Some(word) = options.next() {
        match IGNORED.iter().find(|(it, _)| *it == name_of(&word)) {
            Some((option, true)) if word == *option => drop(options.next()),
            None if word != action => words.push(word),
            _ => {}
        }
    }
    Ok(words)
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
            ("--zookeeper z --list", "list --names --zookeeper z"),
            (
                "--timeout 5 --describe --offsets --group g",
                "describe --group g",
            ),
            (
                "--group=g --timeout=5 --delete",
                "delete --execute --group=g",
            ),
            ("delete g --delete", "delete g --delete"),
            ("--help", "--help"),
        ] {
            let converted = convert(&format!("kzc -v groups {line}"));
            assert_eq!(converted, Ok(format!("kzc -v groups {expected}")));
        }
    }

    #[test]
    fn rejects_incomplete_and_unsupported_actions() {
        for (line, part) in [
            ("--delete --command-config f", "requires --group"),
            ("--delete-offsets --group g", "requires --topic"),
            ("--list --delete", "cannot be used with"),
            ("--describe --group g --state", "`kzc groups list`"),
        ] {
            let error = convert(&format!("kzc groups {line}")).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
