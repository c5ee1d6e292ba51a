//! Begins the shutdown of a member without a call of `shutdown`. `Lifecycle` then runs it.
//!
//! - `member_owner`: at the drop of the last stream, or of the last handle without streams
//! - `shutdown_wait`: lets that drop wait for the shutdown that another thread runs
//! - `signals`: at SIGINT or SIGTERM
//! - `time_limit`: after the time of `stop_after`

pub(crate) mod member_owner;
pub(crate) mod shutdown_wait;
#[cfg(feature = "signals")]
pub(crate) mod signals;
pub(crate) mod time_limit;
