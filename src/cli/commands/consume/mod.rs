//! `kzc consume` prints messages.
//!
//! - `consumption`: reads the streams until the run ends
//! - `console_options`: the options of `kafka-console-consumer`
//! - `output_format`, `deserializer`, `json_string`: turn a message into a line
//! - `output`: writes the lines
//! - `kcat_options`: names the replacements of kcat's options
//! - `incomplete_report`: lists the partitions that a job has not finished

pub(crate) mod console_options;
mod consumption;
mod deserializer;
mod incomplete_report;
mod json_string;
pub(crate) mod kcat_options;
mod output;
pub(crate) mod output_format;

pub(crate) use consumption::consume;
