//! The options that several commands share. Any other command has an `arguments.rs` in its own folder.
//!
//! - `consume_arguments`: the options of `consume` and `perf`
//! - `embedded_arguments`: the options of `demo` and `dev-cluster`
//! - `headings`: the sections of the help
//! - `time_parsers`: times, days and durations in options
//! - `value_parsers`: numbers, offsets and properties in options
//!
//! `consume_arguments` is an exception to the order of the folders. It uses `console_options`, `json_lines` and
//! `output_format` of `commands/consume`, because they define the types of some of its options.

pub(crate) mod consume_arguments;
#[cfg(feature = "embedded")]
pub(crate) mod embedded_arguments;
pub(crate) mod headings;
pub(crate) mod time_parsers;
pub(crate) mod value_parsers;
