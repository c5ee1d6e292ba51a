//! `kzc produce` writes the lines of standard input to a topic.
//!
//! - `production`: collects one batch while it sends another, until the input ends
//! - `produce_settings`, `console_options`: the configuration, with the options of `kafka-console-producer`
//! - `standard_input`: reads ahead, until the end of the input or a signal
//! - `input_encoding`, `lines`: split the input into lines
//! - `line_format`, `json_line`, `input_message`: turn a line into a message
//! - `json_scan`: limits the size of a JSON line, and extracts its `value_json`
//! - `line_batch`, `partitioner`: collect and encode the messages of each partition
//! - `batch_sender`, `send_window`: send a batch in requests of a suitable size, with retries
//! - `producer`: sends messages to the leaders

mod batch_sender;
pub(crate) mod console_options;
mod input_encoding;
mod input_message;
mod json_line;
mod json_scan;
mod line_batch;
mod line_format;
mod lines;
pub(crate) mod partitioner;
mod produce_settings;
pub(crate) mod producer;
mod production;
mod send_window;
mod standard_input;

pub(crate) use production::produce;
