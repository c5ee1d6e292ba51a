//! The command line of `kzc archive`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use kafka_zk_consumer::{Error, TopicFilter};

use crate::cli::commands::admin::arguments::ClusterOptions;
use crate::cli::commands::archive::format::compression::FileCompression;
use crate::cli::commands::consume::json_lines::ValueForm;
use crate::cli::options::headings;
use crate::cli::options::time_parsers::time;
use crate::cli::options::value_parsers::within;

// The generated usage would combine --print with options that it rejects.
pub(crate) const ARCHIVE_USAGE: &str = "\
kzc archive <DIR> <--topic <TOPIC>|--whitelist <REGEX>|--blacklist <REGEX>> [OPTIONS]
       kzc archive <DIR> --verify [--topic <TOPIC>] [--allow-moved] [--json]
       kzc archive <DIR> --print --topic <TOPIC> [--allow-moved]";

pub(crate) const ARCHIVE_EXAMPLE: &str = "\
Examples:
  kzc archive /data/kafka --zookeeper localhost:2181 --topic orders
  kzc archive /data/kafka --bootstrap-server localhost:9092 \\
      --whitelist 'events-.*' --by-day --values json
  kzc archive /data/kafka --verify
  kzc archive /data/kafka --print --topic orders

Each run stores what is new since the last one. Any number of runs can work
on one folder at the same time, and each can be killed at any moment.
Status 0 proves that every message that existed at the start is stored,
up to the first open transaction of each partition. A warning names such a
transaction, and a later run stores the messages from there on. Aborted messages
are omitted, unless the first run has isolation.level=read_uncommitted.

Each worker waits for the others, and takes over from one that was killed, or
has made no progress for stop.wait.ms. Added partitions, and new topics of a
filter, are stored from offset 0.

A missing topic stops the first run, because its name may be misspelt. A tool
from before Kafka 2.8 that adds partitions, such as CMAK, gives the topic a new
id, so that it seems created again; docs/archive.md#recovery has the advice.

docs/archive.md#queries shows how DuckDB reads the files. A key that is not
UTF-8 is in `key_base64`: add `key_base64: 'text'` to the columns, and select
`coalesce(encode(key), from_base64(key_base64))` instead of `key`.
This query includes JSON values that have a line break:

duckdb -c \"
  select sum((coalesce(value_json,
    try(decode(from_base64(value_base64))::json))->>'amount')::double)
  from read_json('/data/kafka/orders/**/*.jsonl*',
    columns = {value_json: 'json', value_base64: 'text'})\"

In pandas, install `zstandard`, and read each file with
`pd.read_json(file, lines=True, dtype=False)`, or the key \"007\" becomes the
number 7.";

/// The options that only a run has. `--verify` must not be mistaken for a run with a check.
const OF_A_RUN: [&str; 14] = [
    "whitelist",
    "blacklist",
    "zookeeper",
    "bootstrap_server",
    "config",
    "properties",
    "compression",
    "by_day",
    "max_file_bytes",
    "streams",
    "from_time",
    "from_group",
    "values",
    "summary_json",
];

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("action").required(true).multiple(true))]
#[command(group = ArgGroup::new("selection").args(["topic", "whitelist", "blacklist"]))]
#[command(group = ArgGroup::new("reading").args(["verify", "print"]))]
pub(crate) struct ArchiveArguments {
    /// Folder of the archive; created if it does not exist
    #[arg(value_name = "DIR")]
    pub(super) folder: PathBuf,

    #[command(flatten)]
    pub(super) cluster: ClusterOptions,

    /// Topic to store, verify or print, by its exact name; may be repeated
    #[arg(long, group = "action")]
    pub(super) topic: Vec<String>,

    /// Store all topics whose name matches
    #[arg(long, group = "action", alias = "include", value_name = "REGEX", help_heading = headings::SELECTION)]
    pub(super) whitelist: Option<String>,

    /// Store all topics whose name does not match
    #[arg(long, group = "action", value_name = "REGEX", help_heading = headings::SELECTION)]
    pub(super) blacklist: Option<String>,

    /// Compression of the files
    ///
    /// For Spark, choose gzip, because PySpark 3.5 from pip cannot read zstd.
    #[arg(long, value_name = "CODEC", value_enum, default_value_t, help_heading = headings::FILES)]
    pub(super) compression: FileCompression,

    /// Write a folder for each day of the timestamps, in UTC
    ///
    /// All runs of a topic must agree on this option.
    ///
    /// To write few files, each stream keeps up to 256 MiB of lines in a temporary file in `_kzc`, and begins new files
    /// when that is full.
    #[arg(long, help_heading = headings::FILES)]
    pub(super) by_day: bool,

    /// Form of the values in the lines
    ///
    /// All runs of a topic must agree on this option.
    ///
    /// Each line has every field. An unused one is null, or "" if it is for base64, and `tombstone` distinguishes a null
    /// value from an empty one.
    ///
    /// `value_json` has the bytes of the value unchanged, so the value `null`, and JSON with line breaks or with spaces
    /// around it, go to `value_base64`. So does JSON for which DuckDB or pandas would refuse the whole file, such as an
    /// integer above 64 bits. For lines above 16 MiB, raise DuckDB's `maximum_object_size`.
    #[arg(long, value_name = "FORM", value_enum, default_value = "text", help_heading = headings::FILES)]
    pub(super) values: ValueForm,

    /// Begin a new file after about this many uncompressed bytes
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, default_value = "268435456", value_parser = within(1..=u64::MAX), help_heading = headings::FILES)]
    pub(super) max_file_bytes: u64,

    /// Partitions in work at a time; by default one for each core, and up to 32 more that wait for the disk
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = within(1..=1000_usize))]
    pub(super) streams: Option<usize>,

    /// Begin the first run at the first message of this time
    ///
    /// A time as for kzc consume. The option applies only to a new archive, so a topic that comes later is stored whole.
    ///
    /// Before Kafka 0.10.1, or if messages have no timestamps, the run can begin a whole segment of the log too early.
    /// It can then also miss that messages of that time have expired.
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time, help_heading = headings::POSITION)]
    pub(super) from_time: Option<i64>,

    /// Begin the first run at the offsets of this group
    ///
    /// The group is not changed. The option applies only to a new archive, so a topic that comes later is stored whole.
    /// If the group has different offsets in ZooKeeper and Kafka, pass its property file with --config.
    #[arg(long, value_name = "GROUP", conflicts_with = "from_time", help_heading = headings::POSITION)]
    pub(super) from_group: Option<String>,

    /// Compare the files with their receipts; needs no broker
    ///
    /// The status is 3 if a file is missing, changed or without a receipt.
    ///
    /// Lost ranges are listed, but do not change the status. The check covers all topics, or those of --topic, and
    /// ignores other names that begin with `_` or `.`, such as `_SUCCESS`.
    ///
    /// A run and --print ignore all names that no run could have written, such as your own
    /// `orders/2026-11.jsonl.gz`. --verify still reports that file, because it has no receipt and a query of the folder
    /// reads it too, so keep it outside the archive.
    #[arg(long, group = "action", conflicts_with_all = OF_A_RUN, help_heading = headings::RESTORE)]
    pub(super) verify: bool,

    /// Print the lines of --topic for a restore; needs no broker
    ///
    /// Each partition is in the order of its offsets. A missing or changed file is an error before the first line.
    /// The command needs no temporary files, and less than 150 MiB of memory.
    ///
    /// Restore with `kzc produce --compression`, or a message that its first producer has compressed can exceed
    /// max.message.bytes.
    #[arg(long, requires = "topic", conflicts_with = "json", conflicts_with_all = OF_A_RUN, help_heading = headings::RESTORE)]
    pub(super) print: bool,

    /// Let --verify and --print accept missing files
    #[arg(long, requires = "reading", conflicts_with_all = OF_A_RUN, help_heading = headings::RESTORE)]
    pub(super) allow_moved: bool,

    /// Print the summary as a JSON object
    ///
    /// A run and --verify print `messages`, `files`, `bytes`, `receipts` and `lost`; a run adds `partitions` and
    /// `errors`, and --verify the lists `missing`, `staged`, `changed`, `unknown` and `damaged`.
    #[arg(long, help_heading = headings::OUTPUT)]
    pub(super) json: bool,

    /// Write the counts, positions and warnings of the run as JSON
    ///
    /// The file is also written after a failure, with its reasons. Its status is null until the run ends.
    ///
    /// `messages`, `files`, `bytes`: the commits of this worker.
    ///
    /// `base64_values`: the number of those messages with bytes in `value_base64`, which a query of the values omits.
    ///
    /// `position`: the offset at which the next run continues; the lag is `log_end` minus `position`.
    ///
    /// `log_end`, `stable_end`: the end of the log at the start of the run; with `read_committed`, the second stops at
    /// an open transaction.
    ///
    /// `last_timestamp`: the timestamp of the last archived message.
    ///
    /// `new_topics`: the topics that the run has begun; an old topic here has lost its receipts.
    ///
    /// `deleted_topics`: the stored topics of a filter that were deleted since the last run.
    ///
    /// `lost`, `errors`: the lost ranges, and the errors of topics and partitions.
    ///
    /// An unknown value is null.
    #[arg(long, value_name = "FILE", help_heading = headings::OUTPUT)]
    pub(super) summary_json: Option<PathBuf>,

    /// Print only urgent warnings, unless the run fails
    ///
    /// The results of --json and --print still go to standard output. A run prints no summary, but reports a deleted
    /// topic or another possible loss, and a topic that starts again. --print still reports lost ranges.
    #[arg(short, long, help_heading = headings::OUTPUT)]
    pub(crate) quiet: bool,
}

impl ArchiveArguments {
    /// Returns the filter, and the text by which the archive recognises it.
    pub(super) fn filter(&self) -> Result<Option<(TopicFilter, String)>, Error> {
        let (option, filter) = match (&self.whitelist, &self.blacklist) {
            (Some(regex), _) => ("whitelist", TopicFilter::whitelist(regex)?),
            (None, Some(regex)) => ("blacklist", TopicFilter::blacklist(regex)?),
            (None, None) => return Ok(None),
        };
        let text = format!("{option} {}", filter.regex());
        Ok(Some((filter, text)))
    }
}
