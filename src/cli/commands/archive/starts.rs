//! Records where the first run of each topic has started, in `_kzc/T/start`.
//!
//! Without this, a partition without a receipt could be an added one, or one that a killed first run has not reached.
//! The first must be read from offset 0, and the second from `--from-time`.
//!
//! `_kzc/+N.start` lists the topics and the filter of a first run; no topic can have such a name. A listed topic whose
//! own file is gone was moved away, and starts again. Version 0.3.0 wrote only the lists.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cli::commands::archive::chain::STATE;
use crate::cli::commands::archive::disk::Disk;
use crate::cli::commands::archive::local_disk::LocalDisk;
use crate::cli::commands::archive::log_mark::LogMark;
use crate::cli::commands::archive::receipt::LineOptions;
use crate::cli::commands::archive::sealed::{RESTORE, read_sealed, seal};

/// The name of the own file of a topic.
pub(super) const START: &str = "start";

/// The topics that one run has added to the archive. This is stored data.
#[derive(Debug, Deserialize, Serialize)]
struct FirstRun {
    /// The option that has selected the topics, if it was a filter.
    filter: Option<String>,
    topics: BTreeMap<String, TopicStart>,
    /// Whether each of the topics has got its own file before.
    #[serde(default)]
    has_own_files: bool,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct TopicStart {
    pub(super) options: LineOptions,
    pub(super) log: LogMark,
    /// The first offset of each partition that does not start at 0.
    pub(super) offsets: BTreeMap<i32, i64>,
    /// The partitions whose leader the first run has not reached. An empty receipt records their start later.
    #[serde(default)]
    pub(super) deferred: BTreeSet<i32>,
    /// The time at which those start, instead of their oldest message.
    pub(super) from_time: Option<i64>,
}

impl TopicStart {
    /// Returns `None` for a deferred partition.
    pub(super) fn offset(&self, partition: i32) -> Option<i64> {
        let offset = self.offsets.get(&partition).copied().unwrap_or(0);
        (!self.deferred.contains(&partition)).then_some(offset)
    }
}

/// All first runs of an archive.
#[derive(Debug)]
pub(super) struct Starts {
    folder: PathBuf,
    runs: Vec<FirstRun>,
}

impl Starts {
    pub(super) fn read(root: &Path) -> io::Result<Self> {
        let (folder, runs) = (root.join(STATE), Vec::new());
        let mut starts = Self { folder, runs };
        while let Some(run) = read_sealed(&LocalDisk, &starts.next_path())? {
            starts.runs.push(run);
        }
        Ok(starts)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Reads the own file of `topic`.
    pub(super) fn own(&self, topic: &str) -> io::Result<Option<TopicStart>> {
        read_sealed(&LocalDisk, &self.own_path(topic))
    }

    pub(super) fn had_own(&self, topic: &str) -> bool {
        self.runs
            .iter()
            .any(|it| it.has_own_files && it.topics.contains_key(topic))
    }

    pub(super) fn listed(&self, topic: &str) -> Option<&TopicStart> {
        self.runs.iter().rev().find_map(|run| run.topics.get(topic))
    }

    /// Returns the isolation level of the selected topics, or else of all. A new archive omits aborted messages.
    pub(super) fn isolation_level(&self, is_selected: impl Fn(&str) -> bool) -> &'static str {
        let mut topics = BTreeMap::from_iter(self.runs.iter().flat_map(|it| &it.topics));
        if topics.keys().any(|it| is_selected(it)) {
            topics.retain(|it, _| is_selected(it));
        }
        // The run reports a damaged file. A topic that was moved away counts only if no other is left.
        let own = |name| self.own(name).ok().flatten().map(|it| it.options);
        let kept = topics
            .iter()
            .filter_map(|(name, it)| own(name).or((!self.had_own(name)).then_some(it.options)));
        match kept.chain(topics.values().map(|it| it.options)).next() {
            Some(options) if !options.read_committed => "read_uncommitted",
            _ => "read_committed",
        }
    }

    /// Fails unless a first run has `topic`, for which receipts exist.
    pub(super) fn require(&self, topic: &str) -> io::Result<()> {
        let missing = || {
            let path = self.next_path();
            io::Error::other(format!(
                "{}, with the start of {topic}, is missing; {RESTORE}",
                path.display()
            ))
        };
        self.listed(topic).map(drop).ok_or_else(missing)
    }

    /// Whether an earlier run had this filter, so that its further topics are new in the cluster.
    pub(super) fn has_filter(&self, filter: &str) -> bool {
        let mut filters = self.runs.iter().map(|it| it.filter.as_deref());
        filters.any(|it| it == Some(filter))
    }

    /// Gives `topic` its own file. Returns `start`, or that of another worker which was first.
    pub(super) fn settle(&self, topic: &str, start: &TopicStart) -> io::Result<TopicStart> {
        if let Some(own) = self.own(topic)? {
            return Ok(own);
        }
        let folder = self.folder.join(topic);
        LocalDisk.create_folder(&folder)?;
        let winner = self.commit(&self.own_path(topic), start)?;
        LocalDisk.sync_folder(&folder).map(|()| winner)
    }

    /// Adds the filter and the settled `topics` to the lists, unless they have them.
    pub(super) fn list(
        &mut self,
        filter: Option<&str>,
        topics: &BTreeMap<String, TopicStart>,
    ) -> io::Result<()> {
        let mut run = FirstRun {
            filter: filter.map(str::to_owned),
            topics: topics.clone(),
            has_own_files: true,
        };
        loop {
            run.topics.retain(|it, _| !self.had_own(it));
            if run.topics.is_empty() && filter.is_none_or(|it| self.has_filter(it)) {
                return Ok(());
            }
            self.runs.push(self.commit(&self.next_path(), &run)?);
        }
    }

    /// Creates a file unless it exists, and returns its content.
    fn commit<T: Serialize + DeserializeOwned>(&self, path: &Path, value: &T) -> io::Result<T> {
        let disk = LocalDisk;
        let draft = self.folder.join(format!("+{}.draft", Uuid::new_v4()));
        let stored = disk.store(&draft, &seal(value)?);
        let linked = stored.and_then(|()| disk.link(&draft, path));
        disk.remove(&draft)?;
        match read_sealed(&disk, path)? {
            Some(winner) => disk.sync_folder(&self.folder).map(|()| winner),
            None => linked.and(Err(io::ErrorKind::NotFound.into())),
        }
    }

    fn own_path(&self, topic: &str) -> PathBuf {
        self.folder.join(topic).join(START)
    }

    fn next_path(&self) -> PathBuf {
        self.folder.join(format!("+{}.start", self.runs.len()))
    }
}
