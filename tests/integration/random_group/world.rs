//! State shared by the threads of a run.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use parking_lot::RwLock;

use crate::random_group::jobs::Jobs;
use crate::random_group::record::Record;
use crate::random_group::topic::Topic;

pub(super) struct World {
    pub(super) cluster: EmbeddedCluster,
    pub(super) has_zookeeper: bool,
    pub(super) record: Arc<Record>,
    pub(super) jobs: Jobs,
    /// Locked for reading by code that needs to know the topic of a message or node.
    pub(super) topic: RwLock<Topic>,
    pub(super) is_over: AtomicBool,
    pub(super) is_writing: AtomicBool,
}

impl World {
    pub(super) fn note(&self, event: impl Into<String>) {
        self.record.note(event);
    }
}
