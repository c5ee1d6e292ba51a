//! Warns if the reader of a group's pipe takes no lines.
//!
//! A parent process that reads only after the exit would wait forever, and so would the run. A separate thread watches
//! the pipe, because the streams can be blocked in a write.

use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{RecvTimeoutError, bounded};

use crate::cli::commands::consume::output_pipe::OutputPipe;
use crate::cli::terminal::warning_kind::{WarningKind, warning};

/// How long lines may stay in the pipe without a warning.
const PATIENCE: Duration = Duration::from_mins(1);

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const UNREAD: &str = "the run has waited a minute for the reader of standard output, because a named group commits \
                      only lines that have left the pipe; a parent process must read before the exit, or pass a file";

/// Calls `run`, and warns once if `pipe` stays unread during it. `written` returns the number of written messages.
pub(super) fn while_watching<T>(
    pipe: &OutputPipe,
    written: impl Fn() -> u64 + Send,
    run: impl FnOnce() -> T,
) -> T {
    thread::scope(|scope| {
        // The end of this closure drops the sender, which ends the thread.
        let (_running, ended) = bounded::<()>(0);
        let watch = move || {
            let mut standstill = Standstill::new(Instant::now());
            while ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if standstill.on_check(written(), pipe.content().unwrap_or(0), Instant::now()) {
                    return warning!(WarningKind::SlowReader, "{UNREAD}");
                }
            }
        };
        let thread = thread::Builder::new().name(String::from("pipe"));
        if let Err(error) = thread.spawn_scoped(scope, watch) {
            log::info!("cannot watch the pipe of standard output: {error}");
        }
        run()
    })
}

/// The last change of a pipe.
struct Standstill {
    written: u64,
    content: u64,
    since: Instant,
}

impl Standstill {
    fn new(now: Instant) -> Self {
        Self {
            written: 0,
            content: 0,
            since: now,
        }
    }

    /// Records the written messages and the bytes in the pipe. Returns whether those have been unread for too long.
    fn on_check(&mut self, written: u64, content: u64, now: Instant) -> bool {
        // The content alone can stay the same while a reader keeps taking lines.
        if written != self.written || content != self.content {
            *self = Self {
                written,
                content,
                since: now,
            };
        }
        content > 0 && now - self.since >= PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_only_of_unread_lines_without_a_change() {
        for (label, content, later, elapsed, expected) in [
            ("unread", 10, (1, 10), PATIENCE, true),
            ("too early", 10, (1, 10), PATIENCE - CHECK_INTERVAL, false),
            ("a quiet topic", 0, (1, 0), PATIENCE, false),
            ("a slow reader", 10, (1, 9), PATIENCE, false),
            ("another line", 10, (2, 10), PATIENCE, false),
        ] {
            let start = Instant::now();
            let mut standstill = Standstill::new(start);
            let first_check = start + PATIENCE;
            assert!(!standstill.on_check(1, content, first_check), "{label}");
            let found = standstill.on_check(later.0, later.1, first_check + elapsed);
            assert_eq!(found, expected, "{label}");
        }
    }
}
