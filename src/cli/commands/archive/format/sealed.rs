//! Stores a value as a line of JSON, with the format version first and a checksum last.
//!
//! Without the checksum, one changed digit of an offset would skip or repeat messages.

use std::io;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cli::commands::archive::format::log_fingerprint::NEW_FOLDER;
use crate::cli::commands::archive::storage::disk::Disk;

const VERSION: u64 = 1;

/// Precedes the CRC-32 of the text before it.
const CHECKSUM: &str = ",\"checksum\":";

pub(crate) const RESTORE: &str =
    "restore it from a backup, or start the topic again as docs/archive.md#recovery shows";

#[derive(Deserialize, Serialize)]
struct Versioned<T> {
    version: u64,
    #[serde(flatten)]
    value: T,
}

pub(crate) fn seal(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let version = VERSION;
    let mut text = serde_json::to_string(&Versioned { version, value })?;
    text.pop();
    let checksum = crc32fast::hash(text.as_bytes());
    Ok(format!("{text}{CHECKSUM}{checksum}}}\n").into_bytes())
}

/// Reads a sealed file. Returns `None` if it does not exist.
pub(crate) fn read_sealed<T: DeserializeOwned>(
    disk: &impl Disk,
    path: &Path,
) -> io::Result<Option<T>> {
    let parse = |bytes: Vec<u8>| {
        let value = unseal(&String::from_utf8_lossy(&bytes), &advice_for(path));
        value.map_err(|reason| io::Error::other(format!("{} {reason}", path.display())))
    };
    disk.read(path)?.map(parse).transpose()
}

/// Returns the advice for a damaged or missing file.
///
/// A run file (`+N.start`) is not in the folders of a topic, so a restart of the topic does not repair it.
pub(super) fn advice_for(path: &Path) -> String {
    if path.extension().is_some_and(|it| it == "start") {
        format!("restore it from a backup, or use {NEW_FOLDER}")
    } else {
        RESTORE.to_owned()
    }
}

fn unseal<T: DeserializeOwned>(text: &str, advice: &str) -> Result<T, String> {
    let text = text.trim_start_matches('\u{feff}').trim();
    let damaged = |reason: &dyn ToString| format!("is damaged: {}; {advice}", reason.to_string());
    let Versioned { version, value: () } = serde_json::from_str(text).map_err(|it| damaged(&it))?;
    if version > VERSION {
        return Err(format!(
            "has format version {version}, and this kzc reads only version {VERSION}; use a newer kzc"
        ));
    }
    let is_intact = text
        .rsplit_once(CHECKSUM)
        .is_some_and(|(sealed, rest)| rest == format!("{}}}", crc32fast::hash(sealed.as_bytes())));
    if !is_intact {
        return Err(damaged(&"its checksum is wrong"));
    }
    serde_json::from_str(text).map_err(|it| damaged(&it))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize, Serialize)]
    struct Sample {
        range: Range<i64>,
    }

    const LINE: &str = "{\"version\":1,\"range\":{\"start\":3,\"end\":40}";

    fn line() -> String {
        String::from_utf8(seal(&Sample { range: 3..40 }).unwrap()).unwrap()
    }

    #[test]
    fn opens_a_line_also_as_an_editor_saves_it() {
        let checksum = crc32fast::hash(LINE.as_bytes());
        assert_eq!(line(), format!("{LINE},\"checksum\":{checksum}}}\n"));
        for text in [line(), format!("\u{feff}{}\r\n", line().trim())] {
            assert_eq!(unseal(&text, RESTORE), Ok(Sample { range: 3..40 }));
        }
    }

    #[test]
    fn rejects_each_changed_byte_and_each_cut() {
        let line = line().trim().to_owned();
        for place in 0..line.len() {
            let mut bytes = line.clone().into_bytes();
            bytes[place] ^= 1;
            for text in [&*String::from_utf8_lossy(&bytes), &line[..place]] {
                let error = unseal::<Sample>(text, RESTORE).unwrap_err();
                assert!(error.starts_with("is damaged"), "{text}: {error}");
            }
        }
    }

    #[test]
    fn a_newer_version_is_not_called_damaged() {
        let error = unseal::<Sample>("{\"version\":2,\"other\":[]}", RESTORE).unwrap_err();
        assert!(error.starts_with("has format version 2"), "{error}");
    }
}
