//! The records of the journal.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::embedded::zookeeper::data::data_tree::DataTree;
use crate::embedded::zookeeper::data::node::{ChildCounters, DataVersion, Node};
use crate::embedded::zookeeper::data::node_path;
use crate::embedded::zookeeper::data::transaction::{Change, Moment};
use crate::embedded::zookeeper::wire::jute::{MalformedRecord, RecordReader, RecordWriter};

const MAGIC: &[u8; 8] = b"KZCTREE1";

/// The part of a record for a node that was created or written.
const NODE: i32 = 1;
/// The part for a node whose child was created or deleted, even an ephemeral one.
const CHILDREN: i32 = 2;
const DELETED: i32 = 3;

/// Size of a length or checksum.
const WORD: usize = size_of::<u32>();

/// Growth beyond twice the size of the nodes at which the file is rewritten.
const SLACK: u64 = 4 << 20;

/// A file with all persistent nodes, followed by the changes of each transaction.
///
/// Each transaction is one frame (length, record, CRC-32), so a crash loses at most the transaction being written,
/// which was not acknowledged yet.
#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    file: File,
    bytes: u64,
    /// Size at which the file is rewritten.
    limit: u64,
}

impl Journal {
    /// Reads the nodes and rewrites the file. Returns the id after which transactions are numbered.
    ///
    /// It is higher than any id of an earlier server, because a server rejects clients that have seen a higher one.
    pub(crate) fn open(folder: &Path) -> io::Result<(Self, DataTree, i64)> {
        fs::create_dir_all(folder)?;
        let path = folder.join("tree.journal");
        let mut tree = DataTree::new();
        let zxid = match fs::read(&path) {
            Ok(bytes) => next_epoch(load(&bytes, &mut tree)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let (file, bytes) = rewrite(&path, &tree, zxid)?;
        let journal = Self {
            path,
            file,
            bytes,
            limit: limit(bytes),
        };
        Ok((journal, tree, zxid))
    }

    /// Writes the changes of a transaction, which `tree` contains already. After an error the file has none of them.
    pub(crate) fn append(
        &mut self,
        tree: &DataTree,
        zxid: i64,
        changes: &[Change],
    ) -> io::Result<()> {
        let header = || RecordWriter::new().i64(zxid);
        let mut record = header();
        for change in changes {
            record = write_change(record, tree, change);
        }
        if record == header() {
            return Ok(());
        }
        if self.bytes > self.limit {
            (self.file, self.bytes) = rewrite(&self.path, tree, zxid)?;
            self.limit = limit(self.bytes);
            return Ok(());
        }
        let frame = frame(record);
        let written = self.file.write_all(&frame);
        if written.is_err() {
            // If the partial frame cannot be removed, the next transaction must rewrite the file.
            if self.file.set_len(self.bytes).is_err() {
                self.limit = 0;
            }
            return written;
        }
        let length = u64::try_from(frame.len()).unwrap_or(u64::MAX);
        self.bytes = self.bytes.saturating_add(length);
        Ok(())
    }
}

/// Returns the first transaction id of the next epoch. As in ZooKeeper, the upper half is the epoch.
fn next_epoch(zxid: i64) -> i64 {
    (zxid >> 32).saturating_add(1) << 32
}

fn limit(bytes: u64) -> u64 {
    bytes.saturating_mul(2).saturating_add(SLACK)
}

/// Replaces the file by one that contains only the nodes of `tree`.
fn rewrite(path: &Path, tree: &DataTree, zxid: i64) -> io::Result<(File, u64)> {
    let mut bytes = MAGIC.to_vec();
    for record in node_records(tree, zxid) {
        bytes.extend_from_slice(&frame(record));
    }
    let replacement = path.with_extension("new");
    fs::write(&replacement, &bytes)?;
    fs::rename(&replacement, path)?;
    let file = OpenOptions::new().append(true).open(path)?;
    Ok((file, u64::try_from(bytes.len()).unwrap_or(u64::MAX)))
}

fn frame(record: RecordWriter) -> Vec<u8> {
    let mut frame = record.finish();
    let checksum = crc32fast::hash(frame.get(WORD..).unwrap_or_default());
    frame.extend_from_slice(&checksum.to_be_bytes());
    frame
}

fn load(bytes: &[u8], tree: &mut DataTree) -> io::Result<i64> {
    let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
    let damaged = |rest: &[u8]| {
        let position = bytes.len().saturating_sub(rest.len());
        invalid(format!("tree.journal is damaged at byte {position}"))
    };
    let mut rest = match bytes.strip_prefix(MAGIC) {
        Some(rest) => rest,
        // A crash during the creation of the file.
        None if MAGIC.starts_with(bytes) => return Ok(0),
        None => return Err(invalid(String::from("tree.journal is not a journal"))),
    };
    let mut last = 0;
    while let Some((record, checksum, after)) = split_frame(rest) {
        if crc32fast::hash(record) != checksum {
            if after.is_empty() {
                break;
            }
            return Err(damaged(rest));
        }
        let zxid = replay(record, tree).ok_or_else(|| damaged(rest))?;
        last = zxid.max(last);
        rest = after;
    }
    if !rest.is_empty() {
        warn!(
            "tree.journal ends with an incomplete write of {} bytes",
            rest.len()
        );
    }
    Ok(last)
}

/// Returns record, checksum and the following bytes. `None` at the end or for an incomplete frame.
fn split_frame(bytes: &[u8]) -> Option<(&[u8], u32, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let (record, rest) = rest.split_at_checked(length)?;
    let (checksum, rest) = rest.split_first_chunk()?;
    Some((record, u32::from_be_bytes(*checksum), rest))
}

/// Repeats a transaction and returns its id, or `None` if it is invalid.
fn replay(record: &[u8], tree: &mut DataTree) -> Option<i64> {
    let mut record = RecordReader::new(record);
    let zxid = record.i64("zxid").ok()?;
    while !record.is_empty() {
        let kind = record.i32("kind").ok()?;
        let path = record.string("path").ok()?;
        let fits = match kind {
            _ if !node_path::is_valid(&path) => false,
            NODE => tree.restore(path, read_node(&mut record).ok()?),
            CHILDREN => tree.restore_children(&path, read_children(&mut record).ok()?),
            DELETED => tree.restore_deletion(&path),
            _ => false,
        };
        if !fits {
            return None;
        }
    }
    Some(zxid)
}

/// Returns a record for each persistent node, parents before their children.
fn node_records(tree: &DataTree, zxid: i64) -> impl Iterator<Item = RecordWriter> {
    let mut paths: Vec<&str> = tree.paths().collect();
    paths.retain(|path| tree.get(path).is_ok_and(|node| node.owner.is_none()));
    paths.sort_unstable();
    let record = move |path| write_node(RecordWriter::new().i64(zxid), tree, path);
    paths.into_iter().map(record)
}

/// Adds the parts of a change, which `tree` contains already.
fn write_change(record: RecordWriter, tree: &DataTree, change: &Change) -> RecordWriter {
    match change {
        Change::Created { path, .. } => write_parent(write_node(record, tree, path), tree, path),
        Change::Deleted { path, node, .. } if node.owner.is_none() => {
            write_parent(record, tree, path).i32(DELETED).string(path)
        }
        Change::Deleted { path, .. } => write_parent(record, tree, path),
        Change::DataSet { path, .. } | Change::AclSet { path, .. } => {
            write_node(record, tree, path)
        }
        Change::Checked => record,
    }
}

/// Adds the node at `path`, if it exists and is persistent.
fn write_node(record: RecordWriter, tree: &DataTree, path: &str) -> RecordWriter {
    let Some(node) = tree.get(path).ok().filter(|node| node.owner.is_none()) else {
        return record;
    };
    let record = record.i32(NODE).string(path).buffer(node.data.as_deref());
    let record = record.acl(&node.acl).i64(node.czxid).i64(node.ctime);
    let record = record.i64(node.written.zxid).i64(node.written.time);
    let record = record.i32(node.written.version).i32(node.aversion);
    write_children(record, node.child_counters)
}

/// Adds the counters of the parent of `path`, if that still exists.
fn write_parent(record: RecordWriter, tree: &DataTree, path: &str) -> RecordWriter {
    if let Ok((parent, _)) = node_path::split(path)
        && let Ok(node) = tree.get(parent)
    {
        return write_children(record.i32(CHILDREN).string(parent), node.child_counters);
    }
    record
}

fn write_children(record: RecordWriter, children: ChildCounters) -> RecordWriter {
    record.i32(children.creates).i64(children.pzxid)
}

fn read_node(record: &mut RecordReader) -> Result<Node, MalformedRecord> {
    let data = record.buffer("data")?.map(<[u8]>::to_vec);
    let acl = record.acl("acl")?;
    let zxid = record.i64("czxid")?;
    let time = record.i64("ctime")?;
    let mut node = Node::new(data, acl, None, Moment { zxid, time });
    node.written = DataVersion {
        zxid: record.i64("mzxid")?,
        time: record.i64("mtime")?,
        version: record.i32("version")?,
    };
    node.aversion = record.i32("aversion")?;
    node.child_counters = read_children(record)?;
    Ok(node)
}

fn read_children(record: &mut RecordReader) -> Result<ChildCounters, MalformedRecord> {
    Ok(ChildCounters {
        creates: record.i32("creates")?,
        pzxid: record.i64("pzxid")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::zookeeper::data::data_tree::tests::operation;
    use crate::embedded::zookeeper::data::database::Database;
    use crate::embedded::zookeeper::data::transaction::{Moment, Operation};
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// All persistent nodes of a tree.
    fn persistent(tree: &DataTree) -> Vec<Vec<u8>> {
        node_records(tree, 0).map(RecordWriter::finish).collect()
    }

    /// Writes a journal. Returns the persistent nodes and the size of the file after each transaction.
    fn written(folder: &Path, transactions: &[Vec<Operation>]) -> Vec<(Vec<Vec<u8>>, usize)> {
        let mut database = Database::open(Some(folder)).unwrap();
        let session = database.open_session(None, 0);
        let mut states = Vec::new();
        for operations in transactions {
            let _ = database.write_all(session, operations.clone());
            let size = fs::read(folder.join("tree.journal")).unwrap().len();
            states.push((persistent(&database.tree), size));
        }
        states
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn restores_all_persistent_nodes(
            transactions in vec(vec(operation(), 1..5), 1..30),
        ) {
            let folder = tempfile::tempdir().unwrap();
            let states = written(folder.path(), &transactions);
            for _ in 0..2 {
                let (_, tree, _) = Journal::open(folder.path()).unwrap();
                prop_assert_eq!(&persistent(&tree), &states.last().unwrap().0);
            }
        }

        #[test]
        fn a_cut_journal_restores_the_last_complete_transaction(
            transactions in vec(vec(operation(), 1..5), 2..10),
            cut in any::<proptest::sample::Index>(),
        ) {
            let folder = tempfile::tempdir().unwrap();
            let mut states = written(folder.path(), &transactions);
            states.insert(0, (persistent(&DataTree::new()), 0));
            let file = folder.path().join("tree.journal");
            let mut bytes = fs::read(&file).unwrap();
            bytes.truncate(cut.index(bytes.len()));
            fs::write(&file, &bytes).unwrap();
            let (_, tree, _) = Journal::open(folder.path()).unwrap();
            let whole = states.iter().rfind(|(_, size)| *size <= bytes.len());
            prop_assert_eq!(&persistent(&tree), &whole.unwrap().0);
        }
    }

    fn create(path: &str) -> Vec<Operation> {
        let mode = crate::embedded::CreateMode::Persistent;
        vec![Operation::create(path, b"data", mode)]
    }

    #[test]
    fn rejects_damage_before_the_end_and_foreign_files() {
        let folder = tempfile::tempdir().unwrap();
        written(folder.path(), &[create("/a"), create("/b")]);
        let file = folder.path().join("tree.journal");
        let sound = fs::read(&file).unwrap();
        let mut damaged = sound.clone();
        damaged[20] ^= 1;
        fs::write(&file, damaged).unwrap();
        let error = Journal::open(folder.path()).unwrap_err().to_string();
        assert_eq!(error, "tree.journal is damaged at byte 8");
        fs::write(&file, "something else").unwrap();
        let error = Journal::open(folder.path()).unwrap_err().to_string();
        assert_eq!(error, "tree.journal is not a journal");
        let mut half_written = sound.clone();
        *half_written.last_mut().unwrap() ^= 1;
        fs::write(&file, half_written).unwrap();
        let (_, tree, _) = Journal::open(folder.path()).unwrap();
        assert!(tree.get("/a").is_ok() && tree.get("/b").is_err());
    }

    #[test]
    fn a_journal_does_not_grow_without_bound() {
        let folder = tempfile::tempdir().unwrap();
        let mut database = Database::open(Some(folder.path())).unwrap();
        let session = database.open_session(None, 0);
        database.write_all(session, create("/a")).unwrap();
        let mut largest = 0;
        for round in 0..12_u8 {
            let set = Operation::SetData {
                path: String::from("/a"),
                data: Some(vec![round; 1 << 20]),
                version: None,
            };
            database.write_all(session, vec![set]).unwrap();
            let file = fs::metadata(folder.path().join("tree.journal")).unwrap();
            largest = file.len().max(largest);
        }
        assert!(largest < 9 << 20, "{largest}");
        drop(database);
        let (_, tree, zxid) = Journal::open(folder.path()).unwrap();
        assert_eq!(tree.get("/a").unwrap().data, Some(vec![11; 1 << 20]));
        assert_eq!(zxid, 1 << 32);
    }

    #[test]
    fn the_next_transaction_repairs_a_failed_write() {
        let folder = tempfile::tempdir().unwrap();
        let (mut journal, mut tree, _) = Journal::open(folder.path()).unwrap();
        let mut change = |zxid, path| {
            let moment = Moment { zxid, time: 0 };
            let operation = create(path).remove(0);
            let (_, change) = tree.apply(operation, 1, moment).unwrap();
            (tree.clone(), [change])
        };
        let (one, changes) = change(1, "/a");
        // A read-only handle fails like a full disk.
        journal.file = File::open(&journal.path).unwrap();
        journal.append(&one, 1, &changes).unwrap_err();
        let (two, changes) = change(2, "/b");
        journal.append(&two, 2, &changes).unwrap();
        let (_, read, zxid) = Journal::open(folder.path()).unwrap();
        assert_eq!((persistent(&read), zxid), (persistent(&two), 1 << 32));
    }
}
