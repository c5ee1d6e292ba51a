//! `kzc produce` writes the lines of standard input to a topic.
//!
//! - `production`: sends batches until the input ends
//! - `produce_settings`, `console_options`: the configuration, with the options of `kafka-console-producer`
//! - `input_encoding`, `lines`: split the input into lines
//! - `line_format`, `json_line`, `input_message`: turn a line into a message
//! - `partitioner`: selects the partition of a key
//! - `producer`: sends messages to the leaders

pub(crate) mod console_options;
mod input_encoding;
mod input_message;
mod json_line;
mod line_format;
mod lines;
pub(crate) mod partitioner;
mod produce_settings;
pub(crate) mod producer;
mod production;

pub(crate) use production::produce;
