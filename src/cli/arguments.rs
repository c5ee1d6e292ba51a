//! The command line of `kzc`.

use clap::{Arg, ArgAction, Parser, Subcommand};
use clap_complete::Shell;

use crate::cli::commands::admin::arguments as admin;
use crate::cli::commands::archive::arguments::{ARCHIVE_EXAMPLE, ARCHIVE_USAGE, ArchiveArguments};
use crate::cli::commands::consume::console_options::property_or_print_key;
#[cfg(feature = "embedded")]
use crate::cli::commands::drill::arguments::{DRILL_EXAMPLE, DrillArguments};
use crate::cli::commands::produce::arguments::ProduceArguments;
use crate::cli::options::consume_arguments::{
    CONSUME_EXAMPLE, CONSUME_USAGE, ConsumeArguments, PERF_EXAMPLE, PERF_USAGE, PerfArguments,
};
#[cfg(feature = "embedded")]
use crate::cli::options::embedded_arguments::DemoArguments;
#[cfg(feature = "embedded")]
use crate::cli::options::embedded_arguments::DevClusterArguments;

/// Read and write Kafka topics with consumer groups, with or without ZooKeeper
#[derive(Debug, Parser)]
#[command(name = "kzc", version, arg_required_else_help = true, after_help = BEGIN, after_long_help = format!("{BEGIN}{EXIT_STATUS}"))]
pub(crate) struct Arguments {
    /// Log more; -vv adds connections and retries, -vvv each fetch
    ///
    /// The log goes to standard error. RUST_LOG overrides this option; modules that it omits still log warnings.
    #[arg(short, long, global = true, display_order = LAST, action = ArgAction::Count)]
    pub(crate) verbose: u8,

    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Arguments {
    pub(crate) fn is_quiet(&self) -> bool {
        match &self.command {
            Command::Consume(arguments) => arguments.quiet,
            Command::Archive(arguments) => arguments.quiet,
            _ => false,
        }
    }
}

/// Display order of global options, after the options of the command.
const LAST: usize = 100;

#[cfg(feature = "embedded")]
const BEGIN: &str = "\
To see a group at work, with nothing installed:
  kzc demo

To run a cluster of your own, with one terminal for each line:
  kzc dev-cluster --topic orders:4
  kzc produce --broker localhost:9092 --topic orders
  kzc consume --zookeeper localhost:2181 --topic orders --from-beginning

";

#[cfg(not(feature = "embedded"))]
const BEGIN: &str = "";

const EXIT_STATUS: &str = "\
Exit status:
  0    ended by a limit, the end, a timeout or a signal; in a run without
       commits, also by a closed pipe
  1    failed, a timeout left messages, a signal cut a job or the input short,
       or a pipe was closed before the last commit of a group
  2    unusable command line or configuration
  3    `groups check`, `archive --verify` or `drill` found problems
  129  ended immediately by SIGHUP
  130  ended immediately by SIGINT: the second one, or while the run prepares
  143  ended immediately by SIGTERM";

const COMPLETIONS_EXAMPLE: &str = "\
Examples:
  source <(kzc completions bash)
  kzc completions zsh > ~/.zfunc/_kzc
  kzc completions fish > ~/.config/fish/completions/kzc.fish";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Print the messages of topics, one per line
    #[command(version, disable_version_flag = true, after_long_help = CONSUME_EXAMPLE, override_usage = CONSUME_USAGE)]
    #[command(mut_arg("properties", |it| it.value_parser(property_or_print_key)))]
    #[command(mut_args(allow_repeated_flag))]
    Consume(Box<ConsumeArguments>),
    /// Store topics in a folder, each message exactly once
    #[command(after_long_help = ARCHIVE_EXAMPLE, override_usage = ARCHIVE_USAGE)]
    Archive(Box<ArchiveArguments>),
    /// Measure how fast a topic can be read
    #[command(after_long_help = PERF_EXAMPLE, override_usage = PERF_USAGE)]
    Perf(PerfArguments),
    /// Write lines from standard input to a topic
    #[command(version, disable_version_flag = true, after_long_help = crate::cli::commands::produce::arguments::EXAMPLE)]
    #[command(mut_args(allow_repeated_flag))]
    Produce(Box<ProduceArguments>),
    /// List, describe, check, reset or delete groups
    #[command(subcommand, after_long_help = admin::GROUPS_EXAMPLE)]
    Groups(admin::GroupsCommand),
    /// Watch the owners, lag, rates and rebalances of a group
    #[command(after_long_help = admin::TOP_EXAMPLE)]
    Top(admin::TopArguments),
    /// Print the leaders and offset ranges of topics
    #[command(after_long_help = admin::TOPICS_EXAMPLE)]
    Topics(admin::TopicsArguments),
    /// Show a group at work on an embedded cluster
    #[cfg(feature = "embedded")]
    #[command(after_long_help = crate::cli::options::embedded_arguments::DEMO_EXAMPLE)]
    Demo(DemoArguments),
    /// Run ZooKeeper and brokers for development on this machine
    #[cfg(feature = "embedded")]
    #[command(after_long_help = crate::cli::options::embedded_arguments::DEV_CLUSTER_EXAMPLE)]
    DevCluster(DevClusterArguments),
    /// Test any consumer program with crashes and other faults
    #[cfg(feature = "embedded")]
    #[command(after_long_help = DRILL_EXAMPLE)]
    Drill(DrillArguments),
    /// Print shell completions
    #[command(after_long_help = COMPLETIONS_EXAMPLE)]
    Completions {
        /// Shell that reads the completions
        shell: Shell,
    },
}

/// Accepts a flag without a value twice, as Kafka's console tools do. A wrapper script often adds one that its caller has.
fn allow_repeated_flag(option: Arg) -> Arg {
    if !matches!(option.get_action(), ArgAction::SetTrue) {
        return option;
    }
    let itself = option.get_id().clone();
    option.overrides_with(itself)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    const CONSUME: [&str; 6] = ["kzc", "consume", "--zookeeper", "h:1", "--topic", "t"];

    fn consume(more: &[&str]) -> Result<ConsumeArguments, String> {
        match Arguments::try_parse_from(CONSUME.iter().chain(more)) {
            Ok(Arguments {
                command: Command::Consume(arguments),
                ..
            }) => Ok(*arguments),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.to_string()),
        }
    }

    /// A terminal of 80 columns would break a longer example into two commands.
    #[test]
    fn lines_after_the_options_fit_80_columns() {
        let command = Arguments::command();
        let of_groups = command.find_subcommand("groups").unwrap().get_subcommands();
        let of_groups = of_groups.filter(|it| it.get_after_long_help().is_some());
        for command in command.get_subcommands().chain([&command]).chain(of_groups) {
            let text = command.get_after_long_help().unwrap().to_string();
            for line in text.lines() {
                assert!(line.len() <= 80, "{}: {line}", command.get_name());
            }
        }
    }

    #[test]
    fn clap_accepts_the_definitions() {
        Arguments::command().debug_assert();
    }

    /// Returns the options in the arguments of `kzc` that their subcommand does not have.
    #[cfg(feature = "embedded")]
    fn unknown_options<'a>(kzc: &clap::Command, arguments: &'a str) -> Vec<&'a str> {
        let mut words = arguments.split(' ').peekable();
        let mut command = kzc;
        while let Some(inner) = words.peek().and_then(|it| command.find_subcommand(it)) {
            command = inner;
            words.next();
        }
        let is_known = |name: &str| {
            command
                .get_arguments()
                .any(|it| it.get_long() == Some(name))
        };
        // The words after `--` belong to another program.
        let options = words
            .take_while(|word| *word != "--")
            .filter_map(|word| word.strip_prefix("--"));
        options.filter(|name| !is_known(name)).collect()
    }

    #[cfg(feature = "embedded")]
    #[test]
    fn commands_in_the_manual_use_existing_options() {
        let mut kzc = Arguments::command();
        kzc.build();
        assert_eq!(unknown_options(&kzc, "groups list --names --x"), ["x"]);
        for page in [
            include_str!("../../README.md"),
            include_str!("../../docs/archive.md"),
            include_str!("../../docs/reference/compatibility.md"),
            include_str!("../../docs/reference/configuration.md"),
            include_str!("../../docs/reference/losses.md"),
            include_str!("../../docs/copying.md"),
            include_str!("../../docs/drills.md"),
            include_str!("../../docs/guarantees.md"),
            include_str!("../../docs/jobs.md"),
            include_str!("../../docs/kzc.md"),
            include_str!("../../docs/migration.md"),
            include_str!("../../docs/leaving_zookeeper.md"),
            include_str!("../../docs/production.md"),
            include_str!("../../docs/reference/security.md"),
            include_str!("../../docs/troubleshooting.md"),
        ] {
            for command in page.replace("\\\n", "").split("kzc ").skip(1) {
                let arguments = command.split(['`', ')', '\n']).next().unwrap();
                let unknown = unknown_options(&kzc, arguments);
                assert!(
                    unknown.is_empty(),
                    "kzc {arguments}: kzc lacks the options {unknown:?}; correct the page"
                );
            }
        }
    }

    #[cfg(feature = "embedded")]
    #[test]
    fn help_lists_all_broker_versions() {
        use kafka_zk_consumer::embedded::BrokerVersion;
        let mut command = Arguments::command();
        let command = command.find_subcommand_mut("dev-cluster").unwrap();
        let help = command.render_long_help().to_string();
        let versions = BrokerVersion::VARIANTS.iter().map(ToString::to_string);
        let versions = versions.collect::<Vec<_>>().join(", ");
        assert!(help.contains(&versions), "no {versions} in {help}");
    }

    #[test]
    fn usage_of_print_offers_only_accepted_options() {
        let words = ["kzc", "archive", "folder", "--print"];
        let error = Arguments::try_parse_from(words).unwrap_err().to_string();
        let usage = "kzc archive <DIR> --print --topic <TOPIC> [--allow-moved]\n";
        assert!(error.contains(usage), "{error}");
    }

    #[test]
    fn address_options_exclude_each_other() {
        let words = "kzc perf --topic t --zookeeper h:1 --broker h:2".split(' ');
        let error = Arguments::try_parse_from(words).unwrap_err().to_string();
        assert!(
            error.contains("cannot be used with '--bootstrap-server"),
            "{error}"
        );
    }

    #[test]
    fn topic_options_exclude_each_other() {
        let base = ["kzc", "consume", "--zookeeper", "h:1"];
        let parse = |more: &[&str]| Arguments::try_parse_from(base.iter().chain(more));
        for (flag, text) in [("--whitelist", "orders.*"), ("--blacklist", "")] {
            let parsed = parse(&[flag, text]).unwrap();
            let Command::Consume(arguments) = parsed.command else {
                panic!("{parsed:?}");
            };
            let topics = arguments.topics;
            assert!(topics.topic.is_empty());
            assert_eq!(topics.whitelist.or(topics.blacklist).as_deref(), Some(text));
            let error = parse(&[flag, text, "--topic", "t"]).unwrap_err();
            assert!(error.to_string().contains("cannot be used with"), "{error}");
        }
        let error = parse(&[]).unwrap_err().to_string();
        assert!(
            error.contains("--topic <TOPIC>|--whitelist <REGEX>"),
            "{error}"
        );
    }

    #[test]
    fn splits_a_property_at_the_first_equals_sign() {
        let properties = ["--property", "a=1=2", "--property", "b="];
        let arguments = consume(&properties).unwrap();
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let pairs = [pair("a", "1=2"), pair("b", "")];
        assert_eq!(arguments.common.properties, pairs);
        for (text, why) in [("a", "missing"), ("=1", "key")] {
            let error = consume(&["--property", text]).unwrap_err();
            assert!(error.contains(text) && error.contains(why), "{error}");
        }
    }

    #[test]
    fn each_numeric_option_reports_its_range() {
        let mut command = Arguments::command();
        command.build();
        let of_groups = command.find_subcommand("groups").unwrap().get_subcommands();
        let is_number = |name: &str| ["BYTES", "N", "PORT", "SECONDS"].contains(&name);
        let mut lines = Vec::new();
        for command in command.get_subcommands().chain(of_groups) {
            let name = command.get_bin_name().unwrap();
            let options = command.get_opts();
            let numeric = options.filter(|it| is_number(&it.get_value_names().unwrap()[0]));
            lines.extend(numeric.map(|it| format!("{name} --{}", it.get_long().unwrap())));
        }
        assert!(lines.iter().any(|it| it == "kzc groups check --wait"));
        for line in lines {
            for value in ["8MiB", "-99999999999999999999"] {
                let error = Arguments::try_parse_from(line.split(' ').chain([value]));
                let error = error.unwrap_err().to_string();
                assert!(error.contains(" number from "), "{line}: {error}");
            }
        }
    }

    #[test]
    fn rejects_numbers_out_of_range() {
        for more in [
            ["--streams", "0"],
            ["--streams", "1001"],
            ["--streams", "x"],
            ["--timeout-ms", "-2"],
            ["--timeout-ms", "2147483648"],
            ["--max-messages", "-2"],
        ] {
            assert!(consume(&more).is_err(), "{more:?}");
        }
        assert!(consume(&["--timeout-ms", "2147483647"]).is_ok());
    }
}
