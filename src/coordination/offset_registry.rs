//! The stored offsets of a group: `/consumers/<group>/offsets`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::coordination::owner_registry::OwnerRegistry;
use crate::coordination::redo::{create_all, redo, reread};
use crate::coordination::topic_registry::{TopicRegistry, stamp_of};
use crate::error::Error;
use crate::topics::{Incarnation, TopicStamp};
use crate::zk::{CreateOutcome, NodeLifetime, ZkClient, ZkError, Znode};

/// The data of the parent of a topic's offsets, once a job has reported its deletion. Other clients ignore it.
const DELETED: &[u8] = b"deleted";

/// The next offset to consume, or `None` if nothing is stored. The error describes an invalid value.
pub(crate) type StoredOffset = Result<Option<i64>, String>;

/// The most characters of an invalid value that an error shows.
const SHOWN: usize = 40;

/// The offset nodes of one group.
pub(crate) struct OffsetRegistry {
    zk: Arc<ZkClient>,
    path: String,
    /// Decides whether a member may overwrite a changed node.
    owners: Arc<OwnerRegistry>,
}

/// An offset node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SeenOffset {
    pub(crate) stored: StoredOffset,
    pub(crate) node: SeenNode,
    /// Whether it was stored for a deleted topic of the same name. For a missing node, whether its parent was.
    pub(crate) is_of_earlier_topic: bool,
    pub(crate) topic: TopicStamp,
}

/// The state of an offset node before a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeenNode {
    /// Never read, or the result of a write is unknown.
    Unknown,
    /// The node does not exist.
    Absent,
    /// The version of the node.
    Version(i32),
}

/// An offset to store for a partition that this member owns.
#[derive(Clone, Debug)]
pub(crate) struct OwnedOffset {
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
    /// The node as this member last saw it.
    pub(crate) node: SeenNode,
}

/// The result of storing an [`OwnedOffset`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenOffset {
    /// The new version of the node.
    pub(crate) version: i32,
    /// The value that another client had stored in between.
    pub(crate) replaced: Option<StoredOffset>,
}

impl OffsetRegistry {
    /// `group` is the node of the group.
    pub(super) fn new(zk: &Arc<ZkClient>, group: &str) -> Self {
        Self {
            owners: Arc::new(OwnerRegistry::new(Arc::clone(zk), group)),
            zk: zk.with_progress(),
            path: format!("{group}/offsets"),
        }
    }

    /// Returns a registry whose writes fail after the end of `session`.
    pub(crate) fn in_session(&self, session: i64) -> Self {
        Self {
            zk: self.zk.in_session(session),
            path: self.path.clone(),
            owners: Arc::clone(&self.owners),
        }
    }

    pub(crate) fn path_of(&self, partition: &TopicPartition) -> String {
        format!("{}/{partition}", self.path)
    }

    /// Returns the parent of the offset nodes of a topic.
    pub(super) fn parent_of(&self, topic: &str) -> String {
        format!("{}/{topic}", self.path)
    }

    /// Returns the stored offset of each partition, in one round trip.
    pub(crate) fn read(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<HashMap<TopicPartition, SeenOffset>, Error> {
        let paths: Vec<String> = partitions.iter().map(|p| self.path_of(p)).collect();
        let topics: BTreeSet<&str> = partitions.iter().map(TopicPartition::topic).collect();
        let topic_paths = topics.iter().map(|topic| TopicRegistry::path_of(topic));
        let parent_paths = topics.iter().map(|topic| self.parent_of(topic));
        // Read the topics after the offsets, or offsets could seem to belong to a topic that was created in between.
        let all_paths: Vec<String> = paths
            .iter()
            .cloned()
            .chain(parent_paths)
            .chain(topic_paths)
            .collect();
        let mut nodes = self.zk.get_all(&all_paths).into_iter();
        let mut found: Vec<_> = nodes.by_ref().take(paths.len()).collect();
        reread(&self.zk, &paths, &mut found, |data| parse(data).is_ok());
        let parents = by_topic(&topics, nodes.by_ref())?;
        let topic_nodes = by_topic(&topics, nodes)?;
        let mut offsets = HashMap::with_capacity(partitions.len());
        for (partition, node) in partitions.iter().zip(found) {
            let topic = stamp_of(topic_nodes.get(partition.topic()));
            let mut seen = SeenOffset::of(node?.as_ref(), topic);
            if seen.node == SeenNode::Absent {
                // The new topic can have more partitions, whose messages `largest` would skip.
                let parent = parents.get(partition.topic());
                seen.is_of_earlier_topic =
                    parent.is_some_and(|it| topic.is_created_after(it.created));
            }
            offsets.insert(partition.clone(), seen);
        }
        Ok(offsets)
    }

    /// Returns the `partitions` that were created after the group had stored its first offset of their topic.
    pub(crate) fn added(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<TopicPartition>, Error> {
        let paths = |partition: &TopicPartition| {
            [
                self.parent_of(partition.topic()),
                TopicRegistry::partition_path(partition),
            ]
        };
        let paths: Vec<String> = partitions.iter().flat_map(paths).collect();
        let nodes = self.zk.stat_all(&paths).into_iter();
        let created = nodes.map(|node| node.map(|it| Some(it?.created)));
        let created: Vec<_> = created.collect::<Result<_, _>>()?;
        // The controller creates the node of a new partition a moment after the topic lists it.
        let is_added = |nodes: &[Option<i64>]| matches!(nodes, [Some(offsets), log] if log.is_none_or(|it| it > *offsets));
        let all = partitions.into_iter().zip(created.chunks(2));
        Ok(all
            .filter_map(|(partition, nodes)| is_added(nodes).then_some(partition))
            .collect())
    }

    /// Returns for each topic whether that with the `known` stamp is gone.
    ///
    /// Takes one round trip. Omits topics whose node cannot be read.
    pub(crate) fn are_deleted<'a>(
        &self,
        known: BTreeMap<&'a str, TopicStamp>,
    ) -> BTreeMap<&'a str, bool> {
        let paths = Vec::from_iter(known.keys().copied().map(TopicRegistry::path_of));
        let all = known.into_iter().zip(self.zk.stat_all(&paths));
        all.filter_map(|((topic, known), node)| {
            let incarnation = stamp_of(node.ok()?.as_ref()).compare(known);
            Some((topic, incarnation != Incarnation::Same))
        })
        .collect()
    }

    pub(crate) fn delete(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        let paths = Vec::from_iter(partitions.iter().map(|it| self.path_of(it)));
        let mut deleted = self.zk.delete_if(&paths, |_| true).into_iter();
        Ok(deleted.try_for_each(|it| it.map(drop))?)
    }

    /// Returns the topics that have a folder for offsets.
    pub(crate) fn topics(&self) -> Result<Vec<String>, Error> {
        Ok(self.zk.children(&self.path)?.unwrap_or_default())
    }

    /// Returns whether `topic` has an offset that is later than its last [`mark_deleted`](Self::mark_deleted).
    pub(crate) fn is_unmarked(&self, topic: &str) -> Result<bool, Error> {
        let parent = self.parent_of(topic);
        let marked = self
            .zk
            .get(&parent)?
            .filter(|it| it.data == DELETED)
            .map(|it| it.modified);
        let children = self.zk.children(&parent)?.unwrap_or_default();
        let paths = Vec::from_iter(children.iter().map(|it| format!("{parent}/{it}")));
        let nodes: Result<Vec<_>, _> = self.zk.get_all(&paths).into_iter().collect();
        Ok(nodes?.iter().flatten().any(|it| Some(it.modified) > marked))
    }

    /// Records that the deletion of `topic` is reported. Its offsets stay, because they reveal a recreated topic.
    pub(crate) fn mark_deleted(&self, topic: &str) -> Result<(), Error> {
        self.zk.set(&self.parent_of(topic), DELETED, None)?;
        Ok(())
    }

    /// Stores offsets unconditionally and returns the versions of the nodes, in the same order.
    ///
    /// Takes one round trip, and a few more for partitions without a node.
    pub(crate) fn store(&self, offsets: &[(TopicPartition, i64)]) -> Vec<Result<i32, Error>> {
        let nodes = self.nodes_of(offsets);
        let mut stored = self.overwrite(&nodes);
        redo(&nodes, &mut stored, is_missing, |new| {
            let created = create_all(&self.zk, new, NodeLifetime::Persistent).into_iter();
            created.map(first_version).collect()
        });
        // Another client has created the node in between.
        redo(&nodes, &mut stored, is_changed, |again| {
            self.overwrite(again)
        });
        let stored = stored.into_iter();
        stored.map(|result| result.map_err(Error::from)).collect()
    }

    fn nodes_of(&self, offsets: &[(TopicPartition, i64)]) -> Vec<(String, Vec<u8>)> {
        let node =
            |(partition, offset): &(_, i64)| (self.path_of(partition), offset.to_string().into());
        offsets.iter().map(node).collect()
    }

    /// Stores offsets of partitions that `session` owns, and returns the results in the same order.
    ///
    /// If a node has changed, stores the offset only if the session still owns the partition.
    /// Takes one round trip, and a few more for changed nodes.
    ///
    /// # Errors
    ///
    /// [`Error::OffsetFenced`] if the session no longer owns the partition.
    pub(crate) fn store_owned(
        &self,
        session: i64,
        offsets: &[OwnedOffset],
    ) -> Vec<Result<WrittenOffset, Error>> {
        let owner = self.in_session(session);
        let written = owner.write_over(offsets);
        let changed = offsets
            .iter()
            .zip(&written)
            .filter(|(_, it)| is_changed(it));
        let changed = Vec::from_iter(changed.map(|(offset, _)| offset));
        let mut again = owner.store_over_found(session, &changed).into_iter();
        let results = written.into_iter().map(|version| match version {
            Err(ZkError::BadVersion { .. }) => again.next().unwrap_or(Err(Error::Closed)),
            version => Ok(WrittenOffset {
                version: version?,
                replaced: None,
            }),
        });
        results.collect()
    }

    /// Reads the changed nodes, then their owners, and stores the offsets that the session still owns.
    ///
    /// The order matters. A new owner has written before the read, which then finds its value, or it finds
    /// the node changed and writes its own offset over this one.
    fn store_over_found(
        &self,
        session: i64,
        offsets: &[&OwnedOffset],
    ) -> Vec<Result<WrittenOffset, Error>> {
        if offsets.is_empty() {
            return Vec::new();
        }
        let paths: Vec<String> = offsets
            .iter()
            .map(|it| self.path_of(&it.partition))
            .collect();
        let mut found = self.zk.get_all(&paths);
        reread(&self.zk, &paths, &mut found, |data| parse(data).is_ok());
        let owner_paths = self.owners.paths_of(offsets.iter().map(|it| &it.partition));
        let owners = self.zk.get_all(&owner_paths);
        let checked = offsets
            .iter()
            .zip(found)
            .zip(owners.into_iter().zip(&owner_paths));
        let checked: Vec<Result<SeenOffset, Error>> = checked
            .map(|((offset, found), (owner, path))| {
                let found = SeenOffset::of(found?.as_ref(), TopicStamp::Unknown);
                match owner? {
                    Some(node) if node.ephemeral_owner == Some(session) => Ok(found),
                    owner => Err(fenced(&offset.partition, path, owner.as_ref())),
                }
            })
            .collect();
        let still_owned = offsets.iter().zip(&checked).filter_map(|(&offset, found)| {
            let node = found.as_ref().ok()?.node;
            Some(OwnedOffset {
                node,
                ..offset.clone()
            })
        });
        let mut results = self.write_over(&Vec::from_iter(still_owned)).into_iter();
        let written = checked.into_iter().map(|checked| {
            let found = checked?;
            let version = results.next().unwrap_or(Err(ZkError::Cancelled))?;
            Ok(WrittenOffset {
                version,
                replaced: Some(found.stored),
            })
        });
        written.collect()
    }

    /// Writes the nodes that have not changed. The others fail with an error for [`is_changed`].
    fn write_over(&self, offsets: &[OwnedOffset]) -> Vec<Result<i32, ZkError>> {
        let mut sets = Vec::new();
        let mut creates = Vec::new();
        for it in offsets {
            let (path, data) = (self.path_of(&it.partition), it.offset.to_string().into());
            match it.node {
                SeenNode::Version(version) => sets.push((path, data, Some(version))),
                SeenNode::Absent => creates.push((path, data)),
                SeenNode::Unknown => {}
            }
        }
        let mut set = self.zk.set_all(&sets).into_iter();
        let created = create_all(&self.zk, &creates, NodeLifetime::Persistent);
        let mut created = created.into_iter().map(first_version);
        let results = offsets.iter().map(|it| {
            let result = match it.node {
                SeenNode::Version(_) => set.next(),
                SeenNode::Absent => created.next(),
                SeenNode::Unknown => None,
            };
            match result {
                // Deleted or created by another client.
                None | Some(Err(ZkError::NoNode { .. } | ZkError::BadVersion { .. })) => {
                    Err(changed(&self.path_of(&it.partition)))
                }
                Some(result) => result,
            }
        });
        results.collect()
    }

    fn overwrite(&self, nodes: &[(String, Vec<u8>)]) -> Vec<Result<i32, ZkError>> {
        let nodes: Vec<(String, Vec<u8>, Option<i32>)> = nodes
            .iter()
            .map(|(path, data)| (path.clone(), data.clone(), None))
            .collect();
        self.zk.set_all(&nodes)
    }
}

impl SeenOffset {
    fn of(node: Option<&Znode>, topic: TopicStamp) -> Self {
        Self {
            stored: node.map_or(Ok(None), |it| parse(&it.data)),
            node: node.map_or(SeenNode::Absent, |it| SeenNode::Version(it.version)),
            is_of_earlier_topic: node.is_some_and(|it| topic.is_created_after(it.modified)),
            topic,
        }
    }
}

/// Takes one node for each topic, and returns the existing nodes.
fn by_topic<'a>(
    topics: &BTreeSet<&'a str>,
    nodes: impl Iterator<Item = Result<Option<Znode>, ZkError>>,
) -> Result<HashMap<&'a str, Znode>, ZkError> {
    let mut existing = HashMap::with_capacity(topics.len());
    for (topic, node) in topics.iter().zip(nodes) {
        existing.extend(node?.map(|node| (*topic, node)));
    }
    Ok(existing)
}

fn is_missing(stored: &Result<i32, ZkError>) -> bool {
    matches!(stored, Err(ZkError::NoNode { .. }))
}

fn is_changed(stored: &Result<i32, ZkError>) -> bool {
    matches!(stored, Err(ZkError::BadVersion { .. }))
}

fn changed(path: &str) -> ZkError {
    ZkError::BadVersion { path: path.into() }
}

/// Returns 0 for a created node. An existing node counts as changed.
fn first_version(created: Result<CreateOutcome, ZkError>) -> Result<i32, ZkError> {
    match created? {
        CreateOutcome::Created => Ok(0),
        CreateOutcome::Exists => Err(changed("the node of an offset")),
    }
}

fn fenced(partition: &TopicPartition, path: &str, owner: Option<&Znode>) -> Error {
    let owner = owner.map(|node| String::from_utf8_lossy(&node.data).into_owned());
    Error::OffsetFenced {
        topic_partition: partition.clone(),
        path: path.to_owned(),
        owner: owner.unwrap_or_else(|| String::from("no member")),
    }
}

/// Parses an offset. As in Kafka 0.8.2.2, -1 means that no offset is stored.
///
/// Unlike there, other negative numbers are errors, and blanks are ignored because shells write them.
pub(crate) fn parse(node: &[u8]) -> StoredOffset {
    let text = String::from_utf8_lossy(node);
    match text.trim().parse::<i64>() {
        Ok(-1) => Ok(None),
        Ok(offset) if offset >= 0 => Ok(Some(offset)),
        _ => {
            let shown: String = text.chars().take(SHOWN).collect();
            Err(format!(
                "contains `{}`, which is not an offset",
                shown.escape_debug()
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_a_decimal_number() {
        assert_eq!(parse(b"0"), Ok(Some(0)));
        assert_eq!(parse(b"9223372036854775807"), Ok(Some(i64::MAX)));
        assert_eq!(parse(b"42\n"), Ok(Some(42)));
        assert_eq!(parse(b"-1"), Ok(None));
    }

    #[test]
    fn the_error_for_an_invalid_offset_quotes_it() {
        for text in [
            "",
            "4x",
            "1.0",
            "0x10",
            "-5",
            "9223372036854775808",
            "\u{1}",
        ] {
            let reason = parse(text.as_bytes()).unwrap_err();
            assert!(
                reason.contains(&format!("`{}`", text.escape_debug())),
                "{reason}"
            );
        }
        assert!(parse(&[0xff; 100_000]).unwrap_err().len() < 200);
    }
}
