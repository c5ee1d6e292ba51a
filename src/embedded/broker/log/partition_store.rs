//! The files of one partition.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use bytes::Bytes;

use crate::embedded::broker::log::replica_log::{ReplicaLog, StoredEntry};
use crate::protocol::{EntryCursor, OuterEntries};

/// The folder of one log. Each segment is a file, named by its base offset, that contains a message set.
///
/// Files are only appended to or replaced, so a crash leaves at worst an incomplete entry at the end of one.
#[derive(Clone, Debug)]
pub(crate) struct PartitionStore {
    folder: PathBuf,
    /// Files by base offset. `None` if the content is unknown, and the next save must replace the file.
    files: BTreeMap<i64, Option<Written>>,
}

/// The content of a file. Entries are immutable, so equal addresses in memory mean equal entries.
#[derive(Clone, Debug)]
struct Written {
    entries: usize,
    ends: Option<(Bytes, Bytes)>,
}

impl PartitionStore {
    /// Creates an empty folder, and deletes the files of an earlier partition with the same name.
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        match fs::remove_dir_all(folder) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::create_dir_all(folder)?,
        }
        Ok(Self {
            folder: folder.to_owned(),
            files: BTreeMap::new(),
        })
    }

    /// Reads the log in a folder, and removes an incomplete entry at its end.
    pub(crate) fn open(folder: &Path, segment_bytes: usize) -> io::Result<(Self, ReplicaLog)> {
        fs::create_dir_all(folder)?;
        let mut bases = BTreeSet::new();
        for file in fs::read_dir(folder)? {
            let path = file?.path();
            match base_offset(&path) {
                Some(base) => drop(bases.insert(base)),
                None => warn!("ignored {}, which is not a segment", path.display()),
            }
        }
        let mut store = Self {
            folder: folder.to_owned(),
            files: bases.iter().map(|base| (*base, None)).collect(),
        };
        let mut segments = Vec::new();
        for base in &bases {
            let following = bases.range(base.saturating_add(1)..).next().copied();
            segments.push(store.read(*base, following)?);
        }
        let log = ReplicaLog::restored(segments, segment_bytes);
        store.save(&log)?;
        Ok((store, log))
    }

    pub(crate) fn save(&mut self, log: &ReplicaLog) -> io::Result<()> {
        let mut deleted: BTreeSet<i64> = self.files.keys().copied().collect();
        for (base, entries) in log.segments() {
            deleted.remove(&base);
            self.save_segment(base, entries)?;
        }
        // Deleted last: after a crash, `open` tolerates a surplus file, but not a missing one.
        for base in deleted.into_iter().rev() {
            fs::remove_file(self.file(base))?;
            self.files.remove(&base);
        }
        Ok(())
    }

    /// Makes the next [`save`](Self::save) replace all files. Needed after a change of existing entries.
    pub(crate) fn invalidate(&mut self) {
        self.files.values_mut().for_each(|written| *written = None);
    }

    fn save_segment(&mut self, base: i64, entries: &[StoredEntry]) -> io::Result<()> {
        let known = self.files.get(&base).and_then(Option::as_ref);
        let known = known.filter(|written| written.is_prefix_of(entries));
        let added = known.and_then(|written| entries.get(written.entries..));
        if added.is_some_and(<[_]>::is_empty) {
            return Ok(());
        }
        let path = self.file(base);
        self.files.insert(base, None);
        match added {
            Some(added) => {
                let mut file = fs::OpenOptions::new().append(true).open(path)?;
                file.write_all(&joined(added))?;
            }
            None => {
                let replacement = path.with_extension("new");
                fs::write(&replacement, joined(entries))?;
                fs::rename(replacement, path)?;
            }
        }
        self.files.insert(base, Some(Written::of(entries)));
        Ok(())
    }

    /// Reads the segment at `base`. Where it overlaps with the `following` one, that one counts.
    fn read(
        &mut self,
        base: i64,
        following: Option<i64>,
    ) -> io::Result<(i64, Vec<StoredEntry>, SystemTime)> {
        let path = self.file(base);
        let modified = fs::metadata(&path)?.modified()?;
        let bytes = Bytes::from(fs::read(&path)?);
        let mut entries = whole_entries(&bytes, base, following.is_none());
        let kept: usize = entries.iter().map(|entry| entry.bytes.len()).sum();
        if kept < bytes.len() {
            let path = path.display();
            warn!(
                "{path} has a damaged end, kept {kept} of {} bytes",
                bytes.len()
            );
        }
        entries.retain(|entry| following.is_none_or(|following| entry.last_offset < following));
        let is_intact = entries.iter().map(|entry| entry.bytes.len()).sum::<usize>() == bytes.len();
        if is_intact {
            self.files.insert(base, Some(Written::of(&entries)));
        }
        Ok((base, entries, modified))
    }

    fn file(&self, base: i64) -> PathBuf {
        self.folder.join(format!("{base:020}.log"))
    }
}

impl Written {
    fn of(entries: &[StoredEntry]) -> Self {
        let ends = entries.first().zip(entries.last());
        Self {
            entries: entries.len(),
            ends: ends.map(|(first, last)| (first.bytes.clone(), last.bytes.clone())),
        }
    }

    fn is_prefix_of(&self, entries: &[StoredEntry]) -> bool {
        let is_same = |index: usize, bytes: &Bytes| {
            let entry = entries.get(index);
            entry.is_some_and(|entry| {
                let entry = &entry.bytes;
                entry.as_ptr() == bytes.as_ptr() && entry.len() == bytes.len()
            })
        };
        let last = self.entries.saturating_sub(1);
        let ends = self.ends.as_ref();
        ends.is_none_or(|(first, end)| is_same(0, first) && is_same(last, end))
    }
}

/// Returns the entries before the first one that is incomplete or out of order.
///
/// At the end of the log, entries with a wrong checksum are dropped too: a crash can leave them.
fn whole_entries(bytes: &Bytes, base: i64, is_last: bool) -> Vec<StoredEntry> {
    let mut entries = Vec::new();
    let mut sound = 0;
    let mut next = base;
    for entry in OuterEntries::new(bytes) {
        if entry.offset < next {
            break;
        }
        let stored = StoredEntry {
            last_offset: entry.last_offset(),
            bytes: bytes.slice(entry.position..entry.end()),
        };
        next = stored.last_offset.saturating_add(1);
        let is_sound = is_sound(&stored.bytes);
        entries.push(stored);
        if is_sound {
            sound = entries.len();
        }
    }
    if is_last {
        entries.truncate(sound);
    }
    entries
}

/// Returns whether an entry has the right checksum and valid fields.
fn is_sound(entry: &[u8]) -> bool {
    let mut cursor = EntryCursor::outer();
    std::iter::from_fn(|| cursor.next(entry)).all(|found| found.is_ok())
}

fn joined(entries: &[StoredEntry]) -> Vec<u8> {
    let parts: Vec<&[u8]> = entries.iter().map(|entry| &entry.bytes[..]).collect();
    parts.concat()
}

fn base_offset(path: &Path) -> Option<i64> {
    let is_segment = path.extension().is_some_and(|extension| extension == "log");
    let name = path.file_stem().filter(|_| is_segment)?;
    name.to_str()?.parse().ok().filter(|base| *base >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::MessageSetBuilder;

    const SEGMENT: usize = 100;

    fn entry(offset: i64) -> StoredEntry {
        let mut builder = MessageSetBuilder::new();
        let value = format!("message {offset:02}");
        builder
            .message(offset, None, Some(value.as_bytes()))
            .unwrap();
        StoredEntry {
            last_offset: offset,
            bytes: Bytes::copy_from_slice(builder.build().unwrap().as_bytes()),
        }
    }

    /// Saves a log after each append, with two entries per segment.
    fn filled(store: &mut PartitionStore, offsets: std::ops::Range<i64>) -> ReplicaLog {
        let mut log = ReplicaLog::starting_at(offsets.start, SEGMENT);
        for offset in offsets {
            log.append(&[entry(offset)], offset + 1);
            store.save(&log).unwrap();
        }
        log
    }

    fn content(log: &ReplicaLog) -> (i64, i64, Vec<u8>) {
        let entries = log.entries_from(log.log_start());
        (log.log_start(), log.log_end(), joined(&entries))
    }

    fn files(folder: &Path) -> Vec<String> {
        let files = fs::read_dir(folder).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    #[test]
    fn a_log_is_restored_after_every_kind_of_change() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("orders/0");
        let mut store = PartitionStore::create(&folder).unwrap();
        let mut log = filled(&mut store, 0..7);
        let mut check = |log: &ReplicaLog| {
            store.save(log).unwrap();
            let (_, read) = PartitionStore::open(&folder, SEGMENT).unwrap();
            assert_eq!(content(&read), content(log));
            assert_eq!(files(&folder).len(), log.segments().count());
        };
        check(&log);
        log.set_log_start(1);
        check(&log);
        log.truncate(5);
        check(&log);
        log.append(&[entry(5)], 6);
        check(&log);
        log.retain(Some(SEGMENT), None);
        check(&log);
        log.set_log_start(20);
        check(&log);
    }

    #[test]
    fn a_new_partition_deletes_the_files_of_an_earlier_one() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = PartitionStore::create(folder.path()).unwrap();
        filled(&mut store, 0..3);
        PartitionStore::create(folder.path()).unwrap();
        let (_, log) = PartitionStore::open(folder.path(), SEGMENT).unwrap();
        assert_eq!(content(&log), (0, 0, Vec::new()));
    }

    #[test]
    fn an_incomplete_last_entry_is_removed() {
        let length = entry(0).bytes.len();
        for cut in 1..=length {
            let folder = tempfile::tempdir().unwrap();
            let mut store = PartitionStore::create(folder.path()).unwrap();
            filled(&mut store, 0..4);
            let last = folder.path().join(format!("{:020}.log", 2));
            let bytes = fs::read(&last).unwrap();
            fs::write(&last, &bytes[..bytes.len() - cut]).unwrap();
            let (mut store, mut log) = PartitionStore::open(folder.path(), SEGMENT).unwrap();
            assert_eq!((log.log_start(), log.log_end()), (0, 3), "{cut} cut");
            log.append(&[entry(3)], 4);
            store.save(&log).unwrap();
            assert_eq!(fs::read(&last).unwrap(), bytes);
        }
    }

    #[test]
    fn damaged_entries_are_removed_only_at_the_end() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = PartitionStore::create(folder.path()).unwrap();
        filled(&mut store, 0..4);
        for base in [0, 2] {
            let file = folder.path().join(format!("{base:020}.log"));
            let mut bytes = fs::read(&file).unwrap();
            *bytes.last_mut().unwrap() ^= 1;
            fs::write(&file, bytes).unwrap();
        }
        let (_, log) = PartitionStore::open(folder.path(), SEGMENT).unwrap();
        assert_eq!((log.log_end(), log.entries_from(0).len()), (3, 3));
    }

    #[test]
    fn surplus_files_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = PartitionStore::create(folder.path()).unwrap();
        let log = filled(&mut store, 0..4);
        let all = joined(&log.entries_from(0));
        fs::write(folder.path().join(format!("{:020}.log", 0)), all).unwrap();
        fs::write(folder.path().join("notes.txt"), "x").unwrap();
        let (_, read) = PartitionStore::open(folder.path(), SEGMENT).unwrap();
        assert_eq!(content(&read), content(&log));
    }

    #[test]
    fn the_next_save_repairs_a_failed_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("0");
        let mut store = PartitionStore::create(&path).unwrap();
        let mut log = filled(&mut store, 0..1);
        fs::remove_dir_all(&path).unwrap();
        log.append(&[entry(1)], 2);
        store.save(&log).unwrap_err();
        fs::create_dir(&path).unwrap();
        store.save(&log).unwrap();
        let (_, read) = PartitionStore::open(&path, SEGMENT).unwrap();
        assert_eq!(content(&read), content(&log));
    }
}
