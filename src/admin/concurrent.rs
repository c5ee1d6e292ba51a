//! Handles several groups at the same time, so that their round trips overlap.
//!
//! A ZooKeeper group takes about ten requests, and each depends on the last response. At a round trip of 20 ms, 50
//! groups would take 10 seconds in one thread. All threads share one session with ZooKeeper. They also share the
//! connections to brokers, and the pool opens another one only for a thread that has waited for too long.

use parking_lot::Mutex;

use crate::sync;

/// Also limits the connections to one broker.
const MAX_THREADS: usize = 32;

/// Calls `work` for each item, in several threads. Returns the results in the order of the items.
///
/// A single item needs no thread.
pub fn map_concurrently<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let items = Vec::from_iter(items);
    let threads = items.len().min(MAX_THREADS);
    let waiting = Mutex::new(items.into_iter().enumerate());
    let next = || waiting.lock().next();
    let results = Mutex::new(Vec::new());
    sync::run_in_threads("admin", threads, &|| {
        while let Some((index, item)) = next() {
            let result = work(item);
            results.lock().push((index, result));
        }
    });
    let mut results = results.into_inner();
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
