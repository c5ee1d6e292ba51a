//! The library's log macros. They work like those of the crate `log`, but catch a panic of the application's logger.
//!
//! A logger that uses `println!` panics once its pipe is closed. That panic could unwind from any log line, for example
//! after a fetcher has given up a partition, and before the leader finder has it. Here it loses only the line.
//!
//! The lines of rustls do not pass through here, so the member stalls if the logger panics in one of them.

use std::fmt::Arguments;
use std::panic::Location;

use log::{Level, Record};

use crate::thread::ignore_panic;

macro_rules! log {
    (target: $target:expr, $level:expr, $($text:tt)+) => {{
        let level = $level;
        if $crate::logging::is_enabled(level) {
            $crate::logging::write(level, $target, module_path!(), format_args!($($text)+));
        }
    }};
    ($level:expr, $($text:tt)+) => { log!(target: module_path!(), $level, $($text)+) };
}

macro_rules! error {
    (target: $target:expr, $($text:tt)+) => { log!(target: $target, ::log::Level::Error, $($text)+) };
    ($($text:tt)+) => { log!(::log::Level::Error, $($text)+) };
}

macro_rules! warn {
    (target: $target:expr, $($text:tt)+) => { log!(target: $target, ::log::Level::Warn, $($text)+) };
    ($($text:tt)+) => { log!(::log::Level::Warn, $($text)+) };
}

macro_rules! info {
    ($($text:tt)+) => { log!(::log::Level::Info, $($text)+) };
}

macro_rules! debug {
    ($($text:tt)+) => { log!(::log::Level::Debug, $($text)+) };
}

macro_rules! trace {
    ($($text:tt)+) => { log!(::log::Level::Trace, $($text)+) };
}

/// Returns whether lines of `level` reach the logger. This check is the only cost of a disabled line.
#[inline]
pub(crate) fn is_enabled(level: Level) -> bool {
    level <= log::STATIC_MAX_LEVEL && level <= log::max_level()
}

/// Passes a record to the logger, with the file and the line of the macro's call.
#[track_caller]
pub(crate) fn write(level: Level, target: &str, module: &'static str, text: Arguments<'_>) {
    let caller = Location::caller();
    let record = Record::builder()
        .level(level)
        .target(target)
        .module_path_static(Some(module))
        .file_static(Some(caller.file()))
        .line(Some(caller.line()))
        .args(text)
        .build();
    ignore_panic(|| log::logger().log(&record));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::support::observe_log;

    #[test]
    fn a_record_is_like_that_of_the_crate_log() {
        const TARGET: &str = "kafka_zk_consumer::other";
        let (sender, records) = crossbeam_channel::unbounded();
        let describe = move |record: &Record<'_>| sender.send(format!("{record:?}")).unwrap();
        // Both calls of a pair are on one line, so even their line numbers must be equal.
        observe_log(describe, || {
            let _ = [debug!("a {}", 1), log::debug!("a {}", 1)];
            let _ = [warn!(target: TARGET, "b"), log::warn!(target: TARGET, "b")];
        });
        let records = Vec::from_iter(records.try_iter());
        assert_eq!(records.len(), 4);
        assert_eq!([&records[0], &records[2]], [&records[1], &records[3]]);
    }
}
