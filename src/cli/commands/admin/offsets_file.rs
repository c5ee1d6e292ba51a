//! Reads the file of `reset-offsets --from-file`.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use kafka_zk_consumer::{ResetTarget, TopicPartition};

use crate::cli::exit_error::ExitError;

/// Groups with their new offsets.
type Targets = Vec<(String, ResetTarget)>;

/// Returns the offsets for each of `groups`, or without any for the groups in the file.
pub(super) fn read_offsets(path: &Path, groups: &[String]) -> Result<Targets, ExitError> {
    let (name, text) = match path.to_str() {
        Some("-") => ("standard input".into(), io::read_to_string(io::stdin())),
        _ => (path.to_string_lossy(), fs::read_to_string(path)),
    };
    text.map_err(|error| error.to_string())
        .and_then(|text| parse(&text, groups))
        .map_err(|reason| ExitError::Usage(format!("{name}: {reason}")))
}

fn parse(text: &str, groups: &[String]) -> Result<Targets, String> {
    let mut found: BTreeMap<&str, BTreeMap<TopicPartition, i64>> = BTreeMap::new();
    for (number, line) in (1_usize..)
        .zip(text.lines().map(str::trim))
        .filter(|(_, it)| !it.is_empty())
    {
        let invalid = |reason: &str| format!("line {number}: {reason}");
        let formats =
            "neither /consumers/GROUP/offsets/TOPIC/PARTITION:OFFSET nor TOPIC,PARTITION,OFFSET";
        let (group, partition, offset) = parse_line(line).ok_or_else(|| invalid(formats))?;
        if group.is_empty() && groups.is_empty() {
            return Err(invalid("the line has no group; pass GROUP"));
        }
        if found
            .entry(group)
            .or_default()
            .insert(partition.clone(), offset)
            .is_some()
        {
            return Err(invalid(&format!("a second offset of {partition}")));
        }
        if found.len() > 1 && !groups.is_empty() {
            return Err(invalid("a second group; with GROUP, only one is allowed"));
        }
    }
    let first = found.values().next().ok_or("the file has no offsets")?;
    Ok(match groups {
        [] => found
            .into_iter()
            .map(|(group, it)| (group.to_owned(), ResetTarget::Offsets(it)))
            .collect(),
        groups => groups
            .iter()
            .map(|it| (it.clone(), ResetTarget::Offsets(first.clone())))
            .collect(),
    })
}

/// Returns the group, which may be empty, the partition and the offset.
fn parse_line(line: &str) -> Option<(&str, TopicPartition, i64)> {
    let (group, topic, (partition, offset)) = match line.strip_prefix("/consumers/") {
        Some(path) => {
            let (parent, node) = path.rsplit_once('/')?;
            let (group, topic) = parent.rsplit_once("/offsets/")?;
            (group, topic, node.split_once(':')?)
        }
        None => {
            let (topic, numbers) = line.split_once(',')?;
            ("", topic.trim_matches('"'), numbers.split_once(',')?)
        }
    };
    let (partition, offset) = (partition.trim().parse().ok()?, offset.trim().parse().ok()?);
    (partition >= 0 && offset >= 0).then(|| (group, TopicPartition::new(topic, partition), offset))
}
