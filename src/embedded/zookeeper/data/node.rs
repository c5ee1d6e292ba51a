//! One node of the tree.

use std::collections::BTreeSet;

use crate::embedded::zookeeper::data::transaction::{Acl, Moment};

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) acl: Vec<Acl>,
    pub(crate) children: BTreeSet<String>,
    pub(crate) child_counters: ChildCounters,
    pub(crate) czxid: i64,
    pub(crate) ctime: i64,
    pub(crate) written: DataVersion,
    pub(crate) aversion: i32,
    pub(crate) owner: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct DataVersion {
    pub(crate) zxid: i64,
    pub(crate) time: i64,
    pub(crate) version: i32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ChildCounters {
    /// Number of children ever created, which numbers sequential ones.
    pub(crate) creates: i32,
    pub(crate) pzxid: i64,
}

impl Node {
    pub(crate) fn new(
        data: Option<Vec<u8>>,
        acl: Vec<Acl>,
        owner: Option<i64>,
        Moment { zxid, time }: Moment,
    ) -> Self {
        Self {
            data,
            acl,
            children: BTreeSet::new(),
            child_counters: ChildCounters {
                creates: 0,
                pzxid: zxid,
            },
            czxid: zxid,
            ctime: time,
            written: DataVersion {
                zxid,
                time,
                version: 0,
            },
            aversion: 0,
            owner,
        }
    }

    pub(crate) fn stat(&self) -> Stat {
        let count = |length: usize| i32::try_from(length).unwrap_or(i32::MAX);
        let num_children = count(self.children.len());
        Stat {
            czxid: self.czxid,
            mzxid: self.written.zxid,
            pzxid: self.child_counters.pzxid,
            ctime: self.ctime,
            mtime: self.written.time,
            version: self.written.version,
            // As in ZooKeeper 3.4: counts each creation and each deletion.
            cversion: self
                .child_counters
                .creates
                .wrapping_mul(2)
                .wrapping_sub(num_children),
            aversion: self.aversion,
            ephemeral_owner: self.owner,
            data_length: count(self.data.as_ref().map_or(0, Vec::len)),
            num_children,
        }
    }
}

/// The metadata of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    /// Transaction that created the node.
    pub czxid: i64,
    /// Transaction that last wrote its data.
    pub mzxid: i64,
    /// Transaction that last created or deleted a child.
    pub pzxid: i64,
    /// Time of its creation, in milliseconds since 1970.
    pub ctime: i64,
    /// Time of the last write of its data, in milliseconds since 1970.
    pub mtime: i64,
    /// Number of writes of its data since its creation.
    pub version: i32,
    /// Number of children created and deleted.
    pub cversion: i32,
    /// Number of writes of its access list.
    pub aversion: i32,
    /// Session that owns an ephemeral node. `None` for a persistent node.
    pub ephemeral_owner: Option<i64>,
    /// Size of its data in bytes.
    pub data_length: i32,
    /// Number of its children.
    pub num_children: i32,
}
