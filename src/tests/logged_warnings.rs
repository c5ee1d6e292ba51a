//! Records the warnings that one thread logs.

use log::{Level, Record};

use crate::support::observe_log;

/// Returns the warnings that `call` logs in this thread, one on each line.
pub(crate) fn warnings_of(call: impl FnOnce()) -> String {
    log_of(Level::Warn, call)
}

/// As [`warnings_of`], with all lines that a logger at `level` shows.
pub(crate) fn log_of(level: Level, call: impl FnOnce()) -> String {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_line = move |record: &Record<'_>| {
        if record.level() <= level {
            let _ = sender.send(record.args().to_string());
        }
    };
    observe_log(record_line, call);
    Vec::from_iter(lines.try_iter()).join("\n")
}
