//! The file of `--ranges-out`.

use std::ops::Range;
use std::path::Path;

use kafka_zk_consumer::TopicPartition;

use crate::cli::exit_error::ExitError;
use crate::cli::files::ranges_file::format_ranges;
use crate::cli::files::result_file::ResultFile;

/// The offsets that a run has printed.
pub(super) type PrintedRanges = [(TopicPartition, Range<i64>)];

/// Writes the printed ranges during a run, and at its end.
#[derive(Debug)]
pub(super) struct RangesOut {
    file: ResultFile,
    /// The text of the last update.
    saved: String,
}

impl RangesOut {
    /// Fails unless the file can be written, and is not that of `--config`.
    pub(super) fn check(path: &Path, config: Option<&Path>) -> Result<Self, ExitError> {
        let file = ResultFile::check("--ranges-out", path).map_err(|it| ExitError::usage(&it))?;
        file.spare("--config", config)?;
        Ok(Self {
            file,
            saved: String::new(),
        })
    }

    /// Replaces the file during the run. Keeps an earlier file until there are ranges.
    pub(super) fn update(&mut self, ranges: &PrintedRanges) -> Result<(), String> {
        let text = format_ranges(ranges);
        // A pipe cannot take back a table.
        if !self.file.is_regular() || text == self.saved || self.keeps_earlier(ranges) {
            return Ok(());
        }
        self.file.write(&text).map_err(|it| it.to_string())?;
        self.saved = text;
        Ok(())
    }

    /// Writes the ranges of a run with this result, and adds a failure to it.
    pub(super) fn finish(
        &self,
        ranges: &PrintedRanges,
        result: Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        if result.is_err() && self.keeps_earlier(ranges) {
            return result;
        }
        let text = format_ranges(ranges);
        let Err(failure) = self.file.write(&text) else {
            return result;
        };
        // The group may have moved, so that these ranges cannot be found again.
        let failure = format!("{failure}; the ranges are:\n{}", text.trim_end());
        Err(ExitError::after(result, failure))
    }

    fn keeps_earlier(&self, ranges: &PrintedRanges) -> bool {
        ranges.is_empty() && self.file.exists()
    }
}
