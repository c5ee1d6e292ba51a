//! `kzc groups`: lists, describes, exports and deletes groups.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};

use kafka_zk_consumer::admin::{
    GroupAdmin, GroupDescription, GroupMember, GroupPartition, GroupType, TopicSelection,
};
use kafka_zk_consumer::configuration::{GroupCoordination, OffsetsStorage};
use kafka_zk_consumer::for_kzc::{encode_name, map_concurrently, shell_group, shell_option};
use kafka_zk_consumer::{ConsumerConfig, Error, TopicPartition};
use serde::Serialize;

use crate::cli::commands::admin::arguments::{Format, GroupArguments, GroupsCommand};
use crate::cli::commands::admin::changes::{
    Change, print_changes, print_note, print_notes, result,
};
use crate::cli::commands::admin::check::check;
use crate::cli::commands::admin::reset_offsets::reset_offsets;
use crate::cli::commands::admin::skipped_groups::{GroupAccess, SkippedGroups};
use crate::cli::commands::admin::table::{print_lines, print_table};
use crate::cli::commands::admin::topics::find_topics;
use crate::cli::ending::Ending;
use crate::cli::exit_error::ExitError;
use crate::cli::files::offsets_export::{format_csv, format_znodes};
use crate::cli::printable::printable;
use crate::cli::terminal::standard_output::write;

const LIST: &str = "group members partitions unowned lag last_commit type";
const DESCRIBE: &str =
    "group topic partition offset=CURRENT-OFFSET log_end_offset lag owner=CONSUMER-ID last_commit";
const MEMBERS: &str = "group member=CONSUMER-ID host name partitions assignment";

pub(crate) fn groups(command: &GroupsCommand, ending: &Ending) -> Result<(), ExitError> {
    match command {
        GroupsCommand::List {
            groups,
            names,
            format,
        } => list(groups, *names, *format),
        GroupsCommand::Describe {
            groups,
            topic,
            offset_checker,
            members,
            format,
        } => {
            let (config, names) = groups.resolve()?;
            describe(&config, &names, topic, |groups| {
                if *offset_checker {
                    return print_lines(as_offset_checker(groups));
                }
                if *members {
                    let rows = Vec::from_iter(groups.iter().flat_map(member_rows));
                    return print_table(MEMBERS, &rows, *format);
                }
                let rows = groups.iter().flat_map(|it| rows(it, topic.is_empty()));
                print_table(DESCRIBE, &Vec::from_iter(rows), *format)
            })
        }
        GroupsCommand::ExportOffsets { groups, csv } => export(groups, *csv),
        GroupsCommand::ResetOffsets(arguments) => reset_offsets(arguments),
        GroupsCommand::Check(arguments) => check(arguments, ending),
        GroupsCommand::Delete {
            groups,
            topic,
            execute,
            format,
            ..
        } => delete(groups, topic, *execute, *format),
    }
}

/// Prints the groups that can be described, and then fails with the others.
fn describe(
    config: &ConsumerConfig,
    names: &[String],
    topics: &[TopicSelection],
    print: impl FnOnce(&[GroupDescription]) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let (admin, mut skipped) = (GroupAdmin::connect(config)?, SkippedGroups::default());
    let mut groups = skipped.describe(&admin, names)?;
    let mut unseen = Vec::from_iter(topics.iter().map(|it| it.topic.clone()));
    for group in &mut groups {
        unseen.retain(|topic| group.partitions.keys().all(|it| it.topic() != topic));
        group.select(topics);
        print_notes(&group.name, &group.notes());
    }
    skipped.run_then_report(groups.len(), || {
        print(&groups)?;
        check_visible(&admin, unseen)
    })
}

/// Fails for denied `topics`, whose offsets a coordinator omits as if there were none.
pub(super) fn check_visible(admin: &GroupAdmin, topics: Vec<String>) -> Result<(), ExitError> {
    let failures = find_topics(admin, topics).1.into_iter();
    let denials = failures.filter(|it| matches!(it, Error::TopicDenied { .. }));
    ExitError::all(denials.map(ExitError::from))
}

fn list(arguments: &GroupArguments, only_names: bool, format: Format) -> Result<(), ExitError> {
    let (config, names) = arguments.resolve()?;
    let is_limited_by_file = !names.is_empty() && !arguments.is_explicit();
    // A person, or a script that requests names, expects all groups. A monitor wants the lag of the file's group,
    // and cron would mail it the note after each run.
    let expects_all = only_names || (!format.json && io::stderr().is_terminal());
    if is_limited_by_file && expects_all {
        let note = "only this group is listed, because --config sets group.id; to list all, pass --all-groups";
        print_note(config.group_id(), note);
    }
    if only_names {
        list_names(&config, &names)
    } else {
        describe(&config, &names, &[], |groups| {
            print_summaries(groups, format)
        })
    }
}

fn print_summaries(groups: &[GroupDescription], format: Format) -> Result<(), ExitError> {
    print_table(LIST, &Vec::from_iter(groups.iter().map(summary)), format)
}

fn list_names(config: &ConsumerConfig, names: &[String]) -> Result<(), ExitError> {
    let (admin, mut skipped) = (GroupAdmin::connect(config)?, SkippedGroups::default());
    let found = if names.is_empty() {
        skipped.list(&admin)?
    } else {
        let groups = skipped.describe(&admin, names)?;
        groups.into_iter().map(|it| it.name).collect()
    };
    skipped.run_then_report(found.len(), || {
        print_lines(found.iter().map(|it| encode_name(it)))
    })
}

#[derive(Serialize)]
struct GroupRow<'a> {
    group: &'a str,
    members: Option<usize>,
    partitions: usize,
    unowned: Option<usize>,
    lag: Option<i64>,
    last_commit: Option<i64>,
    r#type: String,
}

fn summary(group: &GroupDescription) -> GroupRow<'_> {
    let unowned = group
        .active_partitions()
        .filter(|(_, it)| group.owner_of(it).is_none());
    GroupRow {
        group: &group.name,
        members: member_count(group),
        partitions: group.active_partitions().count(),
        unowned: (!group.hides_members).then_some(unowned.count()),
        lag: group.lag(),
        last_commit: group.last_commit(),
        r#type: group.group_type.to_string(),
    }
}

fn member_count(group: &GroupDescription) -> Option<usize> {
    (!group.hides_members).then_some(group.members.len())
}

/// A partition, an idle member, or a group that has neither.
#[derive(Serialize)]
struct PartitionRow<'a> {
    group: &'a str,
    topic: Option<&'a str>,
    partition: Option<i32>,
    offset: Option<i64>,
    zookeeper_offset: Option<i64>,
    kafka_offset: Option<i64>,
    log_start_offset: Option<i64>,
    log_end_offset: Option<i64>,
    lag: Option<i64>,
    owner: Option<String>,
    host: Option<&'a str>,
    last_commit: Option<i64>,
}

fn rows<'a>(group: &'a GroupDescription, with_idle_members: bool) -> Vec<PartitionRow<'a>> {
    let row = |name: Option<&'a TopicPartition>,
               partition: &GroupPartition,
               member: Option<&'a GroupMember>| PartitionRow {
        group: &group.name,
        topic: name.map(TopicPartition::topic),
        partition: name.map(TopicPartition::partition),
        offset: partition.offset(),
        zookeeper_offset: partition.zookeeper_offset,
        kafka_offset: partition.kafka_offset,
        log_start_offset: partition.log_start,
        log_end_offset: partition.log_end,
        lag: partition.lag(),
        owner: (partition.owner.clone()).or_else(|| member.map(|it| it.id.clone())),
        host: member.and_then(|it| it.host.as_deref()),
        last_commit: partition.last_commit,
    };
    let mut rows = Vec::from_iter(
        group
            .partitions
            .iter()
            .map(|(name, it)| row(Some(name), it, group.owner_of(it))),
    );
    let owners: BTreeSet<_> = group
        .partitions
        .values()
        .filter_map(|it| Some(&group.owner_of(it)?.id))
        .collect();
    let idle = group
        .members
        .iter()
        .filter(|it| with_idle_members && !owners.contains(&it.id));
    rows.extend(idle.map(|it| row(None, &GroupPartition::default(), Some(it))));
    if rows.is_empty() {
        rows.push(row(None, &GroupPartition::default(), None));
    }
    rows
}

#[derive(Serialize)]
struct MemberRow<'a> {
    group: &'a str,
    member: &'a str,
    host: Option<&'a str>,
    name: &'a str,
    partitions: usize,
    assignment: String,
}

fn member_rows(group: &GroupDescription) -> Vec<MemberRow<'_>> {
    let mut owned: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, partition) in &group.partitions {
        if let Some(member) = group.owner_of(partition) {
            owned.entry(&member.id).or_default().push(name.to_string());
        }
    }
    let rows = group.members.iter().map(|member| {
        let owned = owned.remove(member.id.as_str()).unwrap_or_default();
        MemberRow {
            group: &group.name,
            member: &member.id,
            host: member.host.as_deref(),
            name: &member.name,
            partitions: owned.len(),
            assignment: owned.join(","),
        }
    });
    rows.collect()
}

fn as_offset_checker(groups: &[GroupDescription]) -> Vec<String> {
    let line = |[group, topic, partition, offset, end, lag, owner]: [&str; 7]| {
        format!("{group:15} {topic:30} {partition:3} {offset:15} {end:15} {lag:15} {owner}")
    };
    let mut lines = vec![line([
        "Group", "Topic", "Pid", "Offset", "logSize", "Lag", "Owner",
    ])];
    for group in groups {
        for (name, it) in &group.partitions {
            // As in Kafka's tool, whose lag is unknown without an offset.
            let lag = it.offset().and(it.lag());
            let [offset, end, lag] = [it.offset(), it.log_end, lag]
                .map(|number| number.map_or("unknown".into(), |it| it.to_string()));
            let number = name.partition().to_string();
            let owner = it.owner.as_deref().unwrap_or("none");
            lines.push(line([
                &encode_name(&group.name),
                &encode_name(name.topic()),
                &number,
                &offset,
                &end,
                &lag,
                &encode_name(owner),
            ]));
        }
    }
    lines
}

fn export(arguments: &GroupArguments, csv: bool) -> Result<(), ExitError> {
    let (config, names) = arguments.resolve()?;
    let mut skipped = SkippedGroups::default();
    let groups = skipped.describe(&GroupAdmin::connect(&config)?, &names)?;
    for group in &groups {
        print_notes(&group.name, &group.notes());
    }
    let errors = Vec::from_iter(groups.iter().filter_map(incomplete_export_error));
    // A pipe hides the status, so `reset-offsets` would import a part of the named groups with success.
    let is_printed = names.is_empty() || (skipped.is_empty() && errors.is_empty());
    skipped.run_then_report(groups.len(), || {
        if is_printed {
            print_offsets(&groups, csv)?;
        }
        ExitError::all(errors)
    })
}

fn print_offsets(groups: &[GroupDescription], csv: bool) -> Result<(), ExitError> {
    // An offset in ZooKeeper may be older than the unknown one in Kafka.
    let is_known = |it: &&GroupDescription| it.kafka_failure.is_none() && conflict(it).is_none();
    let known = groups.iter().filter(is_known);
    let offsets = known.flat_map(exported_offsets);
    let text = if csv {
        format_csv(offsets, true)?
    } else {
        format_znodes(offsets)?
    };
    write(&text).map(drop)
}

/// Returns the offsets at which `group` continues, and prints a note for each that is not the stored one.
fn exported_offsets(group: &GroupDescription) -> Vec<(&str, &TopicPartition, i64)> {
    let mut offsets = Vec::new();
    for (name, partition) in &group.partitions {
        let Some(mut offset) = partition.offset() else {
            continue;
        };
        // An import fails as a whole for a partition that does not exist.
        if group.is_gone(name) {
            let note = format!(
                "{name}: omitting offset {offset}, because the topic was created again without this partition"
            );
            print_note(&group.name, &note);
            continue;
        }
        // The group continues at the start of a recreated topic. An import would make the old offset look new, so a
        // copy of the group would skip the messages before it. If the start is unknown, 0 skips nothing either.
        if partition.uses_outdated_offset() {
            let start = partition.log_start.unwrap_or(0);
            let note = format!(
                "{name}: exporting the start of the log, {start}, instead of offset {offset}"
            );
            print_note(&group.name, &note);
            offset = start;
        }
        offsets.push((group.name.as_str(), name, offset));
    }
    offsets
}

/// Returns the error for a group of which some offsets are unknown.
fn incomplete_export_error(group: &GroupDescription) -> Option<ExitError> {
    let lacks_topics = group.group_type != GroupType::ZooKeeper && !group.denied_topics.is_empty();
    let denial = lacks_topics.then_some("the brokers deny access to some of its topics");
    let failure = group.kafka_failure.clone().or_else(|| conflict(group));
    let reason = printable(failure.as_deref().or(denial)?);
    let name = encode_name(&group.name);
    Some(ExitError::Runtime(format!(
        "cannot export all offsets of {name}: {reason}"
    )))
}

/// Describes the first partition that has two offsets, between which the settings do not decide.
fn conflict(group: &GroupDescription) -> Option<String> {
    let mut partitions = group.partitions.iter();
    partitions.find_map(|(name, it)| it.describe_conflict(name))
}

#[derive(Serialize)]
struct DeletionDetails {
    members: Option<usize>,
    offsets: usize,
    last_commit: Option<i64>,
}

fn delete(
    arguments: &GroupArguments,
    topics: &[String],
    execute: bool,
    format: Format,
) -> Result<(), ExitError> {
    // A script with an empty list of names must not delete the group of the file that it passes for its login.
    if !arguments.is_explicit() && !arguments.all_groups {
        let text = "no group: pass GROUP, because delete ignores the group.id of --config";
        return Err(ExitError::Usage(text.into()));
    }
    let mut skipped = SkippedGroups::new(GroupAccess::Delete);
    let (config, names) = arguments.require(&mut skipped)?;
    let admin = GroupAdmin::connect(&config)?;
    let mut topics = BTreeSet::from_iter(topics.iter().map(|it| Some(it.as_str())));
    if topics.is_empty() {
        topics.insert(None);
    }
    let mut groups = Vec::new();
    let described = skipped.describe(&admin, &names)?;
    let wanted = described
        .iter()
        .flat_map(|group| topics.iter().map(move |topic| (group, *topic)));
    let check = |(group, topic)| (group, topic, admin.check_delete(group, topic));
    for (group, topic, checked) in map_concurrently(wanted, check) {
        match checked {
            Ok(()) => groups.push((group.clone(), topic)),
            Err(error) => skipped.add(&group.name, &error, ExitError::library(&error)),
        }
    }
    if skipped.aborts_all_changes() {
        groups.clear();
    }
    for &mut (ref mut group, topic) in &mut groups {
        group
            .partitions
            .retain(|it, _| topic.is_none_or(|topic| topic == it.topic()));
        if let Some(topic) = topic.filter(|_| group.partitions.is_empty()) {
            print_note(&group.name, &format!("no offsets of {topic} exist"));
        }
    }
    let deletes_only_znodes = config.group_coordination() == GroupCoordination::ZooKeeper
        && config.offsets_storage() == OffsetsStorage::ZooKeeper;
    let columns = "group topic members offsets last_commit";
    skipped.run_then_report(groups.len(), || {
        // The topics of one group stay in one thread, because their deletions change the same group.
        let by_group = groups.chunk_by(|(one, _), (other, _)| one.name == other.name);
        let rows = map_concurrently(by_group, |parts| {
            let rows = parts
                .iter()
                .map(|(group, topic)| delete_one(&admin, group, *topic, execute));
            Vec::from_iter(rows)
        });
        let rows = Vec::from_iter(rows.into_iter().flatten());
        if deletes_only_znodes {
            for ((group, _), row) in groups.iter().zip(&rows) {
                note_offsets_in_kafka(group, execute && row.error.is_none());
            }
        }
        print_changes(columns, &rows, execute, format)
    })
}

/// Prints a note if `group` has offsets in Kafka, which the deletion of its znodes leaves.
fn note_offsets_in_kafka(group: &GroupDescription, is_deleted: bool) {
    const STORAGE: &str = "--property offsets.storage=kafka";
    let partitions = group.partitions.iter();
    let in_kafka = partitions.filter(|(_, it)| it.kafka_offset.is_some());
    let topics = BTreeSet::from_iter(in_kafka.map(|(name, _)| name.topic()));
    if topics.is_empty() {
        return;
    }
    // Without the znodes, a second deletion would not find these offsets. A reset that names their topics does.
    let advice = if is_deleted {
        let topics = Vec::from_iter(topics.iter().map(|it| shell_option("--topic", it)));
        format!(
            "members that use them continue there; to read from the start instead, \
             run `kzc groups reset-offsets {} {STORAGE} {} --to-earliest --execute` with the same address",
            shell_group(&group.name),
            topics.join(" ")
        )
    } else {
        format!("to delete them too, pass {STORAGE}")
    };
    let note = format!("offsets in Kafka remain, because offsets.storage is not kafka; {advice}");
    print_note(&group.name, &note);
}

/// With `execute`, deletes a group or its offsets of `topic`. Returns the row to print.
fn delete_one<'a>(
    admin: &GroupAdmin,
    group: &'a GroupDescription,
    topic: Option<&'a str>,
    execute: bool,
) -> Change<'a, DeletionDetails> {
    let error = execute
        .then(|| admin.delete(&group.name, topic))
        .and_then(Result::err);
    let partitions = group.partitions.values();
    let offsets = partitions.filter_map(|it| it.zookeeper_offset.or(it.kafka_offset));
    Change {
        group: &group.name,
        topic,
        details: DeletionDetails {
            members: member_count(group),
            offsets: offsets.count(),
            last_commit: group.last_commit(),
        },
        result: result(execute, error.is_some()),
        error: error.map(|it| it.chain()),
    }
}
