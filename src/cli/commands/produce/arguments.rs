//! Arguments of `kzc produce`.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::{EnumValueParser, NonEmptyStringValueParser, PossibleValue, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, Args, ValueEnum};
use kafka_zk_consumer::net::Partitioner;
use kafka_zk_consumer::protocol::Codec;

use crate::cli::commands::produce::console_options::ConsoleProducerOptions;
use crate::cli::options::headings;
use crate::cli::options::value_parsers::within;

pub(crate) const EXAMPLE: &str = "\
Examples:
  echo 'hello' | kzc produce --broker localhost:9092 --topic orders
  kzc produce --broker localhost:9092 --topic orders --key-separator : \\
    --partitioner murmur2 < lines
  kzc produce --zookeeper localhost:2181 --topic orders    (type, then Ctrl-D)
  kzc archive data --print --topic orders |
    kzc produce --broker localhost:9092 --topic copy --json --keep-partitions

This tombstone deletes a key that Java's producer wrote to a compacted topic:
  echo '{\"key\":\"alice\",\"value\":null}' |
    kzc produce --broker localhost:9092 --topic orders --json \\
      --partitioner murmur2

Lines end with `\\n` or `\\r\\n`. kzc removes a byte order mark, converts input
with the mark of UTF-16, and sends other bytes unchanged. An empty line is an
empty message, but is skipped if lines need a separator or JSON. A message can
have 16 MiB and 10,000 headers. At an invalid line, kzc sends the earlier ones
and fails with the line number.

A batch has up to about 1 MB for each partition, and 8 MiB in total. It is
retried until none of it was acknowledged for 120 seconds.
Only one request for each partition is under way, so retries keep the order.
Messages without keys rotate over the partitions with a leader.

After a signal, kzc sends every complete line that it has read, and fails with
the number of the first unsent one if input is left. It does not retry then,
but a silent broker can delay the exit by 35 seconds.

The options of kafka-console-producer work too, such as
--property parse.key=true, but those for acknowledgements, buffers and timeouts
have no effect. With that property and brokers before 0.10, kzc uses the
partitioner hash-code, while Kafka's tool often chooses another partition. When
you upgrade the brokers, kzc switches to murmur2, which moves your keys. To
prevent that, add --partitioner hash-code before the upgrade.

`kzc --help` lists the exit statuses.";

#[derive(Args, Debug)]
pub(crate) struct ProduceArguments {
    #[command(flatten)]
    pub(crate) cluster: ClusterArguments,

    /// Topic to write to
    ///
    /// It must exist, unless the brokers create topics automatically.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,

    /// Text between the key and the value of each line
    ///
    /// The key selects the partition. By default the messages have no key, and rotate over the partitions, from the
    /// first one in each run.
    #[arg(long, value_name = "SEPARATOR", value_parser = separator)]
    pub(crate) key_separator: Option<String>,

    /// Read objects as `kzc consume --json` prints them
    ///
    /// Copies keys, values, headers and timestamps, even from the files of `kzc archive`. The topic and offset of an
    /// object are ignored, and so is its partition without --keep-partitions. The field `timestamp` is in milliseconds
    /// since 1970; an object without it gets the time of sending.
    #[arg(long, conflicts_with = "key_separator")]
    pub(crate) json: bool,

    /// Write each message to the partition that its line names
    ///
    /// Requires --json. The topic must have these partitions.
    #[arg(long, requires = "json", conflicts_with_all = ["key_separator", "partition", "partitioner"], help_heading = headings::PARTITIONING)]
    pub(crate) keep_partitions: bool,

    /// Hash that selects the partition of a key
    ///
    /// Choose the hash of the topic's other producers, or murmur2 for a new topic. From Kafka 0.10 on, --key-separator
    /// and --json need a choice if the topic has several partitions, and parse.key=true means murmur2. With older
    /// brokers, the default is hash-code.
    #[arg(long, value_name = "HASH", value_enum, help_heading = headings::PARTITIONING)]
    pub(crate) partitioner: Option<KeyHash>,

    /// Write all messages to this partition
    #[arg(long, value_name = "N", allow_negative_numbers = true, conflicts_with = "partitioner", value_parser = within(0..=i32::MAX), help_heading = headings::PARTITIONING)]
    pub(crate) partition: Option<i32>,

    /// Header of every message; can be repeated
    ///
    /// Requires brokers of Kafka 0.11 or later.
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = header)]
    pub(crate) headers: Vec<(String, String)>,

    /// Compression of each batch
    ///
    /// zstd requires brokers of Kafka 2.1 or later.
    #[arg(long, value_name = "CODEC", value_parser = CompressionParser, default_value = "none")]
    pub(crate) compression: ExplicitCompression,

    /// Kafka's form of --compression, whose value is optional
    #[arg(long, hide = true, value_name = "CODEC", value_parser = Compression::of_kafka, num_args = 0..=1, default_missing_value = "gzip", conflicts_with = "compression")]
    pub(crate) compression_codec: Option<Compression>,

    /// Replace addresses that the brokers registered
    ///
    /// A list HOST:PORT=HOST:PORT,... of registered addresses, each with the one to connect to, such as the end of a
    /// tunnel.
    // The configuration parses it, because an error of clap would quote a password in it.
    #[arg(long, value_name = "MAP")]
    pub(crate) broker_address_map: Option<String>,

    /// Java properties file of a consumer or producer
    ///
    /// Its addresses, its keys for TLS and logins, compression.type, partitioner.class and retries apply. Other options
    /// override the file.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) console: ConsoleProducerOptions,
}

impl ProduceArguments {
    /// Returns whether no key selects a partition.
    pub(super) fn has_fixed_partitions(&self) -> bool {
        self.partition.is_some() || self.keep_partitions
    }
}

/// Addresses of the cluster. Without an option, the file or `$ZOOKEEPER` applies.
#[derive(Args, Debug)]
#[group(multiple = false)]
pub(crate) struct ClusterArguments {
    /// Brokers of the cluster
    ///
    /// The first one that responds names the leaders of the partitions. Also --bootstrap-server or --broker-list.
    #[arg(
        long,
        aliases = ["bootstrap-server", "broker-list"],
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        value_parser = NonEmptyStringValueParser::new()
    )]
    pub(crate) broker: Vec<String>,

    /// ZooKeeper servers [env: ZOOKEEPER]
    ///
    /// A chroot may follow the last server, as in zk1:2181,zk2:2181/kafka.
    #[arg(long, value_name = "HOST:PORT,...")]
    pub(crate) zookeeper: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    /// Parses a name in any letter case, or the number of a codec as in Kafka 0.8.
    pub(crate) fn of_kafka(text: &str) -> Result<Self, &'static str> {
        let numbered = |number: usize| Self::value_variants().get(number).copied();
        let named = Self::from_str(text, true).ok();
        let found = named.or_else(|| numbered(text.parse().ok()?));
        found.ok_or("not none, gzip, snappy, lz4 or zstd")
    }

    pub(crate) fn codec(self) -> Option<Codec> {
        match self {
            Self::None => None,
            Self::Gzip => Some(Codec::Gzip),
            Self::Snappy => Some(Codec::Snappy),
            Self::Lz4 => Some(Codec::Lz4),
            Self::Zstd => Some(Codec::Zstd),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeyHash {
    /// As Java's KafkaProducer
    Murmur2,
    /// As librdkafka and kcat
    Crc32,
    /// As the Scala producer of Kafka 0.8.2, for text
    HashCode,
}

impl KeyHash {
    pub(crate) fn partitioner(self) -> Partitioner {
        match self {
            Self::Murmur2 => Partitioner::Murmur2,
            Self::Crc32 => Partitioner::Crc32,
            Self::HashCode => Partitioner::HashCode,
        }
    }
}

/// `None` for the default, which must not override a file. With the alias, clap does not unwrap the `Option`.
type ExplicitCompression = Option<Compression>;

/// Distinguishes `--compression none` from the default.
#[derive(Clone)]
struct CompressionParser;

impl TypedValueParser for CompressionParser {
    type Value = ExplicitCompression;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&Arg>,
        text: &OsStr,
    ) -> Result<Self::Value, clap::Error> {
        EnumValueParser::new()
            .parse_ref(command, argument, text)
            .map(Some)
    }

    fn parse_ref_(
        &self,
        command: &clap::Command,
        argument: Option<&Arg>,
        text: &OsStr,
        source: ValueSource,
    ) -> Result<Self::Value, clap::Error> {
        let value = self.parse_ref(command, argument, text)?;
        Ok(value.filter(|_| source != ValueSource::DefaultValue))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let all = Compression::value_variants().iter();
        Some(Box::new(all.filter_map(ValueEnum::to_possible_value)))
    }
}

fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(String::from("it is not NAME=VALUE")),
    }
}

fn separator(text: &str) -> Result<String, String> {
    match text {
        "" => Err(String::from("it is empty")),
        text => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::arguments::{Arguments, Command};
    use clap::Parser;

    fn produce(more: &[&str]) -> Result<ProduceArguments, String> {
        let words = ["kzc", "produce", "--topic", "t"];
        match Arguments::try_parse_from(words.iter().chain(more)) {
            Ok(Arguments {
                command: Command::Produce(arguments),
                ..
            }) => Ok(*arguments),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn parses_brokers_or_zookeeper() {
        let arguments = produce(&["--broker", "a:1,[::1]:2"]).unwrap();
        let brokers = ["a:1", "[::1]:2"];
        assert_eq!(arguments.cluster.broker, brokers);
        assert_eq!(arguments.compression, None);
        // Names of the option in Kafka's tools.
        for other in ["--broker-list", "--bootstrap-server"] {
            let arguments = produce(&[other, "a:1,[::1]:2"]).unwrap();
            assert_eq!(arguments.cluster.broker, brokers);
        }
        let arguments = produce(&["--zookeeper", "h:1", "--compression", "lz4"]).unwrap();
        assert_eq!(arguments.cluster.zookeeper.as_deref(), Some("h:1"));
        assert_eq!(arguments.compression, Some(Compression::Lz4));
    }

    #[test]
    fn errors_name_the_invalid_value() {
        for (more, named) in [
            (
                &["--broker", "a:1", "--zookeeper", "h:1"][..],
                "--zookeeper",
            ),
            (&["--broker", ""], "a value is required"),
            (&["--broker", "a:1", "--compression", "zip"], "zip"),
            (&["--broker", "a:1", "--key-separator", ""], "empty"),
            (&["--broker", "a:1", "--keep-partitions"], "--json"),
            (
                &["--json", "--keep-partitions", "--partition", "1"],
                "--partition <N>",
            ),
            (&["--broker", "a:1", "--header", "a"], "not NAME=VALUE"),
        ] {
            let error = produce(more).unwrap_err();
            assert!(error.contains(named), "{more:?}: {error}");
        }
    }
}
