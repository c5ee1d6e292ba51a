//! Creates the offset store.

use std::sync::Arc;

use crate::config::OffsetsStorage;
use crate::context::Context;
use crate::coordination::GroupRegistry;
use crate::offsets::offset_store::OffsetStore;
use crate::offsets::stores::dual_offsets::DualOffsets;
use crate::offsets::stores::kafka_offsets::KafkaOffsets;
use crate::offsets::stores::other_storage::OtherStorage;
use crate::offsets::stores::zookeeper_directory::ZooKeeperDirectory;
use crate::offsets::stores::zookeeper_offsets::ZooKeeperOffsets;
use crate::zk::ZkClient;

/// Creates the store that `offsets.storage` and `dual.commit.enabled` select.
pub(crate) fn built_in_store(
    context: &Context,
    zk: &Arc<ZkClient>,
    directory: &ZooKeeperDirectory,
) -> Arc<dyn OffsetStore> {
    let config = &context.config;
    // A commit that waits for longer than the lease would delay the release of partitions.
    let group = GroupRegistry::new(zk.within_lease(), config.group_id());
    let zookeeper = ZooKeeperOffsets::new(context.clone(), group.offsets);
    let directory = Arc::new(directory.within_lease());
    let kafka = || KafkaOffsets::new(context, directory.clone(), zk.within_lease());
    match (config.offsets_storage(), config.dual_commit_enabled()) {
        (OffsetsStorage::ZooKeeper, _) => {
            OtherStorage::Kafka(directory).checking(zookeeper, zk.clone(), context)
        }
        (OffsetsStorage::Kafka, false) => {
            OtherStorage::ZooKeeper(Some(zk.within_lease())).checking(kafka(), zk.clone(), context)
        }
        (OffsetsStorage::Kafka, true) => Arc::new(DualOffsets {
            kafka: kafka(),
            zookeeper,
        }),
    }
}
