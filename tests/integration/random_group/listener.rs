//! Reports the owners in a group without owner nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

use kafka_zk_consumer::{ConsumerConnector, ListenerResult, RebalanceListener, TopicPartition};

use crate::random_group::record::Record;

static CLAIMS: AtomicI64 = AtomicI64::new(0);

/// Records a claim from `on_assign` to `on_revoke`. The end of a lost claim is unknown.
pub(super) struct ClaimListener {
    pub(super) thread: String,
    pub(super) claim: i64,
    pub(super) record: Arc<Record>,
}

impl RebalanceListener for ClaimListener {
    fn on_assign(
        &mut self,
        connector: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        self.claim = CLAIMS.fetch_add(1, Ordering::Relaxed);
        self.on_revoke(connector, partitions)
    }

    fn on_revoke(
        &mut self,
        _: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        let now = Instant::now();
        for it in partitions {
            self.record
                .owner_seen(it.partition(), self.claim, &self.thread, (now, now));
        }
        Ok(())
    }
}
