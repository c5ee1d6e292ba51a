//! Stores the files of a run before each commit.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use kafka_zk_consumer::ConsumerConnector;
use parking_lot::Mutex;

use crate::cli::commands::consume::output_file::OutputFile;
use crate::cli::commands::consume::output_pipe::OutputPipe;
use crate::cli::commands::consume::ranges_out::{PrintedRanges, RangesOut};
use crate::cli::exit_error::ExitError;

const DELETED: &str = "the output file was deleted, so the run does not commit its new lines; \
                       start kzc again, which prints them again, and restart it after each rotation";

/// The files that must cover the messages of each commit, even after a crash.
#[derive(Debug)]
pub(super) struct OutputSync {
    output: Option<OutputFile>,
    /// Standard output, if it is a pipe instead.
    pub(super) pipe: Option<OutputPipe>,
    /// Also locked during a sync, because only one of two concurrent ones would report a failure.
    ranges_out: Mutex<Option<RangesOut>>,
    /// Prevents all later commits, because a second sync succeeds although the first has lost data.
    failure: OnceLock<String>,
    /// Whether that failure concerns the output, which may then lack printed messages.
    is_unsynced: AtomicBool,
}

impl OutputSync {
    pub(super) fn new(
        output: Option<OutputFile>,
        pipe: Option<OutputPipe>,
        ranges_out: Option<RangesOut>,
    ) -> Self {
        Self {
            output,
            pipe,
            ranges_out: Mutex::new(ranges_out),
            failure: OnceLock::new(),
            is_unsynced: AtomicBool::new(false),
        }
    }

    /// Stores the files before each commit of `connector`.
    pub(super) fn precede_commits_of(self: &Arc<Self>, connector: &ConsumerConnector) {
        let this = Arc::clone(self);
        connector.set_commit_hook(move |ranges| {
            if let Some(pipe) = &this.pipe {
                pipe.admit_commit()?;
            }
            Ok(this.save(Some(ranges))?)
        });
    }

    /// Syncs the output. Also fails after an earlier failure.
    pub(super) fn sync(&self) -> Result<(), ExitError> {
        self.save(None).map_err(ExitError::Runtime)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Writes the ranges of a run with this result, and adds a failure to it.
    pub(super) fn finish(
        &self,
        ranges: &PrintedRanges,
        result: Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        match &*self.ranges_out.lock() {
            Some(ranges_out) if !self.is_unsynced.load(Ordering::Relaxed) => {
                ranges_out.finish(ranges, result)
            }
            _ => result,
        }
    }

    fn save(&self, ranges: Option<&PrintedRanges>) -> Result<(), String> {
        let mut ranges_out = self.ranges_out.lock();
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }
        // The output comes first, so that the ranges list no message that a crash can remove.
        let synced = self.sync_output();
        self.is_unsynced.store(synced.is_err(), Ordering::Relaxed);
        synced
            .and_then(|()| match ranges_out.as_mut().zip(ranges) {
                Some((ranges_out, ranges)) => ranges_out.update(ranges),
                None => Ok(()),
            })
            .map_err(|failure| self.failure.get_or_init(|| failure).clone())
    }

    fn sync_output(&self) -> Result<(), String> {
        let Some(output) = &self.output else {
            return Ok(());
        };
        if output.has_lost_lines() {
            return Err(DELETED.into());
        }
        let synced = output.sync();
        synced.map_err(|error| format!("cannot sync standard output: {error}"))
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs::File;

    use kafka_zk_consumer::TopicPartition;
    use rustix::fs::{Mode, OFlags, open};

    use super::*;

    #[test]
    fn a_failed_sync_fails_the_commit_and_writes_no_ranges() {
        let output = tempfile::NamedTempFile::new().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ranges.csv");
        // Such a descriptor cannot be synced.
        let output = File::from(open(output.path(), OFlags::PATH, Mode::empty()).unwrap());
        let ranges_out = RangesOut::check(&path, None).unwrap();
        let output_sync = OutputSync::new(OutputFile::of(&output).unwrap(), None, Some(ranges_out));
        let ranges = [(TopicPartition::new("orders", 0), 0..5)];
        let failure = output_sync.save(Some(&ranges)).unwrap_err();
        assert!(failure.starts_with("cannot sync standard output"));
        let result = output_sync.finish(&ranges, Err(ExitError::Runtime(failure)));
        assert!(result.is_err() && output_sync.has_failed() && !path.exists());
    }

    #[test]
    fn a_failed_write_of_the_ranges_fails_all_later_commits() {
        let folder = tempfile::tempdir().unwrap();
        let ranges_out = RangesOut::check(&folder.path().join("ranges.csv"), None).unwrap();
        let output_sync = OutputSync::new(None, None, Some(ranges_out));
        let ranges = [(TopicPartition::new("orders", 0), 0..5)];
        std::fs::remove_dir(&folder).unwrap();
        let failure = output_sync.save(Some(&ranges)).unwrap_err();
        // The error is then the only record of the ranges.
        let error = output_sync.finish(&ranges, Ok(())).unwrap_err();
        assert!(error.text().ends_with("\norders,0,0,5"), "{error:?}");
        std::fs::create_dir(&folder).unwrap();
        assert_eq!(output_sync.save(Some(&ranges)), Err(failure));
        assert!(output_sync.sync().is_err());
    }
}
