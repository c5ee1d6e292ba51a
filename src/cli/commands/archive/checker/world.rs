//! What the workers of one history share, and the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::cli::commands::archive::checker::memory::{Memory, MemoryNode, NameChange};

pub(super) const ROOT: &str = "/archive";
pub(super) const RECEIPTS: &str = "/archive/_kzc/t";
pub(super) const VISIBLE: &str = "/archive/t";

/// A mistake in the protocol, which the file system imitates, so that the real code needs no switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortcut {
    /// The commit replaces an existing receipt.
    RenameNotLink,
    /// A worker believes a link that reports a failure, and deletes its files.
    TrustTheLink,
    /// A worker deletes all staged files of others.
    SweepByAge,
    /// A worker publishes only its own files.
    NoRollForward,
    /// A worker reports only the losses since its start.
    NoReminder,
    /// A worker commits although its files were evicted.
    NoFence,
    /// Files whose names end like this are not synced.
    NoFileSync(&'static str),
    /// Folders whose paths end like this are not synced.
    NoFolderSync(&'static str),
}

pub(super) struct World {
    pub(super) memory: Memory,
    pub(super) shortcut: Option<Shortcut>,
    /// One in this many operations has a fault. `None` in the last runs.
    pub(super) fault_rate: Option<u64>,
    /// Whether the locks keep a starting worker from evicting the files of a live one.
    pub(super) has_locks: bool,
    /// The number of power losses. Each ends all workers.
    pub(super) boot: u32,
    /// The number of further operations for which the disk is full.
    pub(super) full_for: u64,
    /// The end of the log.
    pub(super) end: i64,
    /// The highest goal of a run that has succeeded.
    pub(super) proven: i64,
    /// The lost offsets that runs have reported at their end.
    pub(super) reported: BTreeSet<i64>,
    pub(super) story: Vec<String>,
    pub(super) broken: Option<String>,
    /// The contents of all files that were ever visible.
    seen: BTreeMap<PathBuf, Vec<u8>>,
    moved: BTreeSet<PathBuf>,
    random: u64,
}

/// Whether the log has a message at `offset`. The others are compacted or lost.
pub(super) fn has_message(offset: i64) -> bool {
    offset % 5 != 3
}

/// Whether the message at `offset` expires before any run can read it.
pub(super) fn is_lost(offset: i64) -> bool {
    offset % 10 == 3
}

impl World {
    pub(super) fn new(seed: u64, shortcut: Option<Shortcut>) -> Self {
        Self {
            memory: Memory::new(Path::new(ROOT)),
            shortcut,
            fault_rate: Some([15, 40, 100][usize::try_from(seed % 3).unwrap()]),
            has_locks: false,
            boot: 0,
            full_for: 0,
            end: 0,
            proven: 0,
            reported: BTreeSet::new(),
            story: Vec::new(),
            broken: None,
            seen: BTreeMap::new(),
            moved: BTreeSet::new(),
            random: seed,
        }
    }

    /// Returns a random number below `end`, by SplitMix64.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    pub(super) fn lose_power(&mut self) {
        self.story.push(String::from("power loss"));
        self.boot += 1;
        let mut bits = self.below(u64::MAX);
        self.memory.lose_power(|| {
            bits = bits.rotate_left(1);
            bits & 1 == 1
        });
        // The user has never acted on the files that have vanished.
        let (memory, moved) = (&self.memory, &self.moved);
        self.seen
            .retain(|it, _| moved.contains(it) || memory.names.contains_key(it));
        self.check();
    }

    /// Moves the visible files away, and removes their folders, as `rclone move` can.
    pub(super) fn move_files(&mut self) {
        self.story.push(String::from("the user moves the files"));
        let visible = self.visible();
        for path in &visible {
            self.memory.settle(path);
        }
        let _ = self.memory.change(NameChange::Remove(VISIBLE.into()));
        self.memory.settle(Path::new(VISIBLE));
        self.moved.extend(visible);
    }

    /// Returns the names of the topic in `_kzc`.
    pub(super) fn backup(&self) -> BTreeMap<PathBuf, MemoryNode> {
        let mut names = self.memory.names.clone();
        names.retain(|it, _| it.starts_with(RECEIPTS));
        names
    }

    pub(super) fn restore(&mut self, backup: BTreeMap<PathBuf, MemoryNode>) {
        self.remove(Path::new(RECEIPTS));
        for (path, node) in backup {
            self.memory
                .change(NameChange::Add(path.clone(), node))
                .unwrap();
            self.memory.settle(&path);
        }
    }

    /// Takes a file or a folder out of the archive, so that its messages may be stored again.
    pub(super) fn remove(&mut self, path: &Path) {
        self.story
            .push(format!("the user removes {}", path.display()));
        let _ = self.memory.change(NameChange::Remove(path.into()));
        self.memory.settle(path);
        self.seen.retain(|it, _| !it.starts_with(path));
        self.moved.retain(|it| !it.starts_with(path));
        self.proven = 0;
    }

    pub(super) fn fail(&mut self, rule: String) {
        self.broken
            .get_or_insert_with(|| format!("{rule}\n{}", self.story.join("\n")));
    }

    /// Checks rules 1 and 2.
    pub(super) fn check(&mut self) {
        for path in self.visible() {
            let bytes = self.memory.read(&path).unwrap().to_vec();
            let is_whole = bytes.ends_with(b"}\n");
            let before = self.seen.insert(path.clone(), bytes.clone());
            if !is_whole || self.moved.contains(&path) || before.is_some_and(|it| it != bytes) {
                return self.fail(format!("{} is torn, changed or repeated", path.display()));
            }
        }
        let mut offsets = BTreeSet::new();
        let all = self.seen.values().flat_map(|it| offsets_in(it));
        let twice = all.into_iter().find(|it| !offsets.insert(*it));
        let lost = (0..self.proven).find(|it| has_message(*it) && !offsets.contains(it));
        match (twice, lost) {
            (Some(offset), _) => self.fail(format!("offset {offset} is in two files")),
            (_, Some(offset)) => self.fail(format!("offset {offset} is in no file")),
            _ => {}
        }
    }

    pub(super) fn visible(&self) -> Vec<PathBuf> {
        let below = self.memory.names.range(PathBuf::from(VISIBLE)..);
        let files =
            below.filter(|(it, entry)| it.starts_with(VISIBLE) && **entry != MemoryNode::Folder);
        files.map(|(it, _)| it.clone()).collect()
    }
}

fn offsets_in(file: &[u8]) -> impl Iterator<Item = i64> {
    let rests = str::from_utf8(file).unwrap().split("\"offset\":").skip(1);
    rests.map(|it| it.split(',').next().unwrap().parse().unwrap())
}
