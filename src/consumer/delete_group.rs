//! Deletes a group.

use crate::config::{ConsumerConfig, GroupCoordination};
use crate::coordination::GroupRegistry;
use crate::error::Error;
use crate::zk::{ZkClient, ZkConfig};

/// Deletes all ZooKeeper nodes of the group, including its offsets, unless it has members.
///
/// Returns `false` if the group has members; then nothing is deleted. A group that does not exist counts as
/// deleted. Opens another session, so that it can follow the [`shutdown`](crate::ConsumerConnector::shutdown) of
/// the group's last member.
///
/// The deletion is one ZooKeeper transaction, which fails if a member joins during the call. A group with several
/// thousand partitions needs more than one. A member that joins between them may find some offsets deleted.
///
/// # Errors
/// As [`ConsumerConnector::connect`](crate::ConsumerConnector::connect). [`Error::ZooKeeper`] also if a node cannot
/// be deleted. [`Error::InvalidConfig`] with `group.coordination=kafka`.
pub fn delete_group(config: &ConsumerConfig) -> Result<bool, Error> {
    if config.group_coordination() == GroupCoordination::Kafka {
        return Err(Error::InvalidConfig {
            key: String::from("group.coordination"),
            reason: String::from(
                "only groups in ZooKeeper can be deleted; brokers delete unused ones",
            ),
        });
    }
    let (zk, _events) = ZkClient::connect(ZkConfig::of(config))?;
    GroupRegistry::new(zk, config.group_id()).delete_group()
}
