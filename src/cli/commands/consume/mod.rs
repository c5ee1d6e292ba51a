//! `kzc consume` prints messages.
//!
//! - `command`: prepares a run, and reports its result
//! - `consumption`: reads the streams until the run ends
//! - `console_options`: the options of `kafka-console-consumer`
//! - `record`, `output_format`, `deserializer`: turn a message into a line
//! - `json_lines`, `json_syntax`: the lines of `--json`, which an archive also has
//! - `offsets_format`: the lines of Kafka's formatters for `__consumer_offsets`
//! - `output`: writes the lines
//! - `output_sync`: stores `output_file` and `ranges_out` before each commit
//! - `output_pipe`: keeps commits before the lines that are still in a pipe
//! - `pipe_watch`: warns if those lines stay there
//! - `incomplete_report`: lists the partitions that a job has not finished
//! - `timeout_check`: finds what a run without an end has left unread at its timeout
//! - `transaction_check`: finds the open transactions for that check
//! - `summary`: the fields that `consume` adds to `--summary-json`

mod command;
pub(crate) mod console_options;
mod consumption;
mod deserializer;
mod incomplete_report;
pub(crate) mod json_lines;
mod json_syntax;
mod offsets_format;
mod output;
mod output_file;
pub(crate) mod output_format;
mod output_pipe;
mod output_sync;
mod pipe_watch;
mod ranges_out;
pub(crate) mod record;
mod summary;
mod timeout_check;
mod transaction_check;

pub(crate) use command::consume;
