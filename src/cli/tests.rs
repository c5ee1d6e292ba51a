//! Compares the command line and the exit statuses with those of the releases.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory};

use crate::cli::arguments::Arguments;
use crate::cli::exit_error::ExitError;

mod dead_threads;
#[path = "../../tests/released/listing.rs"]
mod listing;

#[test]
fn released_flags_and_exit_statuses_remain() {
    let mut command = Arguments::command();
    command.build();
    let mut lines = BTreeSet::from_iter(exit_statuses(&command));
    add_command(&command, "kzc", &mut lines);
    listing::assert_nothing_removed("kzc.txt", &lines);
}

fn add_command(command: &Command, path: &str, lines: &mut BTreeSet<String>) {
    // A new required argument would break existing command lines, so one line has all of them.
    let required = command.get_arguments().filter(|it| it.is_required_set());
    let required = BTreeSet::from_iter(required.flat_map(|it| names(it).into_iter().next()));
    lines.insert(format!(
        "{path}: requires [{}]",
        Vec::from_iter(required).join(", ")
    ));
    for argument in command.get_arguments() {
        for name in names(argument) {
            let facts = facts(argument).into_iter();
            lines.extend(facts.map(|fact| format!("{path} {name}: {fact}")));
        }
    }
    for command in command
        .get_subcommands()
        .filter(|it| it.get_name() != "help")
    {
        for name in command.get_all_aliases().chain([command.get_name()]) {
            add_command(command, &format!("{path} {name}"), lines);
        }
    }
}

/// Returns each way to write an argument, hidden aliases included.
fn names(argument: &Arg) -> Vec<String> {
    let long = argument.get_long().into_iter();
    let long = long.chain(argument.get_all_aliases().unwrap_or_default());
    let short = argument.get_short().into_iter();
    let short = short.chain(argument.get_all_short_aliases().unwrap_or_default());
    long.map(|name| format!("--{name}"))
        .chain(short.map(|letter| format!("-{letter}")))
        .chain(argument.get_index().map(|index| format!("<{index}>")))
        .collect()
}

fn facts(argument: &Arg) -> Vec<String> {
    let action = argument.get_action();
    if !action.takes_values() {
        return vec![String::from("flag")];
    }
    let mut facts = vec![String::from("takes a value")];
    if matches!(action, clap::ArgAction::Append) {
        facts.push(String::from("can be repeated"));
    }
    for value in argument.get_possible_values() {
        facts.extend(
            value
                .get_name_and_aliases()
                .map(|it| format!("accepts {it}")),
        );
    }
    let defaults = argument.get_default_values().iter();
    facts.extend(defaults.map(|it| format!("default {}", it.display())));
    facts
}

/// Returns the statuses that the help lists, and the status of each kind of failure.
fn exit_statuses(command: &Command) -> Vec<String> {
    let help = command.get_after_long_help().unwrap().to_string();
    let first_words = help
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    let listed = first_words.filter_map(|word| word.parse::<u8>().ok());
    let failures = [
        ("runtime", ExitError::Runtime(String::new())),
        ("unhealthy", ExitError::Unhealthy(String::new())),
        ("usage", ExitError::Usage(String::new())),
    ];
    let failures = failures
        .map(|(name, failure)| format!("exit status of the failure {name}: {}", failure.status()));
    let listed = listed.map(|status| format!("exit status {status}: listed in the help"));
    listed.chain(failures).collect()
}
