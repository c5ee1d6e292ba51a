use std::pin::Pin;

use zookeeper_client::{Acls, Error, MultiWriteError, Stat};

use crate::zk::client::{CreateOutcome, NodeLifetime, Znode};
use crate::zk::error::ZkError;
use crate::zk::link::Link;

/// The response to a request that was sent.
pub(super) type Sent<'a, T> = Pin<Box<dyn Future<Output = Result<T, AttemptError>> + Send + 'a>>;

/// A request to a server for the node at a path. It can be repeated over another link.
pub(super) trait ZkRequest: Send + Sync + 'static {
    type Response: Send + 'static;

    /// The permission that the server checks: CREATE and DELETE on the parent, others on the node.
    ///
    /// All except READ write. A write belongs to the session of its call.
    const PERMISSION: &'static str = READ;

    /// Sends the request before returning, so that a pipeline stays in order.
    ///
    /// Requests that are never part of a pipeline may be sent at the first poll.
    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response>;
}

pub(super) const READ: &str = "READ";

/// One attempt to send a request.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) link: &'a Link,
    /// An earlier attempt got no response and may have succeeded.
    pub(super) uncertain: bool,
}

/// Why an attempt failed.
pub(super) enum AttemptError {
    /// No response. Another attempt may succeed.
    Lost,
    /// The ACL denies the [permission](ZkRequest::PERMISSION) to this client.
    NoAuth { path: String },
    /// An error for which retries are useless.
    Refused(ZkError),
}

impl AttemptError {
    pub(super) fn new(path: &str, error: Error) -> Self {
        let path = String::from(path);
        let error = match error {
            Error::NoNode => ZkError::NoNode { path },
            Error::BadVersion => ZkError::BadVersion { path },
            Error::NotEmpty => ZkError::NotEmpty { path },
            Error::NoAuth => return Self::NoAuth { path },
            // All of these mean a broken connection. The supervisor checks whether the session has expired too.
            Error::ConnectionLoss
            | Error::Custom(_)
            | Error::UnexpectedError(_)
            | Error::Timeout
            | Error::ClientClosed
            | Error::SessionExpired
            | Error::SessionMoved
            | Error::NotReadOnly
            | Error::Throttled => return Self::Lost,
            // ConnectionLoss and OperationTimeout, which a server returns if it loses the leader.
            Error::UnexpectedErrorCode(-4 | -7) => return Self::Lost,
            error => ZkError::Other {
                path,
                source: Box::new(error),
            },
        };
        Self::Refused(error)
    }
}

/// Converts [`ZkError::NoNode`] into `None`.
pub(super) fn optional<T>(result: Result<T, AttemptError>) -> Result<Option<T>, AttemptError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(AttemptError::Refused(ZkError::NoNode { .. })) => Ok(None),
        Err(failure) => Err(failure),
    }
}

pub(super) fn znode(data: Vec<u8>, stat: &Stat) -> Znode {
    // i64::MIN marks a container node, which has no owner.
    let owned = stat.ephemeral_owner != 0 && stat.ephemeral_owner != i64::MIN;
    Znode {
        data,
        version: stat.version,
        created: stat.czxid,
        modified: stat.mzxid,
        modified_at: stat.mtime,
        ephemeral_owner: owned.then_some(stat.ephemeral_owner),
    }
}

pub(super) struct Get;

impl ZkRequest for Get {
    type Response = Option<Znode>;

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let sent = attempt.link.client.get_data(path);
        Box::pin(async move {
            let got = sent.await.map_err(|error| AttemptError::new(path, error));
            Ok(optional(got)?.map(|(data, stat)| znode(data, &stat)))
        })
    }
}

/// Requests the transaction that created a node, without its data.
pub(super) struct Creation;

impl ZkRequest for Creation {
    type Response = Option<i64>;

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let sent = attempt.link.client.check_stat(path);
        Box::pin(async move {
            let stat = sent.await.map_err(|error| AttemptError::new(path, error))?;
            Ok(stat.map(|stat| stat.czxid))
        })
    }
}

pub(super) struct Children;

impl ZkRequest for Children {
    type Response = Option<Vec<String>>;

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let sent = attempt.link.client.list_children(path);
        Box::pin(async move {
            let listed = sent.await.map_err(|error| AttemptError::new(path, error));
            Ok(optional(listed)?.map(sorted))
        })
    }
}

pub(super) fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names
}

pub(super) struct Create {
    pub(super) data: Vec<u8>,
    pub(super) mode: NodeLifetime,
}

impl ZkRequest for Create {
    type Response = CreateOutcome;
    const PERMISSION: &'static str = "CREATE";

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let client = &attempt.link.client;
        let mode = match self.mode {
            NodeLifetime::Persistent => zookeeper_client::CreateMode::Persistent,
            NodeLifetime::Ephemeral => zookeeper_client::CreateMode::Ephemeral,
        };
        let acl = attempt.link.access.acl(path);
        let sent = client.create(path, &self.data, &mode.with_acls(Acls::new(&acl)));
        Box::pin(async move {
            match sent.await {
                Ok(_) => return Ok(CreateOutcome::Created),
                Err(Error::NodeExists) => {}
                Err(error) => return Err(AttemptError::new(path, error)),
            }
            if !attempt.uncertain || self.mode == NodeLifetime::Persistent {
                return Ok(CreateOutcome::Exists);
            }
            // The earlier attempt may have created it.
            let stat = client.check_stat(path).await;
            match stat.map_err(|error| AttemptError::new(path, error))? {
                Some(stat) if stat.ephemeral_owner == attempt.link.session => {
                    Ok(CreateOutcome::Created)
                }
                Some(_) => Ok(CreateOutcome::Exists),
                // Deleted in between; the next attempt creates it.
                None => Err(AttemptError::Lost),
            }
        })
    }
}

pub(super) struct Set {
    pub(super) data: Vec<u8>,
    pub(super) version: Option<i32>,
}

impl ZkRequest for Set {
    /// The new version.
    type Response = i32;
    const PERMISSION: &'static str = "WRITE";

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let client = &attempt.link.client;
        let sent = client.set_data(path, &self.data, self.version);
        Box::pin(async move {
            let error = match sent.await {
                Ok(stat) => return Ok(stat.version),
                Err(error) => error,
            };
            if attempt.uncertain && error == Error::BadVersion {
                // The earlier attempt may have written it.
                let expected = self.version.map(|version| version.wrapping_add(1));
                let got = client.get_data(path).await;
                let (data, stat) = got.map_err(|error| AttemptError::new(path, error))?;
                if Some(stat.version) == expected && data == self.data {
                    return Ok(stat.version);
                }
            }
            Err(AttemptError::new(path, error))
        })
    }
}

pub(super) struct Delete {
    pub(super) version: Option<i32>,
}

impl ZkRequest for Delete {
    /// `false` if the node did not exist.
    type Response = bool;
    const PERMISSION: &'static str = "DELETE";

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let sent = attempt.link.client.delete(path, self.version);
        Box::pin(async move {
            match sent.await {
                Ok(()) => Ok(true),
                // The earlier attempt has probably deleted it.
                Err(Error::NoNode) => Ok(attempt.uncertain),
                Err(error) => Err(AttemptError::new(path, error)),
            }
        })
    }
}

/// Deletes all of the nodes in this order, or none.
pub(super) struct DeleteTogether(pub(super) Vec<String>);

impl ZkRequest for DeleteTogether {
    type Response = ();
    const PERMISSION: &'static str = "DELETE";

    fn send<'a>(&'a self, path: &'a str, attempt: Attempt<'a>) -> Sent<'a, Self::Response> {
        let mut writer = attempt.link.client.new_multi_writer();
        let added = self.0.iter().try_for_each(|path| {
            let added = writer.add_delete(path, None);
            added.map_err(|error| AttemptError::new(path, error))
        });
        let sent = added.map(|()| writer.commit());
        Box::pin(async move {
            match sent?.await {
                Ok(_) => Ok(()),
                Err(MultiWriteError::RequestFailed { source }) => {
                    Err(AttemptError::new(path, source))
                }
                Err(MultiWriteError::OperationFailed { index, source }) => {
                    let path = self.0.get(index).map_or(path, String::as_str);
                    Err(AttemptError::new(path, source))
                }
            }
        })
    }
}
