use zookeeper_client::Error;

use crate::zk::error::ZkError;

/// Why a connection could not be opened.
#[cfg_attr(not(feature = "security"), expect(dead_code))]
pub(super) enum OpenError {
    /// The server does not know the session.
    SessionRefused,
    /// An old server closed the connection at a request that the next attempt omits.
    Interrupted,
    /// The cause needs a diagnosis.
    Failed(String),
    /// The cause is known, and a retry may succeed.
    Diagnosed(String),
    /// The TLS handshake or the login failed, so retries need a pause.
    Rejected(String),
}

impl From<Error> for OpenError {
    fn from(error: Error) -> Self {
        match error {
            Error::SessionExpired => Self::SessionRefused,
            error => Self::Failed(error.to_string()),
        }
    }
}

/// Why a request over one connection failed.
pub(super) enum AttemptError {
    /// No response. Another attempt may succeed.
    Lost,
    /// The ACL denies the request to this client.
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
