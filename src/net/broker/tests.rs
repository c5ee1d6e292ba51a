//! Real sockets in the states that the simulator lacks: a pending connection, a full buffer, a blocked system call.

mod connecting;
#[cfg(feature = "embedded")]
mod lookups;
mod waiting;

use std::time::Duration;

/// Limit of each wait, never reached by a correct client.
const LIMIT: Duration = Duration::from_secs(30);
