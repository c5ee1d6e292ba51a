//! Lets the logger of a test end a thread of the library, as a bug would, without a hook in the library.

use std::panic::panic_any;
use std::thread;

use log::Record;

const BUG: &str = "an injected bug";

/// Makes the library panic just after it has logged `record`. Call it in a logger.
///
/// The library catches the logger's panic, and then drops its payload. This payload panics again when it is dropped.
pub(crate) fn inject_bug(record: &Record<'_>) {
    // The dying thread still runs its drops, reports the bug, and starts the shutdown. A second bug would prevent that.
    let is_dying = thread::panicking() || record.args().to_string().contains(BUG);
    if !is_dying {
        panic_any(PanicsAtDrop);
    }
}

struct PanicsAtDrop;

impl Drop for PanicsAtDrop {
    fn drop(&mut self) {
        panic!("{BUG}");
    }
}
