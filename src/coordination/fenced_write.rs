//! Stores offsets so that a former owner of a partition cannot overwrite the commit of the next one.
//!
//! Each write names the version of the node that the member has last seen. Suppose we expect version 7, and the node
//! has 8, so ZooKeeper rejects the write. If the partition's owner node is still ours, a tool or our own lost request
//! has changed the offset, and we write again with version 8. Otherwise we are *fenced*, and the commit fails.

use crate::cluster::TopicPartition;
use crate::coordination::offset_registry::{SeenNode, SeenOffset, StoredOffset, parse};
use crate::coordination::owner_registry::OwnerRegistry;
use crate::coordination::redo::{create_all, reread};
use crate::error::Error;
use crate::topics::TopicStamp;
use crate::zk::{CreateOutcome, NodeLifetime, ZkClient, ZkError, Znode};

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

/// One offset during [`write_fenced`].
pub(super) struct FencedWrite<'a> {
    owned: &'a OwnedOffset,
    path: String,
    /// The next request succeeds only if the node is in this state.
    expected: SeenNode,
    /// The value that we have read after a conflict.
    replaced: Option<StoredOffset>,
    /// The new version, or the error. `None` while the write is *pending*: not yet sent, or rejected by a conflict.
    result: Option<Result<i32, Error>>,
}

/// Writes the offsets, with one retry after a conflict. Returns the results in the same order.
pub(super) fn write_fenced(
    zk: &ZkClient,
    session: i64,
    owners: &OwnerRegistry,
    mut writes: Vec<FencedWrite<'_>>,
) -> Vec<Result<WrittenOffset, Error>> {
    write_if_unchanged(zk, &mut writes);
    if writes.iter().any(FencedWrite::is_pending) {
        check_conflicts(zk, session, owners, &mut writes);
        write_if_unchanged(zk, &mut writes);
    }
    writes.into_iter().map(FencedWrite::finish).collect()
}

/// Sends the pending writes. A write stays pending if its node is not as expected, or unknown.
fn write_if_unchanged(zk: &ZkClient, writes: &mut [FencedWrite<'_>]) {
    let mut sets = Vec::new();
    let mut creates = Vec::new();
    for write in writes.iter_mut().filter(|it| it.is_pending()) {
        let path = write.path.clone();
        let data = write.owned.offset.to_string().into_bytes();
        match write.expected {
            SeenNode::Version(version) => sets.push((write, (path, data, Some(version)))),
            SeenNode::Absent => creates.push((write, (path, data))),
            SeenNode::Unknown => {}
        }
    }
    let (sent, requests): (Vec<_>, Vec<_>) = sets.into_iter().unzip();
    for (write, response) in sent.into_iter().zip(zk.set_all(&requests)) {
        write.on_response(response);
    }
    let (sent, requests): (Vec<_>, Vec<_>) = creates.into_iter().unzip();
    let responses = create_all(zk, &requests, NodeLifetime::Persistent);
    for (write, response) in sent.into_iter().zip(responses) {
        match response {
            Ok(CreateOutcome::Created) => write.on_response(Ok(0)),
            Ok(CreateOutcome::Exists) => {}
            Err(error) => write.on_response(Err(error)),
        }
    }
}

// Refinements and helpers.

/// Reads the nodes of the pending writes, and fails the writes whose partition `session` does not own.
///
/// The owners must be read after the offsets. If the partition is still ours then, the version that we have read is
/// older than any commit of the next owner, so our retry cannot replace such a commit.
fn check_conflicts(
    zk: &ZkClient,
    session: i64,
    owners: &OwnerRegistry,
    writes: &mut [FencedWrite<'_>],
) {
    let mut pending = Vec::from_iter(writes.iter_mut().filter(|it| it.is_pending()));
    let paths = Vec::from_iter(pending.iter().map(|it| it.path.clone()));
    let mut nodes = zk.get_all(&paths);
    reread(zk, &paths, &mut nodes, |data| parse(data).is_ok());
    let owner_paths = owners.paths_of(pending.iter().map(|it| &it.owned.partition));
    let owner_nodes = owner_paths.iter().zip(zk.get_all(&owner_paths));

    for ((write, node), (owner_path, owner)) in pending.iter_mut().zip(nodes).zip(owner_nodes) {
        match (node, owner) {
            (Err(error), _) | (Ok(_), Err(error)) => write.result = Some(Err(error.into())),
            (Ok(node), Ok(Some(owner))) if owner.ephemeral_owner == Some(session) => {
                let seen = SeenOffset::of(node.as_ref(), TopicStamp::Unknown);
                write.expected = seen.node;
                write.replaced = Some(seen.stored);
            }
            (Ok(_), Ok(owner)) => {
                let error = fenced(&write.owned.partition, owner_path, owner.as_ref());
                write.result = Some(Err(error));
            }
        }
    }
}

impl<'a> FencedWrite<'a> {
    pub(super) fn new(owned: &'a OwnedOffset, path: String) -> Self {
        Self {
            owned,
            path,
            expected: owned.node,
            replaced: None,
            result: None,
        }
    }

    fn is_pending(&self) -> bool {
        self.result.is_none()
    }

    fn on_response(&mut self, version: Result<i32, ZkError>) {
        self.result = match version {
            // A conflict: another client has deleted or changed the node.
            Err(ZkError::NoNode { .. } | ZkError::BadVersion { .. }) => None,
            version => Some(version.map_err(Error::from)),
        };
    }

    fn finish(self) -> Result<WrittenOffset, Error> {
        let Some(version) = self.result else {
            // The retry has met another conflict.
            return Err(ZkError::BadVersion { path: self.path }.into());
        };
        Ok(WrittenOffset {
            version: version?,
            replaced: self.replaced,
        })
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
