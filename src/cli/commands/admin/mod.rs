//! `kzc groups`, `kzc top` and `kzc topics`: they format the results of `GroupAdmin`.
//!
//! - `arguments`: the command lines
//! - `action_flags`: converts the command lines of `kafka-consumer-groups`
//! - `groups`: `list`, `describe`, `export-offsets` and `delete`
//! - `check`, `reset_offsets`, `top`, `topics`: the command of that name
//! - `changes`: planned and applied changes, and notes
//! - `rebalance_grace`: the time for which a rebalance excuses missing owners
//! - `skipped_groups`: the groups that fail while a command continues with the others
//! - `table`: aligned columns or JSON

mod action_flags;
pub(crate) mod arguments;
mod changes;
mod check;
mod groups;
mod rebalance_grace;
mod reset_offsets;
mod skipped_groups;
mod table;
mod top;
mod topics;

pub(crate) use action_flags::translate_kafka_flags;
pub(crate) use groups::groups;
pub(crate) use top::top;
pub(crate) use topics::topics;
