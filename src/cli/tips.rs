//! Adds tips to the error for an unknown option, which often comes from a script for another tool, or for a conflict.

use std::ffi::OsString;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory};
use kafka_zk_consumer::for_kzc::shell_option;

use crate::cli::arguments::Arguments;
use crate::cli::options::time_parsers::duration_ago;

/// The options of kcat, and their replacements.
const KCAT_OPTIONS: [(&str, &str); 16] = [
    ("-C", "kzc consume"),
    ("-P", "kzc produce"),
    ("-L", "kzc topics"),
    ("-b", "--bootstrap-server"),
    ("-t", "--topic"),
    ("-p", "--partition"),
    ("-o", "--offset, --from-beginning or --from-time"),
    ("-e", "--exit-at-end"),
    ("-c", "--max-messages"),
    ("-f", "--print"),
    ("-F", "--config"),
    ("-G", "--group"),
    ("-J", "--json"),
    ("-K", "--key-separator, or --print key,value"),
    ("-X", "--property"),
    (
        "-Z",
        r#"--json with "value":null to send a tombstone; kzc consume prints it as null"#,
    ),
];

const TIME_OPTIONS: [&str; 3] = ["--from-time", "--until-time", "--by-duration"];

const OFFSET_SHELL_TIP: &str =
    "for GetOffsetShell's --time, use --json, and read `latest` for -1 or `earliest` for -2";

const GROUP_START_TIP: &str = "to start a group at a time or an offset, stop it, and run kzc groups reset-offsets \
    once, with --execute, and either --topic TOPIC --to-datetime TIME or --topic TOPIC:PARTITION --to-offset N; \
    then run kzc consume --group without a start";

/// Replaces the tips of clap if we know what the rejected option in `words` means.
pub(crate) fn with_tips(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let Some(rejected) = error.get(ContextKind::InvalidArg).map(ToString::to_string) else {
        return error;
    };
    let words = Vec::from_iter(words.iter().filter_map(|it| it.to_str()));
    let tips = if is_start_of_group(&error, &words) {
        vec![GROUP_START_TIP.into()]
    } else if error.kind() != ErrorKind::UnknownArgument {
        Vec::new()
    } else if let Some(tip) = kafka_tip(&rejected, &words) {
        // An option with a similar spelling has another meaning.
        error.remove(ContextKind::SuggestedArg);
        vec![tip]
    } else if let Some(tip) = time_tip(&words) {
        vec![tip]
    } else {
        kcat_tips(&rejected, &words)
    };
    if !tips.is_empty() {
        let tips = tips.into_iter().map(StyledStr::from).collect();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

/// Returns whether `kzc consume` has refused `--group`, and its `words` have a start time or an offset.
///
/// The error names only the conflicts of one option, so it can name `--partition` and omit `--offset`.
fn is_start_of_group(error: &clap::Error, words: &[&str]) -> bool {
    let has_group = |side| {
        error
            .get(side)
            .is_some_and(|it| it.to_string().contains("--group <"))
    };
    // A repeated `--group` is on both sides of its conflict.
    let is_group_refused = has_group(ContextKind::InvalidArg) != has_group(ContextKind::PriorArg);
    let mut options = words.iter().filter_map(|it| it.split('=').next());
    error.kind() == ErrorKind::ArgumentConflict
        && is_group_refused
        && options.any(|it| ["--from-time", "--offset"].contains(&it))
}

/// Returns a tip for an option of Kafka's tools, which also accept a long option with one dash.
fn kafka_tip(rejected: &str, words: &[&str]) -> Option<String> {
    // Clap reads `-topic` as five short options, and rejects only `-t`.
    let is_short = !rejected.starts_with("--");
    let mut options = words.iter().filter_map(|it| it.split('=').next());
    let option = options.find(|it| *it == rejected || (is_short && it.starts_with(rejected)))?;
    let name = option.strip_prefix('-')?.trim_start_matches('-');

    let kzc = Arguments::command();
    let mut command = &kzc;
    for word in words {
        command = command.find_subcommand(word).unwrap_or(command);
    }
    if name == "zkconnect" {
        return Some(format!("for {option}, use --zookeeper"));
    }
    if name == "security-protocol" && has_long_option(command, "property") {
        return Some(format!(
            "for {option}, use --property security.protocol=VALUE"
        ));
    }
    if name == "consumer-timeout-ms" && has_long_option(command, "timeout-ms") {
        return Some(format!("for {option}, use --timeout-ms"));
    }
    if name == "time" && command.get_name() == "topics" {
        return Some(OFFSET_SHELL_TIP.into());
    }
    (is_short && has_long_option(command, name))
        .then(|| format!("a long option has two dashes; write --{name}"))
}

fn has_long_option(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|option| {
        let aliases = option.get_all_aliases().unwrap_or_default();
        option.get_long() == Some(name) || aliases.contains(&name)
    })
}

/// Returns a tip for a negative duration, which looks like an option.
fn time_tip(words: &[&str]) -> Option<String> {
    let mut pairs = words.iter().zip(words.iter().skip(1));
    pairs.find_map(|(option, value)| {
        let option = TIME_OPTIONS.iter().find(|it| option == *it)?;
        let duration = value.strip_prefix('-')?;
        duration_ago(duration).ok()?;
        let option = shell_option(option, duration);
        Some(format!("a time ago has no sign; write {option}"))
    })
}

/// If the `rejected` option is one of kcat, returns a tip for each such option in `words`.
fn kcat_tips(rejected: &str, words: &[&str]) -> Vec<String> {
    if KCAT_OPTIONS.iter().all(|(option, _)| *option != rejected) {
        return Vec::new();
    }
    KCAT_OPTIONS
        .iter()
        .filter(|(option, _)| *option == rejected || words.contains(option))
        .map(|(option, own)| format!("for kcat's {option}, use {own}"))
        .collect()
}
