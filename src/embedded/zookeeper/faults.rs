//! The faults that tests cause.

use std::collections::HashMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// Whether the server hangs.
    pub(crate) is_silent: AtomicBool,
    /// Delay of every response and event.
    pub(crate) delay: Mutex<Duration>,
    /// Nodes whose data the next responses damage, and how many responses do so.
    pub(crate) damaged: Mutex<HashMap<String, usize>>,
}

impl Faults {
    /// Returns `data`, damaged if a fault is due.
    pub(crate) fn data_read(&self, path: &str, mut data: Option<Vec<u8>>) -> Option<Vec<u8>> {
        let mut damaged = self.damaged.lock();
        let remaining = damaged.get_mut(path).filter(|remaining| **remaining > 0);
        if let (Some(remaining), Some(first)) = (remaining, data.iter_mut().flatten().next()) {
            *remaining -= 1;
            *first = !*first;
        }
        data
    }
}
