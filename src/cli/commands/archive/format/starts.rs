//! Records where the first run of each topic has started.
//!
//! Suppose `--from-time` means offset 500 in partition 0, and the first run is killed before its first commit. Then
//! partition 1 is added. Neither has a receipt, but the next run must read one from 500, and the other from 0.
//!
//! So a run stores the start of a new topic before it reads any message, in two files that never change:
//!
//! 1. The *topic file* `_kzc/TOPIC/start`. It leaves the archive when the user moves the topic's folders away.
//! 2. The next *run file* `_kzc/+N.start`, which lists all new topics of the run, and its filter. This file stays, so
//!    a later run can distinguish a moved topic from a new one. No topic has a `+` in its name.
//!
//! Version 0.3.0 wrote only run files. The next run adds the missing topic files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cli::commands::archive::format::log_fingerprint::LogFingerprint;
use crate::cli::commands::archive::format::receipt::LineOptions;
use crate::cli::commands::archive::format::sealed::{advice_for, read_sealed, seal};
use crate::cli::commands::archive::storage::chain::STATE;
use crate::cli::commands::archive::storage::disk::Disk;
use crate::cli::commands::archive::storage::local_disk::LocalDisk;

/// The name of each topic file.
pub(crate) const START: &str = "start";

/// A run file: the topics that one run has added to the archive. This is stored data.
#[derive(Debug, Deserialize, Serialize)]
struct FirstRun {
    /// The option that has selected the topics, if it was a filter.
    filter: Option<String>,
    topics: BTreeMap<String, TopicStart>,
    /// Whether the run wrote topic files before this file. Only version 0.3.0 did not.
    #[serde(default, rename = "has_own_files")]
    has_topic_files: bool,
}

/// Where the archive of a topic begins. This is stored data.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct TopicStart {
    pub(crate) options: LineOptions,
    /// The identity that the topic had then.
    pub(crate) log: LogFingerprint,
    /// The first offset of each partition that does not start at 0.
    pub(crate) offsets: BTreeMap<i32, i64>,
    /// The partitions whose leader the first run has not reached. An empty receipt records their start later.
    #[serde(default)]
    pub(crate) deferred: BTreeSet<i32>,
    /// The `--from-time` for the deferred partitions. Without it, they start at their oldest message.
    pub(crate) from_time: Option<i64>,
}

impl TopicStart {
    /// Records the first offset of a partition. `None` defers it.
    pub(crate) fn add_partition(&mut self, partition: i32, offset: Option<i64>) {
        match offset {
            Some(0) => {}
            Some(offset) => _ = self.offsets.insert(partition, offset),
            None => _ = self.deferred.insert(partition),
        }
    }

    /// Returns the first offset to archive, or `None` for a deferred partition.
    pub(crate) fn offset(&self, partition: i32) -> Option<i64> {
        let offset = self.offsets.get(&partition).copied().unwrap_or(0);
        (!self.deferred.contains(&partition)).then_some(offset)
    }
}

/// The run files of an archive, oldest first. Topic files are read on demand.
#[derive(Debug)]
pub(crate) struct Starts {
    folder: PathBuf,
    runs: Vec<FirstRun>,
}

impl Starts {
    pub(crate) fn read(root: &Path) -> io::Result<Self> {
        let mut starts = Self {
            folder: root.join(STATE),
            runs: Vec::new(),
        };
        while let Some(run) = read_sealed(&LocalDisk, &starts.next_run_file_path())? {
            starts.runs.push(run);
        }
        Ok(starts)
    }

    /// Whether there is no run file, as in a new archive.
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Returns `None` if `topic` has no topic file.
    pub(crate) fn read_topic_file(&self, topic: &str) -> io::Result<Option<TopicStart>> {
        read_sealed(&LocalDisk, &self.topic_file_path(topic))
    }

    /// Whether a run file proves that `topic` once had a topic file. If that is gone, the user has moved the topic.
    pub(crate) fn had_topic_file(&self, topic: &str) -> bool {
        self.runs
            .iter()
            .any(|it| it.has_topic_files && it.topics.contains_key(topic))
    }

    /// Returns the start of `topic` in the newest run file that lists it.
    pub(crate) fn listed(&self, topic: &str) -> Option<&TopicStart> {
        self.runs.iter().rev().find_map(|run| run.topics.get(topic))
    }

    /// Returns the default `isolation.level` of a run: that of the archive, or `read_committed` for a new one.
    pub(crate) fn isolation_level(&self, is_selected: impl Fn(&str) -> bool) -> &'static str {
        match self.stored_options(is_selected) {
            Some(options) if !options.read_committed => "read_uncommitted",
            _ => "read_committed",
        }
    }

    /// Returns the options of the first selected topic. If all selected topics are new, any other topic counts.
    fn stored_options(&self, is_selected: impl Fn(&str) -> bool) -> Option<LineOptions> {
        let mut topics = BTreeMap::from_iter(self.runs.iter().flat_map(|it| &it.topics));
        if topics.keys().any(|it| is_selected(it)) {
            topics.retain(|it, _| is_selected(it));
        }
        for (topic, listed) in &topics {
            // We can ignore a damaged file here, because `Preparation` reports it.
            if let Ok(Some(start)) = self.read_topic_file(topic) {
                return Some(start.options);
            }
            if !self.had_topic_file(topic) {
                return Some(listed.options);
            }
        }
        // All these topics were moved away, so only their former options are left.
        topics.values().next().map(|it| it.options)
    }

    /// Fails unless a run file lists `topic`. Call it for a topic with receipts, which are written after that file.
    pub(crate) fn require_listed(&self, topic: &str) -> io::Result<()> {
        if self.listed(topic).is_some() {
            return Ok(());
        }
        let path = self.next_run_file_path();
        Err(io::Error::other(format!(
            "{}, with the start of {topic}, is missing; {}",
            path.display(),
            advice_for(&path)
        )))
    }

    /// Whether an earlier run had this filter.
    pub(crate) fn has_filter(&self, filter: &str) -> bool {
        let mut filters = self.runs.iter().map(|it| it.filter.as_deref());
        filters.any(|it| it == Some(filter))
    }

    /// Writes the topic file unless it exists. Returns the stored start, which can be that of another worker.
    pub(crate) fn create_topic_file(
        &self,
        topic: &str,
        start: &TopicStart,
    ) -> io::Result<TopicStart> {
        if let Some(stored) = self.read_topic_file(topic)? {
            return Ok(stored);
        }
        let folder = self.folder.join(topic);
        LocalDisk.create_folder(&folder)?;
        let winner = self.create_once(&self.topic_file_path(topic), start)?;
        LocalDisk.sync_folder(&folder).map(|()| winner)
    }

    /// Writes a run file, unless the earlier ones cover `filter` and `topics`. The topic files must exist.
    pub(crate) fn append_run_file(
        &mut self,
        filter: Option<&str>,
        topics: &BTreeMap<String, TopicStart>,
    ) -> io::Result<()> {
        let mut run = FirstRun {
            filter: filter.map(str::to_owned),
            topics: topics.clone(),
            has_topic_files: true,
        };
        loop {
            run.topics.retain(|it, _| !self.had_topic_file(it));
            if run.topics.is_empty() && filter.is_none_or(|it| self.has_filter(it)) {
                return Ok(());
            }
            // Another worker can take this number first. The next iteration then writes the topics that its file lacks.
            let winner = self.create_once(&self.next_run_file_path(), &run)?;
            self.runs.push(winner);
        }
    }

    /// Creates a file unless it exists, and returns its content.
    ///
    /// We write a draft and link it, because a hard link appears with its whole content and never replaces a file.
    fn create_once<T: Serialize + DeserializeOwned>(
        &self,
        path: &Path,
        value: &T,
    ) -> io::Result<T> {
        let disk = LocalDisk;
        let draft = self.folder.join(format!("+{}.draft", Uuid::new_v4()));
        let stored = disk.store(&draft, &seal(value)?);
        let linked = stored.and_then(|()| disk.link(&draft, path));
        disk.remove(&draft)?;
        // The link fails if another worker was first, so its error matters only if there is no file.
        match read_sealed(&disk, path)? {
            Some(winner) => disk.sync_folder(&self.folder).map(|()| winner),
            None => linked.and(Err(io::ErrorKind::NotFound.into())),
        }
    }

    fn topic_file_path(&self, topic: &str) -> PathBuf {
        self.folder.join(topic).join(START)
    }

    fn next_run_file_path(&self) -> PathBuf {
        self.folder.join(format!("+{}.start", self.runs.len()))
    }
}
