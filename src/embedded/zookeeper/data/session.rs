//! Sessions and their timeouts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::embedded::zookeeper::data::local_event::LocalEvents;
use crate::embedded::zookeeper::data::watch_manager::WatcherId;
use crate::embedded::zookeeper::outbox::Outbox;
use crate::sync::unix_millis;

/// A session of an [`EmbeddedZooKeeper`](crate::embedded::EmbeddedZooKeeper).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionInfo {
    /// Its id, which is the owner of its ephemeral nodes.
    pub id: i64,
    /// The negotiated timeout. `None` for a [`LocalSession`](crate::embedded::LocalSession).
    pub timeout: Option<Duration>,
    /// Whether it has a connection. Always true for a local session.
    pub is_connected: bool,
    /// Paths of its ephemeral nodes, in order.
    pub ephemerals: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum EventSink {
    Connection(Arc<Outbox>),
    Local(Arc<LocalEvents>),
}

#[derive(Debug)]
pub(crate) struct OpenSession {
    /// `None` for a local session, which does not expire.
    pub(crate) timeout: Option<Duration>,
    /// Time of expiry. Each request extends it.
    pub(crate) deadline: Option<Instant>,
    pub(crate) attached: Option<WatcherId>,
}

impl OpenSession {
    pub(crate) fn new(timeout: Option<Duration>, watcher: WatcherId) -> Self {
        let mut session = Self {
            timeout,
            deadline: None,
            attached: Some(watcher),
        };
        session.touch();
        session
    }

    pub(crate) fn touch(&mut self) {
        self.deadline = self
            .timeout
            .and_then(|timeout| Instant::now().checked_add(timeout));
    }

    /// Sets a new timeout, which starts now.
    pub(crate) fn expire_after(&mut self, timeout: Duration) {
        self.timeout = Some(timeout);
        self.touch();
    }
}

/// Returns the first session id. As in ZooKeeper 3.4.6, it consists of the server id, here 1, and the time.
pub(crate) fn first_id() -> i64 {
    let id = (1 << 56) | ((unix_millis().cast_unsigned() << 24) >> 8);
    id.cast_signed()
}

/// Returns the password of a session.
///
/// As in ZooKeeper: the first bytes of a `java.util.Random`, seeded with the id and a constant.
pub(crate) fn password_of(session: i64) -> [u8; 16] {
    const SHARED: u64 = 0xb341_5c00;
    const MULTIPLIER: u64 = 0x5_deec_e66d;
    const MASK: u64 = (1 << 48) - 1;
    let mut state = (session.cast_unsigned() ^ SHARED ^ MULTIPLIER) & MASK;
    let mut password = [0; 16];
    for part in password.as_chunks_mut::<4>().0 {
        state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xb) & MASK;
        // Bits 16 to 47, the lowest byte first.
        part.copy_from_slice(&(state >> 16).to_le_bytes()[..4]);
    }
    password
}
