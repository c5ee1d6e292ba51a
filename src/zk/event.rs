use crate::events::Event;

/// A change of the session or of a watched node. Paths are relative to the chroot.
///
/// Read the node again after an event. There may be more events than changes, never fewer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ZkEvent {
    Session(SessionEvent),
    NodeCreated(String),
    NodeDeleted(String),
    DataChanged(String),
    ChildrenChanged(String),
}

/// A change of the connection or the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionEvent {
    /// The connection broke. The session lives on at least until its lease ends.
    Disconnected,
    /// The same session has a new connection, with its watches.
    Reconnected,
    /// The servers ended the session and deleted its ephemeral nodes and watches.
    Expired,
    /// A new session replaced an expired one.
    Established { session: i64 },
    /// A server rejected the TLS handshake or the login of a new connection.
    LoginFailed { reason: String },
}

impl From<&SessionEvent> for Event {
    fn from(event: &SessionEvent) -> Self {
        match event {
            SessionEvent::Disconnected => Self::ZooKeeperDisconnected,
            SessionEvent::Reconnected => Self::ZooKeeperReconnected,
            SessionEvent::LoginFailed { reason } => Self::ZooKeeperLoginFailed {
                reason: reason.clone(),
            },
            SessionEvent::Expired => Self::SessionExpired,
            SessionEvent::Established { session } => Self::SessionEstablished { session: *session },
        }
    }
}
