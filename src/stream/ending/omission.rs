//! Keeps the last commit of a failed program at the previous offsets. `stream_drop` decides when that applies.
//!
//! It covers all streams of the member, because they end too, and their stores may fail for the same reason. The member
//! still commits, or a new group would lose its start.

use std::collections::BTreeMap;
use std::ops::Range;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::Truncated;
use crate::offsets::OwnedPartitions;
use crate::quoting::counted;

/// The returned offsets that the member's commits omit. `None` unless the program has failed.
#[derive(Default)]
pub(crate) struct Omission(Mutex<Option<BTreeMap<TopicPartition, Range<i64>>>>);

impl Omission {
    /// Stops the commits of all partitions at their previous offsets.
    pub(in crate::stream) fn begin(&self, owned: &OwnedPartitions) {
        self.0.lock().get_or_insert_default();
        self.renew(owned);
    }

    /// Repeats [`begin`](Self::begin) before a release, if it was called.
    ///
    /// The other streams run until the shutdown stops them, so a seek or a new assignment can have undone the stop.
    pub(crate) fn renew(&self, owned: &OwnedPartitions) {
        if self.0.lock().is_none() {
            return;
        }
        for info in owned.infos() {
            let offsets = info.with_state(|state| state.omit_uncommitted());
            if !offsets.is_empty() {
                let partition = info.topic_partition().clone();
                self.0
                    .lock()
                    .get_or_insert_default()
                    .insert(partition, offsets);
            }
        }
    }

    /// Returns the warning for the shutdown. `None` if no message is omitted.
    pub(crate) fn warning(&self) -> Option<String> {
        let omitted = self.0.lock().clone().filter(|it| !it.is_empty())?;
        let count: i64 = omitted.values().map(|it| it.end - it.start).sum();
        let starts = omitted
            .iter()
            .map(|(name, it)| format!("{name} from offset {}", it.start));
        Some(format!(
            "a stream was dropped in a panic or before the end of its job, and the program may have discarded results, \
             so the next run repeats up to {}: {}; to repeat fewer, use process_concurrently or process_batch; if each \
             message is stored before you read on, set consumed.on=next",
            counted(usize::try_from(count).unwrap_or(usize::MAX), "message"),
            Truncated(&Vec::from_iter(starts))
        ))
    }
}
