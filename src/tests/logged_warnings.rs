//! Records the warnings that one thread logs.

use std::cell::RefCell;

use log::{LevelFilter, Log, Metadata, Record};

thread_local! {
    /// `None` outside of [`warnings_of`].
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Returns the warnings that `call` logs in this thread, one on each line.
pub(crate) fn warnings_of(call: impl FnOnce()) -> String {
    static LEVEL: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _level = LEVEL.lock();
    // Fails if another test has set it.
    let _ = log::set_logger(&Recorder);
    log::set_max_level(LevelFilter::Warn);
    LINES.set(Some(Vec::new()));
    call();
    log::set_max_level(LevelFilter::Off);
    LINES.take().unwrap().join("\n")
}

struct Recorder;

impl Log for Recorder {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        if LINES.with_borrow(Option::is_some) {
            let line = record.args().to_string();
            LINES.with_borrow_mut(|lines| lines.as_mut().unwrap().push(line));
        }
    }

    fn flush(&self) {}
}
