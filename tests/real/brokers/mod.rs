//! Do we read and write what real brokers store?

pub(crate) mod archives;
mod cache;
mod console_tools;
pub(crate) mod cut_off_leaders;
pub(crate) mod damaged_logs;
pub(crate) mod gaps;
pub(crate) mod kafkas_tools;
pub(crate) mod newer_formats;
pub(crate) mod old_logs;
pub(crate) mod positions;
pub(crate) mod producing;
pub(crate) mod topics;
pub(crate) mod upgrades;
