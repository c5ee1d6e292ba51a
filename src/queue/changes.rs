//! Notifies a fetcher of changes in the partitions that its cycles do not visit.

use std::mem;
use std::sync::Arc;

use crossbeam_channel::Sender;

use crate::cluster::TopicPartition;
use crate::sync::Mutex;

/// The watched partitions of a fetcher that have changed since its last cycle.
#[derive(Debug)]
pub(crate) struct Changes {
    partitions: Mutex<Vec<TopicPartition>>,
    /// Receives a token when there may be more to request.
    pub(crate) wake: Sender<()>,
}

/// The fetcher that waits for the next change of a partition, if there is one.
#[derive(Debug, Default)]
pub(crate) struct Watcher(Mutex<Option<Arc<Changes>>>);

impl Changes {
    pub(crate) fn new(wake: Sender<()>) -> Arc<Self> {
        Arc::new(Self {
            partitions: Mutex::default(),
            wake,
        })
    }

    pub(crate) fn take(&self) -> Vec<TopicPartition> {
        mem::take(&mut self.partitions.lock())
    }

    pub(crate) fn wake(&self) {
        // A token that is already there wakes the fetcher, too.
        let _ = self.wake.try_send(());
    }
}

impl Watcher {
    pub(crate) fn set(&self, changes: Option<Arc<Changes>>) {
        *self.0.lock() = changes;
    }

    /// Reports a change of the partition, and ends the watch.
    pub(crate) fn notify(&self, partition: &TopicPartition) {
        let changes = self.0.lock().take();
        if let Some(changes) = changes {
            changes.partitions.lock().push(partition.clone());
            changes.wake();
        }
    }
}
