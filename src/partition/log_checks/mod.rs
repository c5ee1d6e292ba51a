//! Decides what to do if a log has a gap, is damaged, or was replaced since we have read it.
//!
//! An empty response never moves the position; a job moves over a gap only with evidence. Damage counts once a second
//! fetch returns it too.
//!
//! - `gap`: the end of the log, and empty responses before it
//! - `damage`: damaged entries of the log
//! - `bad_messages`: confirms and reports damage. It builds on `PartitionState`, and cannot write its offsets
//! - `identity`: the id of the topic, which may be created again
//! - `leaders`: new leaders, which may have lost messages, and where their logs diverge

pub(crate) mod bad_messages;
pub(crate) mod damage;
pub(crate) mod gap;
pub(crate) mod identity;
pub(crate) mod leaders;
