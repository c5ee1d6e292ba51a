//! `kzc groups check`: verifies that each partition has a leader and a live owner.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka_zk_consumer::admin::{
    GroupAdmin, GroupDescription, GroupMonitor, PartitionHealth, PartitionStatus,
};
use kafka_zk_consumer::json_object::JsonObject;
use kafka_zk_consumer::quoting::encode_name;

use crate::cli::commands::admin::arguments::CheckArguments;
use crate::cli::commands::admin::changes::{print_note, print_notes};
use crate::cli::commands::admin::skipped_groups::SkippedGroups;
use crate::cli::commands::admin::table::print_table;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::warning_kind::{WarningKind, warning};

const PAUSE: Duration = Duration::from_secs(1);

const ONLY_OWNERS: &str =
    "each partition has a leader and a live owner; to detect a member that hangs, pass --progress";

const UNKNOWN_PROGRESS: &str =
    "the progress is unknown, because another group has failed first; check this group alone";

/// A group with the partitions that are not known to pass.
type CheckedGroup = (GroupDescription, Vec<PartitionHealth>);

pub(super) fn check(arguments: &CheckArguments, ending: &Ending) -> Result<(), ExitError> {
    let (config, names) = arguments.groups.resolve()?;
    let admin = GroupAdmin::connect(&config)?;
    let start = Instant::now();
    let mut monitors = BTreeMap::new();
    let mut sample = |group: GroupDescription| {
        let new = GroupMonitor::new(config.auto_commit_interval(), Duration::ZERO);
        let mut rows = monitors
            .entry(group.name.clone())
            .or_insert(new)
            .sample(&group, Instant::now());
        rows.retain(|it| {
            it.status == PartitionStatus::Stop
                || (arguments.progress && it.status != PartitionStatus::Ok)
        });
        (group, rows)
    };
    loop {
        let may_wait = start.elapsed().as_secs() < arguments.wait.into();
        let mut skipped = SkippedGroups::default();
        match skipped.describe(&admin, &names) {
            Ok(groups) if groups.is_empty() && !skipped.is_empty() && !skipped.is_transient => {
                return skipped.after(&groups, || Ok(()));
            }
            Ok(_) if may_wait && skipped.is_transient => {}
            Err(error) if may_wait && error.is_retriable() => {
                warning!(WarningKind::Retry, "{}", error.chain())
            }
            groups => {
                let mut groups = groups?;
                // Otherwise a check of all groups would fail on every cluster with Kafka Connect.
                groups.retain(|it| it.group_type.has_offsets() || !names.is_empty());
                let groups: Vec<CheckedGroup> = groups.into_iter().map(&mut sample).collect();
                let has_failed =
                    groups.is_empty() || groups.iter().any(|it| problem(it, arguments).is_some());
                let is_certain = groups.iter().all(is_known);
                if (has_failed && !may_wait) || (!has_failed && is_certain) {
                    return skipped.after(&groups, || report(&groups, arguments));
                }
            }
        }
        ending.pause(PAUSE);
    }
}

/// Returns whether the samples so far decide the status of each partition.
fn is_known((_, rows): &CheckedGroup) -> bool {
    rows.iter().all(|it| it.status != PartitionStatus::Unknown)
}

fn problem((group, rows): &CheckedGroup, arguments: &CheckArguments) -> Option<String> {
    if let Some(member) = group.incompatible_members.first() {
        let member = encode_name(member);
        return Some(format!(
            "member {member} cannot share the group with the others"
        ));
    }
    let bad = rows
        .iter()
        .filter(|it| it.status <= PartitionStatus::Stall)
        .count();
    match group.active_partitions().count() {
        0 => Some("the group reads no partition".into()),
        all if bad > 0 => Some(format!("{bad} of {all} partitions are unhealthy")),
        _ if group.hides_members && !arguments.progress => {
            Some("the owners are unknown; pass --progress".into())
        }
        _ => None,
    }
}

fn report(groups: &[CheckedGroup], arguments: &CheckArguments) -> Result<(), ExitError> {
    if groups.is_empty() {
        return Err(ExitError::Unhealthy(
            "no group exists; groups in ZooKeeper need --zookeeper with their chroot, \
             and others --bootstrap-server"
                .into(),
        ));
    }
    let (mut rows, mut problems) = (Vec::new(), Vec::new());
    for checked @ (group, partitions) in groups {
        print_notes(&group.name, &group.notes());
        for it in partitions.iter().filter(|it| it.reason.is_some()) {
            rows.push(
                JsonObject::new()
                    .with("group", group.name.as_str())
                    .with("topic", it.topic_partition.topic())
                    .with("partition", it.topic_partition.partition())
                    .with("status", it.status.to_string())
                    .with("lag", it.partition.lag())
                    .with("owner", it.partition.owner.clone())
                    .with("reason", it.reason.clone()),
            );
        }
        match problem(checked, arguments) {
            Some(problem) => problems.push(format!("{}: {problem}", encode_name(&group.name))),
            None if !is_known(checked) => print_note(&group.name, UNKNOWN_PROGRESS),
            None if arguments.progress => print_note(&group.name, "all partitions are healthy"),
            None => print_note(&group.name, ONLY_OWNERS),
        }
    }
    if !rows.is_empty() {
        let columns = "group topic partition status lag owner=CONSUMER-ID reason";
        print_table(columns, &rows, arguments.format)?;
    }
    problems
        .is_empty()
        .then_some(())
        .ok_or_else(|| ExitError::Unhealthy(problems.join("; ")))
}
