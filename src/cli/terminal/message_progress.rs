//! Shows the progress of a run on standard error, if that is a terminal which no other program writes to.

use std::fmt::Write;
use std::io;
use std::sync::LazyLock;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};
use rustix::fs::{FileType, fstat};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

const COUNT: &str = "{human_pos} messages, {rate}";
const BAR_AND_COUNT: &str = "{human_pos} of {human_len} messages, {rate}, {eta} left {wide_bar}";

/// The bar of the process, hidden until a run shows it. Print other lines with [`suspend_bar`].
static BAR: LazyLock<ProgressBar> = LazyLock::new(ProgressBar::hidden);

/// Counts the messages of a run. Dropping it removes the bar.
#[derive(Debug)]
pub(crate) struct MessageProgress {
    /// Maximum number of messages of the run.
    limit: u64,
}

impl MessageProgress {
    /// Shows the count if it `is_wanted` and standard error is a terminal that is not shared.
    pub(crate) fn new(is_wanted: bool, limit: Option<u64>) -> Self {
        if is_wanted && !shares_terminal() {
            BAR.set_style(style(COUNT));
            BAR.set_draw_target(ProgressDrawTarget::stderr());
        }
        let limit = limit.unwrap_or(u64::MAX);
        Self { limit }
    }

    pub(crate) fn is_shown(&self) -> bool {
        !BAR.is_hidden()
    }

    /// Counts messages that were read or written.
    pub(crate) fn add(&self, messages: u64) {
        BAR.inc(messages);
    }

    /// Updates the bar with the number of messages left to read.
    pub(crate) fn set_remaining(&self, messages: u64) {
        let all = BAR.position().saturating_add(messages).min(self.limit);
        // Before the first response the ends of the logs are unknown.
        if all == 0 {
            return;
        }
        if BAR.length().is_none() {
            BAR.set_style(style(BAR_AND_COUNT));
        }
        BAR.set_length(all);
    }
}

impl Drop for MessageProgress {
    fn drop(&mut self) {
        BAR.finish_and_clear();
    }
}

/// Writes lines on standard error without damage to the bar.
pub(crate) fn suspend_bar<T>(write: impl FnOnce() -> T) -> T {
    BAR.suspend(write)
}

/// Returns whether another program of a pipeline, or the shell of a background job, can write to the terminal.
fn shares_terminal() -> bool {
    let mut ends = [fstat(io::stdin()), fstat(io::stdout())]
        .into_iter()
        .flatten();
    // Some shells connect a pipeline with sockets.
    ends.any(|stat| {
        matches!(
            FileType::from_raw_mode(stat.st_mode),
            FileType::Fifo | FileType::Socket
        )
    }) || tcgetpgrp(io::stderr()).is_ok_and(|it| it != getpgrp())
}

fn style(template: &str) -> ProgressStyle {
    let rate = |state: &ProgressState, text: &mut dyn Write| {
        let _ = write!(text, "{:.0}/s", state.per_sec());
    };
    ProgressStyle::with_template(template)
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .with_key("rate", rate)
}
