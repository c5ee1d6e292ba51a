//! The table of the tool's own warnings, which decides whether one passes `--quiet`.
//!
//! A line that passes is a mail from cron. It needs evidence of a loss, or that the run could not do its work.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use kafka_zk_consumer::TopicPartition;
use parking_lot::Mutex;

use crate::cli::terminal::delayed_lines;

/// The number of missing messages or ranges that a quiet run lists. It reports their total too.
pub(crate) const LISTED_MISSING_OUTPUTS: usize = 5;

/// What a warning means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WarningKind {
    /// A flag, a key, a right or a line of a file has another effect than the user may expect.
    Setting,
    /// The run tries again, and fails if that does not help.
    Retry,
    /// A group, a file or a part of a line remains of this run or an earlier one.
    Remnant,
    /// All messages are there, but in another form, place or number than the user may expect.
    Content,
    /// `--allow-moved` omits files, as requested.
    MovedFiles,
    /// An archive, or a run with a timeout, ends at a transaction.
    OpenTransaction,
    /// The reader of a pipe takes no lines.
    SlowReader,
    /// The output lacks one message or range. There can be thousands.
    MissingOutput,
    /// The total of the messages or ranges that the output lacks.
    MissingOutputCount,
    /// Standard output may have been closed.
    DiscardedOutput,
    /// A topic of an archive was deleted.
    DeletedTopic,
    /// A topic of an archive starts again, and repeats its messages.
    RestartedTopic,
    /// An archive starts at a time before the log.
    LateStart,
    /// A window ends at its start, so the run reads nothing.
    EmptyWindow,
}

/// Logs a warning of a [`WarningKind`].
macro_rules! warning {
    ($kind:expr, $($text:tt)+) => {
        $kind.report(|| log::warn!($($text)+))
    };
}
pub(crate) use warning;

impl WarningKind {
    /// Calls `log`, and lets its line pass `--quiet` if this kind does.
    pub(crate) fn report(self, log: impl FnOnce()) {
        static MISSING_OUTPUTS: AtomicUsize = AtomicUsize::new(0);
        let passes = match self {
            Self::Setting | Self::Retry | Self::Remnant | Self::Content | Self::MovedFiles => false,
            // Python's `subprocess.DEVNULL` looks the same, and is intended.
            Self::DiscardedOutput => false,
            // A busy producer nearly always has an open transaction.
            Self::OpenTransaction => false,
            // A script can need minutes for the lines in its buffer.
            Self::SlowReader => false,
            Self::MissingOutput => {
                MISSING_OUTPUTS.fetch_add(1, Ordering::Relaxed) < LISTED_MISSING_OUTPUTS
            }
            Self::MissingOutputCount
            | Self::DeletedTopic
            | Self::RestartedTopic
            | Self::LateStart
            | Self::EmptyWindow => true,
        };
        delayed_lines::pass_if(passes, log);
    }
}

/// Warns of the first partition of each topic with this `kind`, and logs the others at level info.
pub(crate) fn warn_once_for_topic(partition: &TopicPartition, kind: WarningKind, text: &str) {
    static REPORTED: Mutex<BTreeSet<(String, WarningKind)>> = Mutex::new(BTreeSet::new());
    if REPORTED.lock().insert((partition.topic().to_owned(), kind)) {
        warning!(
            kind,
            "{text}; -v lists any other such partitions of the topic"
        );
    } else {
        log::info!("likewise, {text}");
    }
}
