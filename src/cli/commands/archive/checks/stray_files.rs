//! Finds visible files past the last receipt of their partition, as after `_kzc` was restored from a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

use kafka_zk_consumer::TopicPartition;

use crate::cli::commands::archive::format::file_name::{is_day_folder, origin};
use crate::cli::commands::archive::storage::chain::{Chain, STATE};
use crate::cli::commands::archive::storage::disk::Disk;
use crate::cli::printable::printable;

/// An error with a printable line for each file.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct StrayFiles(String);

/// Fails with all such files of `topic`. A run would repeat their messages, and a restore would omit them.
pub(crate) fn refuse_stray_files<D: Disk + Clone>(
    disk: &D,
    root: &Path,
    topic: &str,
) -> io::Result<()> {
    let top = root.join(topic);
    let (mut folders, mut lines) = (vec![top.clone()], Vec::new());
    let mut ends = BTreeMap::new();
    while let Some(folder) = folders.pop() {
        let names = match disk.list(&folder) {
            // A file of the owner can have the name of a day.
            Err(error) if error.kind() == ErrorKind::NotADirectory && folder != top => continue,
            names => names?,
        };
        let days = names.iter().filter(|it| folder == top && is_day_folder(it));
        folders.extend(days.map(|it| folder.join(it)));
        let files = || names.iter().filter_map(|it| Some((it, origin(it)?)));
        let is_past = |ends: &BTreeMap<i32, i64>, (number, start): (i32, i64)| {
            ends.get(&number).is_none_or(|end| start >= *end)
        };
        let candidates = files().filter(|(_, it)| is_past(&ends, *it));
        // After the listing, because another worker can add a receipt and its files at any time.
        for number in BTreeSet::from_iter(candidates.map(|(_, (number, _))| number)) {
            let mut chain = Chain::new(disk.clone(), root, TopicPartition::new(topic, number));
            chain.refresh(0)?;
            ends.extend(chain.last().map(|it| (number, it.end)));
        }
        for (name, _) in files().filter(|(_, it)| is_past(&ends, *it)) {
            lines.push(printable(&format!(
                "the receipt of {} is missing",
                folder.join(name).display()
            )));
        }
    }
    if lines.is_empty() {
        return Ok(());
    }
    lines.sort();
    lines.push(format!(
        "these files of topic {topic} are newer than {STATE}; restore a newer backup of {STATE}, or move them all out \
         of the archive and keep them, because a run stores again only what the log still has; omit --from-time and \
         --from-group in that run"
    ));
    Err(io::Error::other(StrayFiles(lines.join("\n"))))
}
