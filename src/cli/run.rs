//! Runs a command line and returns its exit status.

use std::env;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use clap::{CommandFactory, Parser};
use clap_complete::Shell;
use log::{Level, LevelFilter, Log, Metadata, Record};

use crate::cli::arguments::{Arguments, Command};
use crate::cli::commands::admin::{groups, top, topics, with_subcommand};
use crate::cli::commands::consume::consume;
use crate::cli::commands::consume::kcat_options::with_kcat_tips;
#[cfg(feature = "embedded")]
use crate::cli::commands::demo::demo;
#[cfg(feature = "embedded")]
use crate::cli::commands::dev_cluster::dev_cluster;
use crate::cli::commands::perf::perf;
use crate::cli::commands::produce::produce;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::message_progress::suspend_bar;
use crate::cli::printable::printable;
use crate::cli::standard_output;
use crate::cli::status_line::print_status;

/// Runs the tool with these arguments. The first one is the name of the program.
pub(crate) fn run(words: impl Iterator<Item = OsString>) -> ExitCode {
    let parse = |words: Vec<OsString>| {
        Arguments::try_parse_from(&words).map_err(|error| with_kcat_tips(error, &words))
    };
    let arguments = match with_subcommand(words.collect()).and_then(parse) {
        Ok(arguments) => arguments,
        Err(error) => {
            // The output can be closed.
            let _ = error.print();
            return u8::try_from(error.exit_code()).map_or(ExitCode::FAILURE, ExitCode::from);
        }
    };
    start_log(&arguments);
    match dispatch(&arguments.command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            print_status(&format!("kzc: {}", failure.text()));
            failure.exit_code()
        }
    }
}

fn dispatch(command: &Command) -> Result<(), ExitError> {
    let ending = Ending::on_signals()?;
    match command {
        Command::Consume(arguments) => consume(arguments, &ending),
        Command::Perf(arguments) => perf(arguments, &ending),
        Command::Produce(arguments) => produce(arguments, &ending),
        Command::Groups(command) => groups(command, &ending),
        Command::Top(arguments) => top(arguments, &ending),
        Command::Topics(arguments) => topics(arguments),
        #[cfg(feature = "embedded")]
        Command::Demo(arguments) => demo(arguments, &ending),
        #[cfg(feature = "embedded")]
        Command::DevCluster(arguments) => dev_cluster(arguments, &ending),
        Command::Completions { shell } => completions(*shell),
    }
}

fn completions(shell: Shell) -> Result<(), ExitError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "kzc", &mut script);
    standard_output::write(script).map(drop)
}

/// Logs one printable line per record, without damage to the progress bar.
struct TerminalLog(env_logger::Logger);

impl Log for TerminalLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        let text = printable(&record.args().to_string());
        suspend_bar(|| {
            self.0.log(
                &Record::builder()
                    .metadata(record.metadata().clone())
                    .args(format_args!("{text}"))
                    .build(),
            );
        });
    }

    fn flush(&self) {
        self.0.flush();
    }
}

/// Starts the log. `RUST_LOG` replaces the levels, and adds times and modules.
fn start_log(arguments: &Arguments) {
    let level = match arguments.verbose {
        0 => LevelFilter::Warn,
        1 => LevelFilter::Info,
        _ => LevelFilter::Debug,
    };
    let mut builder = env_logger::Builder::new();
    if env::var_os("RUST_LOG").is_none() {
        builder.format(|line, record| {
            let style = line.default_level_style(record.level());
            let level = match record.level() {
                Level::Warn => String::from("warning"),
                level => level.as_str().to_lowercase(),
            };
            writeln!(line, "{style}{level}{style:#}: {}", record.args())
        });
        // Dependencies log details at `info` that do not help the user.
        builder
            .filter_level(LevelFilter::Warn)
            .filter_module("kafka_zk_consumer", level)
            .filter_module("kzc", level);
        #[cfg(feature = "embedded")]
        if matches!(arguments.command, Command::Demo(_)) {
            // The demo shows the events itself.
            builder.filter_module("kafka_zk_consumer::events", LevelFilter::Off);
        }
    }
    let logger = builder.parse_default_env().build();
    log::set_max_level(logger.filter());
    // Fails only if there is a logger already.
    let _ = log::set_boxed_logger(Box::new(TerminalLog(logger)));
}
