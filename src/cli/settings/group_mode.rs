//! Chooses the group of a run, and overrides the keys that do not suit a temporary one.

use std::hash::{BuildHasher, Hasher, RandomState};

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::configuration::{OffsetsStorage, PartitionAssignmentStrategy};

use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::settings::builder_values::{parsed_value, value};

pub(crate) const GROUP: &str = "group.id";
const AUTO_COMMIT: &str = "auto.commit.enable";
const COMMIT_INTERVAL: &str = "auto.commit.interval.ms";
const STRATEGY: &str = "partition.assignment.strategy";

/// The kind of group that a run uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupMode {
    /// The group of `--group` or `group.id`. Its offsets outlast the run.
    Named,
    /// A group with a random name, which is deleted after the run. Its rebalances find new partitions.
    Temporary,
    /// The run stores nothing, and does not join its random `group.id`. A topic that is created again ends it.
    NoGroup,
}

/// Returns the id that the `groups` of the command line agree on, or else that of the file.
///
/// Each entry is a flag and its value, such as `("--group", "a")`. Unlike in Kafka 1.1.1, the flags override the file,
/// so that a run can use a consumer's login without joining its group.
pub(crate) fn configured_group(
    builder: &ConsumerConfigBuilder,
    groups: &[(String, String)],
) -> Result<Option<String>, ExitError> {
    let Some(((flag, text), others)) = groups.split_first() else {
        return Ok(builder.get(GROUP).map(|it| it.trim().to_owned()));
    };
    // Different texts can name the same group, so compare them with their variables replaced.
    let id =
        |text: &str| value(&builder.clone().group_id(text), GROUP).map(Option::unwrap_or_default);
    for (other_flag, other) in others.iter().filter(|(_, other)| other != text) {
        let (id, other) = (id(text)?, id(other)?);
        if id != other {
            return Err(ExitError::Usage(format!(
                "{flag} is `{}`, but {other_flag} is `{}`",
                printable(&id),
                printable(&other)
            )));
        }
    }
    Ok(Some(text.trim().to_owned()))
}

/// Sets `group.id` to `name`, or else to a temporary name that begins with `prefix`.
pub(crate) fn with_group(
    builder: ConsumerConfigBuilder,
    name: Option<String>,
    prefix: &str,
) -> (ConsumerConfigBuilder, GroupMode) {
    match name {
        Some(name) => (builder.group_id(name), GroupMode::Named),
        None => (
            builder.group_id(temporary_name(prefix)),
            GroupMode::Temporary,
        ),
    }
}

/// As [`with_group`], but also adjusts the keys that a temporary group needs in order to read.
pub(crate) fn with_reading_group(
    builder: ConsumerConfigBuilder,
    name: Option<String>,
    prefix: &str,
) -> Result<(ConsumerConfigBuilder, GroupMode), ExitError> {
    let (mut builder, group) = with_group(builder, name, prefix);
    if group == GroupMode::Named {
        return Ok((builder, group));
    }
    if parsed_value(&builder, "offsets.storage")? == Some(OffsetsStorage::Kafka) {
        // Old brokers cannot delete offsets, so a temporary group stores its offsets in ZooKeeper.
        builder = builder.offsets_storage(OffsetsStorage::ZooKeeper);
    }
    if let Some(list) = value(&builder, STRATEGY)?
        && list.parse::<PartitionAssignmentStrategy>().is_err()
    {
        // The list is for the application's group, and may have no supported assignor.
        builder = builder.set(STRATEGY, format!("{list},range"));
    }
    Ok((builder, group))
}

/// Overrides the keys that switch commits off, which are meant for the application's group.
///
/// Without offsets, a rebalance of a temporary group would repeat or skip messages.
pub(crate) fn with_commits(mut builder: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    builder.remove("enable.auto.commit");
    builder.remove("auto.commit.enabled");
    if matches!(parsed_value(&builder, AUTO_COMMIT), Ok(Some(false))) {
        builder.remove(AUTO_COMMIT);
        // An interval of 0 is valid without commits, but can be an error with them.
        if matches!(parsed_value(&builder, COMMIT_INTERVAL), Ok(Some(0))) {
            builder.remove(COMMIT_INTERVAL);
        }
    }
    builder
}

/// Returns the name of a temporary group, with 64 random bits.
///
/// Killed consumers leave their groups with offsets. A run that took such a name would skip messages, and then delete
/// that group.
fn temporary_name(prefix: &str) -> String {
    format!("{prefix}-{}", RandomState::new().build_hasher().finish())
}
