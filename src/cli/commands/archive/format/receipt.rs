//! The record of one commit. This is stored data, which every later release must read.
//!
//! A receipt is one line of JSON:
//!
//! - `version`, `id`: the format, which is 1, and a random id
//! - `topic`, `partition`, `number`: the place of the receipt
//! - `start`, `end`: the offsets that it covers, without `end`; each `start` is the previous `end`
//! - `options`: `by_day`, `values` and `read_committed`
//! - `log`: `cluster_id`, `topic_id`, `created` and `last_message`, which reveal another log; `null` if unknown
//! - `lost`: the ranges that could not be read, each with `start` and `end`
//! - `files`: for each file its `staged` and final `name`, its `count` of messages, and the `size` and CRC-32
//!   `checksum` of its stored bytes
//! - `checksum`: the CRC-32 of the line before `,"checksum":`

use std::fmt;
use std::ops::Range;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::cli::commands::archive::format::log_fingerprint::LogFingerprint;
use crate::cli::commands::consume::json_lines::ValueForm;

/// States that the messages from `start` to before `end` are in `files`, except for those in `lost`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Receipt {
    /// Random, so that a worker recognises its own receipt.
    pub(crate) id: String,
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) number: u64,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) options: LineOptions,
    pub(crate) log: LogFingerprint,
    pub(crate) lost: Vec<Range<i64>>,
    pub(crate) files: Vec<ReceiptFile>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ReceiptFile {
    /// The name in the folder `tmp` of the partition.
    pub(crate) staged: String,
    /// The final path within the archive.
    pub(crate) name: String,
    /// The number of messages.
    pub(crate) count: u64,
    /// The number of stored bytes.
    pub(crate) size: u64,
    /// The CRC-32 of the stored bytes.
    pub(crate) checksum: u32,
}

/// The options on which all runs of a topic must agree, because one query reads all their files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct LineOptions {
    pub(crate) by_day: bool,
    pub(crate) values: ValueForm,
    pub(crate) read_committed: bool,
}

impl Receipt {
    /// Returns the beginning of the names of its staged files.
    pub(crate) fn stem(&self) -> String {
        format!("{:010}-{}", self.number, self.id)
    }

    /// Whether its files are within the folders of its topic. Otherwise it could make a run move any file.
    pub(crate) fn has_own_files(&self) -> bool {
        let is_own = |file: &ReceiptFile| {
            let mut parts = file.name.split('/');
            parts.next() == Some(&self.topic)
                && parts.all(|it| it != "..")
                && !file.staged.contains('/')
        };
        !self.id.contains('/') && self.files.iter().all(is_own)
    }
}

impl fmt::Display for LineOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = self.values.to_possible_value().unwrap_or_default();
        let by_day = if self.by_day { " --by-day" } else { "" };
        let un = if self.read_committed { "" } else { "un" };
        write!(
            f,
            "--values {}{by_day} --property isolation.level=read_{un}committed",
            values.get_name()
        )
    }
}
