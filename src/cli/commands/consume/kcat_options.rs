//! Names the replacements of kcat's options in the error about them.

use std::ffi::OsString;

use clap::Error;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};

const REPLACEMENTS: [(&str, &str); 15] = [
    ("-C", "kzc consume"),
    ("-P", "kzc produce"),
    ("-L", "kzc topics"),
    ("-b", "--bootstrap-server"),
    ("-t", "--topic"),
    ("-p", "--partition"),
    ("-o", "--offset, --from-beginning or --from-time"),
    ("-e", "--exit-at-end"),
    ("-c", "--max-messages"),
    ("-f", "--print"),
    ("-F", "--config"),
    ("-G", "--group"),
    ("-J", "--json"),
    ("-K", "--key-separator, or --print key,value"),
    ("-X", "--property"),
];

/// If `error` rejects an option of kcat, adds a tip for each such option in `words`.
pub(crate) fn with_kcat_tips(mut error: Error, words: &[OsString]) -> Error {
    let rejected = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let is_rejected = |option: &str| rejected.as_deref() == Some(option);
    if error.kind() == ErrorKind::UnknownArgument
        && REPLACEMENTS.iter().any(|(option, _)| is_rejected(option))
    {
        let tips = REPLACEMENTS
            .iter()
            .filter(|(option, _)| is_rejected(option) || words.iter().any(|word| word == option))
            .map(|(option, own)| StyledStr::from(format!("for kcat's {option}, use {own}")));
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(tips.collect()),
        );
    }
    error
}
