//! The stored offsets of a group: `/consumers/<group>/offsets`.
//!
//! The node `offsets/orders/3` with the text `42` means that the group continues partition 3 of `orders` at offset 42.
//!
//! These nodes outlast their topic. But ZooKeeper numbers all its transactions, and each node has the numbers of its
//! creation and last change. If the offset was `modified` in transaction 100, and the topic was `created` in 120, then
//! the 42 belongs to an earlier topic of that name.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::coordination::fenced_write::{FencedWrite, OwnedOffset, WrittenOffset, write_fenced};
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

/// The result of reading a node. `None` if it does not exist.
type NodeRead = Result<Option<Znode>, ZkError>;

/// The most characters of an invalid value that an error shows.
const MAX_SHOWN_CHARS: usize = 40;

/// The offset nodes of one group.
pub(crate) struct OffsetRegistry {
    zk: Arc<ZkClient>,
    path: String,
    /// Decides whether a member may overwrite a changed node.
    owners: Arc<OwnerRegistry>,
}

/// An offset node, as a read has found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SeenOffset {
    pub(crate) stored: StoredOffset,
    pub(crate) node: SeenNode,
    /// Whether it was stored for a deleted topic of the same name. For a missing node, whether its parent is that old.
    pub(crate) is_of_earlier_topic: bool,
    /// Identifies the topic that had this name at the time of the read.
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
        let topic_paths = Vec::from_iter(topics.iter().map(|it| TopicRegistry::path_of(it)));
        let parent_paths = Vec::from_iter(topics.iter().map(|it| self.parent_of(it)));
        // Read the topics after the offsets, or offsets could seem to belong to a topic that was created in between.
        let [mut found, parents, topic_nodes] =
            self.get_lists([&paths, &parent_paths, &topic_paths]);
        // A response can be damaged, so read an invalid value again before we report it.
        reread(&self.zk, &paths, &mut found, |data| parse(data).is_ok());
        let parents = by_topic(&topics, parents)?;
        let topic_nodes = by_topic(&topics, topic_nodes)?;
        let mut offsets = HashMap::with_capacity(partitions.len());
        for (partition, node) in partitions.iter().zip(found) {
            let topic = stamp_of(topic_nodes.get(partition.topic()));
            let mut seen = SeenOffset::of(node?.as_ref(), topic);
            if seen.node == SeenNode::Absent {
                // A recreated topic can have more partitions than the old one. They have no offset nodes, so only the
                // parent shows that the group has read the old topic. Otherwise `largest` would skip their messages.
                let parent = parents.get(partition.topic());
                seen.is_of_earlier_topic =
                    parent.is_some_and(|it| topic.is_created_after(it.created));
            }
            offsets.insert(partition.clone(), seen);
        }
        Ok(offsets)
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
        let zk = self.zk.in_session(session);
        let writes = offsets
            .iter()
            .map(|it| FencedWrite::new(it, self.path_of(&it.partition)));
        write_fenced(&zk, session, &self.owners, writes.collect())
    }

    // Refinements and helpers.

    /// Reads several lists of nodes in their order, in one round trip.
    fn get_lists<const N: usize>(&self, lists: [&[String]; N]) -> [Vec<NodeRead>; N] {
        let mut nodes = self.zk.get_all(&lists.concat()).into_iter();
        lists.map(|paths| nodes.by_ref().take(paths.len()).collect())
    }

    /// Returns the `partitions` that were created after the group had stored its first offset of their topic.
    pub(crate) fn added(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<TopicPartition>, Error> {
        let mut paths = Vec::new();
        for partition in &partitions {
            paths.push(self.parent_of(partition.topic()));
            paths.push(TopicRegistry::partition_path(partition));
        }
        let nodes = self.zk.stat_all(&paths).into_iter();
        let nodes: Vec<Option<Znode>> = nodes.collect::<Result<_, _>>()?;
        let (pairs, _) = nodes.as_chunks();
        let mut added = Vec::new();
        for (partition, [offsets_parent, partition_node]) in partitions.into_iter().zip(pairs) {
            let is_added = match (offsets_parent, partition_node) {
                (None, _) => false,
                (Some(parent), Some(node)) => node.created > parent.created,
                // The controller creates the node of a new partition a moment after the topic lists it.
                (Some(_), None) => true,
            };
            if is_added {
                added.push(partition);
            }
        }
        Ok(added)
    }

    /// Returns for each topic whether it was deleted or recreated since it had the `known` stamp.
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

    /// Returns whether the group has committed in `topic` since the last [`mark_deleted`](Self::mark_deleted), if any.
    pub(crate) fn has_commit_since_deletion(&self, topic: &str) -> Result<bool, Error> {
        let parent = self.parent_of(topic);
        let mark = self.zk.get(&parent)?.filter(|it| it.data == DELETED);
        let children = self.zk.children(&parent)?.unwrap_or_default();
        let paths = Vec::from_iter(children.iter().map(|it| format!("{parent}/{it}")));
        let nodes: Result<Vec<_>, _> = self.zk.get_all(&paths).into_iter().collect();
        let mut offsets = nodes?.into_iter().flatten();
        Ok(match mark {
            Some(mark) => offsets.any(|it| it.modified > mark.modified),
            None => offsets.next().is_some(),
        })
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
        // `redo` makes another request for the nodes with a certain result, and replaces that result.
        redo(&nodes, &mut stored, is_missing, |new| self.create(new));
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

    fn overwrite(&self, nodes: &[(String, Vec<u8>)]) -> Vec<Result<i32, ZkError>> {
        let nodes: Vec<(String, Vec<u8>, Option<i32>)> = nodes
            .iter()
            .map(|(path, data)| (path.clone(), data.clone(), None))
            .collect();
        self.zk.set_all(&nodes)
    }

    /// Creates nodes, and returns their versions. An existing node fails like any other unexpected version.
    fn create(&self, nodes: &[(String, Vec<u8>)]) -> Vec<Result<i32, ZkError>> {
        let outcomes = create_all(&self.zk, nodes, NodeLifetime::Persistent);
        let all = nodes.iter().zip(outcomes);
        let versions = all.map(|((path, _), outcome)| match outcome? {
            CreateOutcome::Created => Ok(0),
            CreateOutcome::Exists => Err(ZkError::BadVersion { path: path.clone() }),
        });
        versions.collect()
    }
}

impl SeenOffset {
    pub(super) fn of(node: Option<&Znode>, topic: TopicStamp) -> Self {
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
    nodes: Vec<NodeRead>,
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

/// Parses an offset. As in Kafka 0.8.2.2, -1 means that no offset is stored.
///
/// Unlike there, other negative numbers are errors, and whitespace is ignored because shells write it.
pub(crate) fn parse(node: &[u8]) -> StoredOffset {
    let text = String::from_utf8_lossy(node);
    match text.trim().parse::<i64>() {
        Ok(-1) => Ok(None),
        Ok(offset) if offset >= 0 => Ok(Some(offset)),
        _ => {
            let shown: String = text.chars().take(MAX_SHOWN_CHARS).collect();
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
