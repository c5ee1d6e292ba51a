//! `kzc produce` writes the lines of standard input to a topic.
//!
//! - `arguments`: the command line
//! - `production`: collects one batch while it sends another, until the input ends
//! - `produce_settings`, `console_options`: the configuration, with the options of `kafka-console-producer`
//! - `standard_input`: reads ahead, until the end of the input or a signal
//! - `input_encoding`, `lines`: split the input into lines
//! - `line_format`, `json_line`, `header_limit`: turn a line into a message
//! - `json_field`: one field of a JSON line, read without a tree
//! - `line_batch`: decides which lines share a batch
//! - `line_sender`: passes batches to the library's `producer`, and reports the results

pub(crate) mod arguments;
mod console_options;
mod header_limit;
mod input_encoding;
mod json_field;
mod json_line;
mod line_batch;
mod line_format;
pub(crate) mod line_sender;
mod lines;
mod produce_settings;
mod production;
mod standard_input;

pub(crate) use production::produce;
