use crate::zk::error::ZkError;
use crate::zk::znode::{CreateOutcome, NodeLifetime, Znode};

/// A request for the node at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ZkRequest {
    Get,
    /// Reads a node without its data.
    Stat,
    Children,
    /// Reads a node, and watches it if it exists. Takes one request instead of two.
    GetAndWatch,
    /// Watches a node's data and existence, and reads it.
    WatchData,
    /// Watches a node's children, and lists them. Watches for the creation of a missing node.
    WatchChildren,
    Create {
        data: Vec<u8>,
        lifetime: NodeLifetime,
    },
    Set {
        data: Vec<u8>,
        version: Option<i32>,
    },
    Delete {
        version: i32,
        /// The transaction that created the node. The server does not check it.
        created: i64,
    },
    /// Deletes the nodes `before` and then this one, or none of them.
    DeleteTogether {
        before: Vec<String>,
        created: i64,
    },
}

/// The result of a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ZkResponse {
    Node(Option<Znode>),
    /// The sorted names.
    Children(Option<Vec<String>>),
    Created(CreateOutcome),
    /// The new version.
    Set(i32),
    /// `false` if the node did not exist.
    Deleted(bool),
}

pub(super) type Outcome = Result<ZkResponse, ZkError>;

impl ZkRequest {
    /// Decides the outcome of a write without a response, from the node that a later read has `found`.
    ///
    /// Returns `None` only if the node shows no trace of the write, so that it is safe to send it again.
    pub(super) fn settle(
        &self,
        path: &str,
        found: Option<&Znode>,
        session: i64,
    ) -> Option<Outcome> {
        let path = String::from(path);
        Some(match (self, found) {
            (Self::Create { data, lifetime }, Some(node)) => {
                let owner = (*lifetime == NodeLifetime::Ephemeral).then_some(session);
                let is_same_kind = node.ephemeral_owner == owner;
                if is_same_kind && node.version == 0 && node.data == *data {
                    Ok(ZkResponse::Created(CreateOutcome::Created))
                } else if is_same_kind && node.version > 0 && owner.is_none() {
                    // Another client may have written to the node that this request created.
                    Err(ZkError::ConnectionLost { path })
                } else {
                    Ok(ZkResponse::Created(CreateOutcome::Exists))
                }
            }
            (Self::Set { .. }, None) => Err(ZkError::NoNode { path }),
            (Self::Set { data, version }, Some(node)) => {
                let is_next = version.is_none_or(|it| node.version == it.wrapping_add(1));
                match version {
                    Some(version) if *version == node.version => return None,
                    _ if is_next && node.data == *data => Ok(ZkResponse::Set(node.version)),
                    Some(_) => Err(ZkError::BadVersion { path }),
                    // The data can be older or newer than this write.
                    None => Err(ZkError::ConnectionLost { path }),
                }
            }
            (Self::Delete { created, .. } | Self::DeleteTogether { created, .. }, _) => {
                // The version proves nothing, because the next node at this path starts at 0 again.
                if found.is_some_and(|node| node.created == *created) {
                    return None;
                }
                Ok(ZkResponse::Deleted(true))
            }
            _ => return None,
        })
    }

    /// Returns the permission that the server checks: CREATE and DELETE on the parent, others on the node.
    pub(super) fn permission(&self) -> &'static str {
        match self {
            Self::Get
            | Self::Stat
            | Self::Children
            | Self::GetAndWatch
            | Self::WatchData
            | Self::WatchChildren => "READ",
            Self::Create { .. } => "CREATE",
            Self::Set { .. } => "WRITE",
            Self::Delete { .. } | Self::DeleteTogether { .. } => "DELETE",
        }
    }

    pub(super) fn is_write(&self) -> bool {
        self.permission() != "READ"
    }
}

impl ZkResponse {
    pub(super) fn children_of(names: Option<Vec<String>>) -> Self {
        Self::Children(names.map(|mut names| {
            names.sort_unstable();
            names
        }))
    }

    pub(super) fn node(self) -> Option<Option<Znode>> {
        match self {
            Self::Node(node) => Some(node),
            _ => None,
        }
    }

    pub(super) fn children(self) -> Option<Option<Vec<String>>> {
        match self {
            Self::Children(names) => Some(names),
            _ => None,
        }
    }

    pub(super) fn created(self) -> Option<CreateOutcome> {
        match self {
            Self::Created(outcome) => Some(outcome),
            _ => None,
        }
    }

    pub(super) fn version(self) -> Option<i32> {
        match self {
            Self::Set(version) => Some(version),
            _ => None,
        }
    }

    pub(super) fn deleted(self) -> Option<bool> {
        match self {
            Self::Deleted(existed) => Some(existed),
            _ => None,
        }
    }
}
