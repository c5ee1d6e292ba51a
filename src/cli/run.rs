//! Runs a command line and returns its exit status.

use std::error::Error;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, Parser};
use clap_complete::Shell;
use kafka_zk_consumer::quoting::shell_option;

use crate::cli::arguments::{Arguments, Command};
use crate::cli::commands::admin::{groups, top, topics, translate_kafka_flags};
use crate::cli::commands::archive::archive;
use crate::cli::commands::consume::consume;
#[cfg(feature = "embedded")]
use crate::cli::commands::demo::demo;
#[cfg(feature = "embedded")]
use crate::cli::commands::dev_cluster::dev_cluster;
#[cfg(feature = "embedded")]
use crate::cli::commands::drill::drill;
use crate::cli::commands::perf::perf;
use crate::cli::commands::produce::produce;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::status_line::print_status_lines;
use crate::cli::terminal_log::start_log;
use crate::cli::value_parsers::duration_ago;
use crate::cli::{delayed_lines, standard_output};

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

/// Runs the tool with these arguments. The first one is the name of the program.
pub(crate) fn run(words: impl Iterator<Item = OsString>) -> ExitCode {
    let parse = |words: Vec<OsString>| {
        let parsed = Arguments::try_parse_from(&words);
        parsed.map_err(|error| with_time_tip(with_kcat_tips(error, &words), &words))
    };
    let arguments = match translate_kafka_flags(words.collect()).and_then(parse) {
        Ok(arguments) => arguments,
        Err(error) => {
            print_refusal(&error);
            return u8::try_from(error.exit_code()).map_or(ExitCode::FAILURE, ExitCode::from);
        }
    };
    start_log(&arguments);
    match dispatch(&arguments.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            delayed_lines::release();
            print_status_lines(&format!("kzc: {}", failure.text()));
            ExitCode::from(failure.status())
        }
    }
}

/// Prints the help, or the error of a command line, which clap quotes without any encoding.
fn print_refusal(error: &clap::Error) {
    let words = error.context().filter_map(|(_, value)| match value {
        ContextValue::String(word) => Some(format!("{word}'")),
        _ => None,
    });
    let quoted = error
        .source()
        .map(ToString::to_string)
        .into_iter()
        .chain(words);
    let raw = error.render().to_string();
    let text = quoted.fold(raw.clone(), |text, it| text.replace(&it, &printable(&it)));
    if text == raw {
        // The output can be closed.
        let _ = error.print();
    } else {
        print_status_lines(text.trim_end());
    }
}

fn dispatch(command: &Command) -> Result<(), ExitError> {
    let ending = Ending::on_signals()?;
    match command {
        Command::Consume(arguments) => consume(arguments, &ending),
        Command::Archive(arguments) => archive(arguments, &ending),
        Command::Perf(arguments) => perf(arguments, &ending),
        Command::Produce(arguments) => produce(arguments, &ending),
        Command::Groups(command) => groups(command, &ending),
        Command::Top(arguments) => top(arguments, &ending),
        Command::Topics(arguments) => topics(arguments),
        #[cfg(feature = "embedded")]
        Command::Demo(arguments) => demo(arguments, &ending),
        #[cfg(feature = "embedded")]
        Command::DevCluster(arguments) => dev_cluster(arguments, &ending),
        #[cfg(feature = "embedded")]
        Command::Drill(arguments) => drill(arguments, &ending),
        Command::Completions { shell } => completions(*shell),
    }
}

fn completions(shell: Shell) -> Result<(), ExitError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "kzc", &mut script);
    standard_output::write(script).map(drop)
}

/// Adds a tip if `error` rejects a negative duration in `words`, which looks like an option.
fn with_time_tip(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let mut pairs = words.iter().zip(words.iter().skip(1));
    let tip = pairs.find_map(|(option, value)| {
        let option = TIME_OPTIONS.iter().find(|it| option == **it)?;
        let duration = value.to_str()?.strip_prefix('-')?;
        duration_ago(duration).ok()?;
        let option = shell_option(option, duration);
        Some(StyledStr::from(format!(
            "a time ago has no sign; write {option}"
        )))
    });
    if let Some(tip) = tip.filter(|_| error.kind() == ErrorKind::UnknownArgument) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

/// If `error` rejects an option of kcat, adds a tip for each such option in `words`.
fn with_kcat_tips(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let rejected = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let is_rejected = |option: &str| rejected.as_deref() == Some(option);
    if error.kind() == ErrorKind::UnknownArgument
        && KCAT_OPTIONS.iter().any(|(option, _)| is_rejected(option))
    {
        let tips = KCAT_OPTIONS
            .iter()
            .filter(|(option, _)| is_rejected(option) || words.iter().any(|word| word == option))
            .map(|(option, own)| StyledStr::from(format!("for kcat's {option}, use {own}")));
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(tips.collect()),
        );
    }
    error
}
