//! Finds the offsets of a job that starts or stops at a time.
//!
//! - `window_ends`: finds the ends of the window, and waits for its transactions
//! - `time_warnings`: reports wrong timestamps, and times before a log
//! - `late_start`: whether a time before a log means a data loss

mod late_start;
pub(crate) mod time_warnings;
pub(crate) mod window_ends;
