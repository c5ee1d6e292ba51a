use zookeeper_client::Stat;

/// The content and metadata of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Znode {
    pub(crate) data: Vec<u8>,
    /// Number of changes of the data.
    pub(crate) version: i32,
    /// Transaction that created the node.
    pub(crate) created: i64,
    /// Time of that transaction, in milliseconds since 1970.
    pub(crate) created_at: i64,
    /// Transaction that last wrote the data.
    pub(crate) modified: i64,
    /// Time of that transaction, in milliseconds since 1970.
    pub(crate) modified_at: i64,
    /// Session of an ephemeral node; `None` for a persistent node.
    pub(crate) ephemeral_owner: Option<i64>,
}

impl Znode {
    pub(super) fn new(data: Vec<u8>, stat: &Stat) -> Self {
        // i64::MIN marks a container node, which has no owner.
        let owned = stat.ephemeral_owner != 0 && stat.ephemeral_owner != i64::MIN;
        Self {
            data,
            version: stat.version,
            created: stat.czxid,
            created_at: stat.ctime,
            modified: stat.mzxid,
            modified_at: stat.mtime,
            ephemeral_owner: owned.then_some(stat.ephemeral_owner),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeLifetime {
    Persistent,
    /// Deleted when the session ends.
    Ephemeral,
}

/// The result of a successful create request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreateOutcome {
    Created,
    /// A node exists already, and does not come from this call.
    Exists,
}
