//! `kzc drill`: runs copies of any program on an embedded cluster with faults, and checks their output.
//!
//! ```text
//!  scripts ---> DrillRun ---> DrillCluster --- messages ---> ProgramCopy
//!                                  |                              |
//!                                  +-- commits --> DrillHistory <-- printed values
//! ```
//!
//! One thread does all of it, so each fault has a fixed place among the writes and the printed lines.
//!
//! - `arguments`, `command`: the command line, and the verdicts on standard output
//! - `scripts`: the steps of each drill
//! - `drill_run`: the waits and faults of which the scripts consist
//! - `drill_cluster`, `commit_reader`: the cluster with its messages, and the commits of the group
//! - `program_copy`: the processes of one copy, and their output
//! - `drill_message`: the values, and how a line names one
//! - `drill_history`: the rules, and the story of a failure

pub(crate) mod arguments;
mod command;
mod commit_reader;
mod drill_cluster;
mod drill_history;
mod drill_message;
mod drill_run;
mod program_copy;
mod scripts;

pub(crate) use command::drill;
