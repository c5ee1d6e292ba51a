//! Refuses a `--config` file that switches off the commits of a named group.
//!
//! Such a file belongs to an application that commits by itself. `kzc consume` would never commit, so each run would
//! print the same messages. We cannot override the key either, because the user may rely on it for a dry run.

use kafka_zk_consumer::ConsumerConfig;

use crate::cli::exit_error::ExitError;
use crate::cli::options::consume_arguments::{CommonArguments, ConsumeArguments};
use crate::cli::printable::printable;

const KEYS: [&str; 2] = ["auto.commit.enable", "enable.auto.commit"];

/// Fails if only the file of `--config` prevents commits. `common` includes the properties from Kafka's console options.
pub(super) fn check_commits(
    config: &ConsumerConfig,
    arguments: &ConsumeArguments,
    common: &CommonArguments,
) -> Result<(), ExitError> {
    // The file of `--consumer.config` is written for the tool, and applies as in Kafka.
    let Some(path) = &common.config else {
        return Ok(());
    };
    let stops_commits = |(key, value): &(String, String)| {
        KEYS.contains(&key.as_str()) && !value.trim().eq_ignore_ascii_case("true")
    };
    let is_explicit = arguments.no_commit || common.properties.iter().any(stops_commits);
    if config.auto_commit_enable() || is_explicit {
        return Ok(());
    }
    Err(ExitError::Usage(printable(&format!(
        "{} switches automatic commits off, so each run of the group would print the same messages; \
         pass --no-commit if you want that, or --property auto.commit.enable=true to commit",
        path.display()
    ))))
}
