//! `kzc groups`, `kzc top` and `kzc topics`: they format the results of `GroupAdmin`.
//!
//! - `arguments`: the command lines
//! - `groups`: `list`, `describe`, `export-offsets` and `delete`
//! - `reset_offsets`, `offsets_file`: `reset-offsets` and the files that it reads
//! - `check`, `top`, `topics`: the command of that name
//! - `changes`: planned and applied changes, and notes
//! - `table`, `live_table`: aligned columns or JSON, and a table that is redrawn

pub(crate) mod arguments;
mod changes;
mod check;
mod groups;
mod live_table;
mod offsets_file;
mod reset_offsets;
mod table;
mod top;
mod topics;

pub(crate) use groups::groups;
pub(crate) use top::top;
pub(crate) use topics::topics;
