//! Write operations, their results and their effects.

use crate::embedded::zookeeper::data::node::{ChildCounters, DataVersion, Node, Stat};
use crate::sync::unix_millis;

/// An entry of an access list. The server stores it, but does not enforce it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Acl {
    pub(crate) permissions: i32,
    pub(crate) scheme: String,
    pub(crate) id: String,
}

impl Acl {
    pub(crate) fn open() -> Vec<Self> {
        vec![Self {
            permissions: 31,
            scheme: String::from("world"),
            id: String::from("anyone"),
        }]
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) zxid: i64,
    /// Milliseconds since 1970.
    pub(crate) time: i64,
}

impl Moment {
    pub(crate) fn now(zxid: i64) -> Self {
        Self {
            zxid,
            time: unix_millis(),
        }
    }
}

/// A write operation. Version `None` matches any version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Create {
        path: String,
        data: Option<Vec<u8>>,
        acl: Vec<Acl>,
        /// See [`CreateMode::from_flags`].
        flags: i32,
    },
    Delete {
        path: String,
        version: Option<i32>,
    },
    SetData {
        path: String,
        data: Option<Vec<u8>>,
        version: Option<i32>,
    },
    SetAcl {
        path: String,
        acl: Vec<Acl>,
        version: Option<i32>,
    },
    Check {
        path: String,
        version: Option<i32>,
    },
}

impl Operation {
    /// Creates a node with an access list that allows everything.
    pub(crate) fn create(path: &str, data: &[u8], mode: CreateMode) -> Self {
        Self::Create {
            path: path.to_owned(),
            data: Some(data.to_vec()),
            acl: Acl::open(),
            // The variants have the order of their flags.
            flags: mode as i32,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// The path of the new node, with its number if it is sequential.
    Created(String),
    Deleted,
    DataSet(Stat),
    AclSet(Stat),
    Checked,
}

/// The failure of one operation in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rejected {
    pub(crate) index: usize,
    pub(crate) error: NodeError,
}

/// The kind of a new node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// The node exists until it is deleted.
    Persistent,
    /// The node exists until its session ends.
    Ephemeral,
    /// Like [`Persistent`](Self::Persistent). The server appends a number of ten digits to the name.
    PersistentSequential,
    /// Like [`Ephemeral`](Self::Ephemeral). The server appends a number of ten digits to the name.
    EphemeralSequential,
}

impl CreateMode {
    pub(crate) fn from_flags(flags: i32) -> Option<Self> {
        match flags {
            0 => Some(Self::Persistent),
            1 => Some(Self::Ephemeral),
            2 => Some(Self::PersistentSequential),
            3 => Some(Self::EphemeralSequential),
            _ => None,
        }
    }

    pub(crate) fn is_ephemeral(self) -> bool {
        matches!(self, Self::Ephemeral | Self::EphemeralSequential)
    }

    pub(crate) fn is_sequential(self) -> bool {
        matches!(self, Self::PersistentSequential | Self::EphemeralSequential)
    }
}

/// The reason why an operation on a node failed. A failed operation changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The node, or the parent of a node to create, does not exist.
    #[error("no such node")]
    NoNode,
    /// The node to create exists already.
    #[error("node exists")]
    NodeExists,
    /// The node has another version than the given one.
    #[error("node has another version")]
    BadVersion,
    /// A node with children cannot be deleted.
    #[error("node has children")]
    NotEmpty,
    /// The parent of the node to create is ephemeral.
    #[error("ephemeral nodes cannot have children")]
    NoChildrenForEphemerals,
    /// The path or mode is invalid, or the node is a system node.
    #[error("invalid path or mode, or a system node")]
    BadArguments,
    /// The access list is empty.
    #[error("empty access list")]
    InvalidAcl,
    /// The session has expired or was closed.
    #[error("session expired")]
    SessionExpired,
    /// The server is stopped.
    #[error("server is stopped")]
    ConnectionLoss,
    /// The change cannot be written to the data folder.
    #[error("cannot write to the data folder")]
    Storage,
}

impl NodeError {
    pub(crate) fn wire_code(self) -> i32 {
        match self {
            // The code of internal errors.
            Self::Storage => -1,
            Self::ConnectionLoss => -4,
            Self::BadArguments => -8,
            Self::NoNode => -101,
            Self::BadVersion => -103,
            Self::NoChildrenForEphemerals => -108,
            Self::NodeExists => -110,
            Self::NotEmpty => -111,
            Self::SessionExpired => -112,
            Self::InvalidAcl => -114,
        }
    }
}

/// The effect of a write, with the previous state to undo it.
#[derive(Debug)]
pub(crate) enum Change {
    Created {
        path: String,
        parent: ChildCounters,
    },
    Deleted {
        path: String,
        node: Box<Node>,
        parent: ChildCounters,
    },
    DataSet {
        path: String,
        data: Option<Vec<u8>>,
        written: DataVersion,
    },
    AclSet {
        path: String,
        acl: Vec<Acl>,
    },
    Checked,
}
