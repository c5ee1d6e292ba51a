//! The command line of `kzc`.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{ArgAction, Args, Parser, Subcommand};
use clap_complete::Shell;

use crate::cli::commands::admin::arguments as admin;
use crate::cli::commands::output_format::OutputField;
#[cfg(feature = "embedded")]
use crate::cli::embedded_arguments::DemoArguments;
#[cfg(feature = "embedded")]
use crate::cli::embedded_arguments::DevClusterArguments;
use crate::cli::produce_arguments::ProduceArguments;
use crate::cli::start_position::{OffsetArgument, time};

/// Read and write Kafka topics with consumer groups, with or without ZooKeeper
#[derive(Debug, Parser)]
#[command(name = "kzc", version, arg_required_else_help = true, after_help = BEGIN, after_long_help = format!("{BEGIN}{EXIT_STATUS}"))]
pub(crate) struct Arguments {
    /// Log more, or with -vv also connections and retries
    #[arg(short, long, global = true, display_order = LAST, action = ArgAction::Count)]
    pub(crate) verbose: u8,

    #[command(subcommand)]
    pub(crate) command: Command,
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
  0    ended by a limit, the end, a timeout, a signal or a closed pipe
  1    failed, or a timeout or a signal cut --exit-at-end short
  2    unusable command line or configuration
  3    `groups check` found problems
  129  ended immediately by SIGHUP
  130  ended immediately by SIGINT: the second one, or before the connection
  143  ended immediately by SIGTERM";

// The generated usage would omit ZooKeeper, because --config can replace --zookeeper.
const CONSUME_USAGE: &str = "\
kzc consume --zookeeper <HOST:PORT> <--topic <TOPIC>|--whitelist <REGEX>|--blacklist <REGEX>> [OPTIONS]
       kzc consume --bootstrap-server <HOST:PORT> <--topic <TOPIC>|--whitelist <REGEX>|--blacklist <REGEX>> [OPTIONS]
       kzc consume --config <FILE> <--topic <TOPIC>|--whitelist <REGEX>|--blacklist <REGEX>> [OPTIONS]";

const PERF_USAGE: &str = "\
kzc perf --zookeeper <HOST:PORT> --topic <TOPIC> [OPTIONS]
       kzc perf --bootstrap-server <HOST:PORT> --topic <TOPIC> [OPTIONS]
       kzc perf --config <FILE> --topic <TOPIC> [OPTIONS]";

const CONSUME_EXAMPLE: &str = "\
Examples:
  kzc consume --zookeeper localhost:2181 --topic orders --from-beginning
  kzc consume --zookeeper zk1:2181,zk2:2181/kafka --topic orders --json
  kzc consume --bootstrap-server localhost:9092 --topic orders
  kzc consume --config consumer.properties --topic orders

  export ZOOKEEPER=localhost:2181
  kzc consume --topic orders --from-beginning --exit-at-end > orders.txt
  kzc consume --topic orders --group billing --print partition,offset,value
  kzc consume --topic orders --from-time 2026-12-17T08:30:00Z
  kzc consume --topic orders --partition 3 --offset 1200 --max-messages 1
  kzc consume --whitelist 'orders-.*' --streams 2 --print topic,value

A run prints new messages until Ctrl-C.
With --from-beginning it prints the old ones first.

`kzc --help` lists the exit statuses.";

const PERF_EXAMPLE: &str = "\
Examples:
  kzc perf --zookeeper localhost:2181 --topic orders --messages 1000000
  kzc perf --zookeeper localhost:2181 --topic orders --streams 4 --json
  kzc perf --zookeeper localhost:2181 --topic orders --show-detailed-stats

`kzc --help` lists the exit statuses.";

const COMPLETIONS_EXAMPLE: &str = "\
Examples:
  source <(kzc completions bash)
  kzc completions zsh > ~/.zfunc/_kzc
  kzc completions fish > ~/.config/fish/completions/kzc.fish";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Print the messages of topics, one per line
    #[command(after_long_help = CONSUME_EXAMPLE, override_usage = CONSUME_USAGE)]
    Consume(ConsumeArguments),
    /// Measure how fast a topic can be read
    #[command(after_long_help = PERF_EXAMPLE, override_usage = PERF_USAGE)]
    Perf(PerfArguments),
    /// Write lines from standard input to a topic
    #[command(after_long_help = crate::cli::produce_arguments::EXAMPLE)]
    Produce(ProduceArguments),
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
    #[command(after_long_help = crate::cli::embedded_arguments::DEMO_EXAMPLE)]
    Demo(DemoArguments),
    /// Run ZooKeeper and brokers for development on this machine
    #[cfg(feature = "embedded")]
    #[command(after_long_help = crate::cli::embedded_arguments::DEV_CLUSTER_EXAMPLE)]
    DevCluster(DevClusterArguments),
    /// Print shell completions
    #[command(after_long_help = COMPLETIONS_EXAMPLE)]
    Completions {
        /// Shell that reads the completions
        shell: Shell,
    },
}

/// Options of the commands that read.
#[derive(Args, Debug)]
pub(crate) struct CommonArguments {
    /// ZooKeeper servers [env: ZOOKEEPER]
    ///
    /// A chroot may follow the last server, as in zk1:2181,zk2:2181/kafka. This option overrides zookeeper.connect of
    /// --property and --config; the environment variable is used if none of them is given.
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) zookeeper: Option<String>,

    /// HOST:PORT,... of brokers, for a group without ZooKeeper
    ///
    /// Requires Kafka 2.4 or later. This option sets bootstrap.servers and group.coordination=kafka.
    #[arg(long, aliases = ["broker", "broker-list"], value_name = "BROKERS", conflicts_with = "zookeeper")]
    pub(crate) bootstrap_server: Option<String>,

    /// Group to join; by default a temporary one
    ///
    /// The group continues after the last message of kzc consume; kzc perf commits nothing. Without this option and
    /// without group.id the run makes up a group, and deletes it from ZooKeeper at the end.
    #[arg(long)]
    pub(crate) group: Option<String>,

    /// Number of streams, each read by its own thread
    ///
    /// More streams than partitions have no effect.
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "1", value_parser = within(1..=1000_usize))]
    pub(crate) streams: usize,

    /// Java properties file of Kafka's 0.8-style consumer
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    /// Consumer property, such as auto.commit.interval.ms=1000
    ///
    /// It overrides the file. May be repeated.
    #[arg(long = "property", value_name = "KEY=VALUE", value_parser = property)]
    pub(crate) properties: Vec<(String, String)>,
}

/// Topics to read. Exactly one option is required.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct TopicArguments {
    /// Topic to read, by its exact name
    #[arg(long)]
    pub(crate) topic: Option<String>,

    /// Read all topics whose name matches
    ///
    /// A Java regular expression for the whole name; a comma separates alternatives. Topics that are created later are
    /// read as well.
    #[arg(long, value_name = "REGEX")]
    pub(crate) whitelist: Option<String>,

    /// Read all topics whose name does not match
    ///
    /// Kafka's internal topics are left out.
    #[arg(long, value_name = "REGEX")]
    pub(crate) blacklist: Option<String>,
}

#[derive(Args, Debug)]
pub(crate) struct ConsumeArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,

    #[command(flatten)]
    pub(crate) topics: TopicArguments,

    /// Begin at the oldest message, not after the newest
    ///
    /// Has no effect where the group has an offset.
    #[arg(long)]
    pub(crate) from_beginning: bool,

    /// Begin at the first message of this time
    ///
    /// A time as in RFC 3339, such as 2026-12-17T08:30:00Z, or milliseconds since 1970. The run does not use the group:
    /// its offsets are neither read nor changed.
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, conflicts_with_all = ["group", "from_beginning"], value_parser = time)]
    pub(crate) from_time: Option<i64>,

    /// Read this partition of --topic only
    ///
    /// The run does not use the group: its offsets are neither read nor changed. Reading begins after the newest
    /// message, unless --from-beginning, --offset or --from-time is given.
    #[arg(long, value_name = "N", allow_negative_numbers = true, requires = "topic", conflicts_with = "group", value_parser = within(0..=i32::MAX))]
    pub(crate) partition: Option<i32>,

    /// Begin at this offset of --partition: a number, earliest or latest
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true, requires = "partition", conflicts_with_all = ["from_beginning", "from_time"])]
    pub(crate) offset: Option<OffsetArgument>,

    /// End after N messages, over all streams
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = within(0..=u64::MAX))]
    pub(crate) max_messages: Option<u64>,

    /// End after N milliseconds without a message
    ///
    /// By default consumer.timeout.ms, which is never unless configured.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = millis_from(0))]
    pub(crate) timeout_ms: Option<Duration>,

    /// End where the partitions ended at the start
    ///
    /// -v reports how far each partition was read. A topic that does not exist is an error, and so is a timeout or a
    /// signal before the end.
    #[arg(long)]
    pub(crate) exit_at_end: bool,

    /// Print each message as a JSON object
    #[arg(long, conflicts_with = "print")]
    pub(crate) json: bool,

    /// Fields to print, in this order; by default the value
    ///
    /// A tab separates them.
    #[arg(long, value_name = "FIELD,...", value_delimiter = ',', value_enum)]
    pub(crate) print: Vec<OutputField>,

    /// Do not commit offsets
    ///
    /// The next run of the group reads the same messages again. Has no effect on a temporary group.
    #[arg(long)]
    pub(crate) no_commit: bool,
}

#[derive(Args, Debug)]
pub(crate) struct PerfArguments {
    #[command(flatten)]
    pub(crate) common: CommonArguments,

    /// Topic to read, by its exact name
    #[arg(long)]
    pub(crate) topic: String,

    /// End after N messages, over all streams
    ///
    /// By default the run stops at the end of the topic, or after consumer.timeout.ms (here 1000) without a message.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = within(0..=u64::MAX))]
    pub(crate) messages: Option<u64>,

    /// Bytes to request of each partition at once
    ///
    /// Sets fetch.message.max.bytes. Without it, fetches start at 1 MiB and grow during a backlog. Brokers before
    /// 0.10.1 cannot send a larger message.
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, value_parser = within(1..=i32::MAX))]
    pub(crate) fetch_size: Option<i32>,

    /// Begin after the newest message, not at the oldest
    ///
    /// Has no effect where the group has an offset.
    #[arg(long)]
    pub(crate) from_latest: bool,

    /// Print a row for each stream and interval, no summary
    ///
    /// Times are in UTC.
    #[arg(long)]
    pub(crate) show_detailed_stats: bool,

    /// Milliseconds between two detailed rows of a stream
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value = "5000", value_parser = millis_from(1))]
    pub(crate) reporting_interval: Duration,

    /// Do not print the names of the columns
    #[arg(long)]
    pub(crate) hide_header: bool,

    /// Print one JSON object
    ///
    /// It also has the CPU time and the memory of the run.
    #[arg(long, conflicts_with_all = ["show_detailed_stats", "hide_header"])]
    pub(crate) json: bool,
}

/// Returns a parser for whole numbers in `range`. Unlike clap's parser, it names the range in every error.
pub(crate) fn within<T>(range: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: Clone + Display + FromStr + PartialOrd,
{
    move |text| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| {
            format!(
                "not a whole number from {} to {}",
                range.start(),
                range.end()
            )
        })
    }
}

/// Returns a parser for milliseconds, from `least` to the maximum of `consumer.timeout.ms`.
fn millis_from(least: u64) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    let millis = within(least..=i32::MAX.unsigned_abs().into());
    move |text| millis(text).map(Duration::from_millis)
}

/// Splits a property at its first `=`. The value can be empty.
///
/// Unlike Kafka 1.1.1, the value can contain `=`, as in `broker.address.map`.
pub(crate) fn property(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err(String::from("the key is missing")),
        Some((key, value)) => Ok((key.trim().to_owned(), value.to_owned())),
        None => Err(String::from("`=` is missing")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;
    use std::collections::BTreeMap;

    const CONSUME: [&str; 6] = ["kzc", "consume", "--zookeeper", "h:1", "--topic", "t"];

    fn consume(more: &[&str]) -> Result<ConsumeArguments, String> {
        match Arguments::try_parse_from(CONSUME.iter().chain(more)) {
            Ok(Arguments {
                command: Command::Consume(arguments),
                ..
            }) => Ok(arguments),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.to_string()),
        }
    }

    /// A terminal of 80 columns would break a longer example into two commands.
    #[test]
    fn lines_after_the_options_fit_80_columns() {
        let command = Arguments::command();
        for command in command.get_subcommands().chain([&command]) {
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

    /// Returns the options in a table of the manual, each with its default.
    fn in_manual<'a>(manual: &'a str, heading: &str) -> BTreeMap<&'a str, &'a str> {
        let heading = format!("\n## {heading}\n");
        let (_, section) = manual.split_once(&heading).expect(&heading);
        let section = section.split("\n## ").next().unwrap_or_default();
        let rows = section.lines().filter_map(|line| {
            let mut cells = line.strip_prefix("| `--")?.split(" | ");
            let option = cells.next()?.trim_end_matches('`');
            Some((option, cells.next()?.trim_matches('`')))
        });
        rows.collect()
    }

    #[test]
    fn manual_lists_all_options_with_their_defaults() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/kzc.md");
        let manual = std::fs::read_to_string(path).unwrap();
        let common = "Common options of consume and perf";
        let mut command = Arguments::command();
        command.build();
        let of_groups = command.find_subcommand("groups").unwrap().get_subcommands();
        for command in command.get_subcommands().chain(of_groups) {
            let name = command.get_bin_name().unwrap().trim_start_matches("kzc ");
            let mut documented = match name {
                "help" | "completions" | "groups" | "groups help" => continue,
                _ if name.starts_with("groups") || name.starts_with("top") => {
                    let mut options =
                        in_manual(&manual, "Common options of groups, top and topics");
                    options.retain(|option, _| {
                        !matches!(
                            (*option, name),
                            ("group GROUP", "topics") | ("json", "top" | "groups export-offsets")
                        )
                    });
                    options
                }
                "consume" | "perf" => in_manual(&manual, common),
                _ => BTreeMap::new(),
            };
            documented.extend(in_manual(&manual, &format!("kzc {name}")));
            let options = command.get_arguments().filter(|option| {
                let is_general = ["help", "verbose"].contains(&option.get_id().as_str());
                !option.is_hide_set() && !is_general && !option.is_positional()
            });
            for option in options {
                let mut words = option.get_long().unwrap().to_owned();
                if option.get_action().takes_values() {
                    words = format!("{words} {}", option.get_value_names().unwrap()[0]);
                }
                let default = documented.remove(words.as_str());
                let default =
                    default.unwrap_or_else(|| panic!("{name}: --{words} in {documented:?}"));
                if !option.get_action().takes_values() {
                    assert_eq!(default, "off", "{name}: --{words}");
                } else if let [value] = option.get_default_values() {
                    assert_eq!(Some(default), value.to_str(), "{name}: --{words}");
                }
                let is_required = default == "required";
                assert_eq!(option.is_required_set(), is_required, "{name}: --{words}");
            }
            assert!(documented.is_empty(), "{name} has no {documented:?}");
        }
    }

    #[cfg(feature = "embedded")]
    #[test]
    fn help_and_manual_list_all_broker_versions() {
        use kafka_zk_consumer::embedded::BrokerVersion;
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/kzc.md");
        let manual = std::fs::read_to_string(path).unwrap();
        let mut command = Arguments::command();
        let command = command.find_subcommand_mut("dev-cluster").unwrap();
        let help = command.render_long_help().to_string();
        let versions = BrokerVersion::ALL.map(|version| version.to_string());
        let versions = versions.join(", ");
        for text in [manual, help] {
            assert!(text.contains(&versions), "no {versions} in {text}");
        }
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
            assert_eq!(topics.topic, None);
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
            ["--timeout-ms", "-1"],
            ["--timeout-ms", "2147483648"],
            ["--max-messages", "-1"],
        ] {
            assert!(consume(&more).is_err(), "{more:?}");
        }
        assert!(consume(&["--timeout-ms", "2147483647"]).is_ok());
    }
}
