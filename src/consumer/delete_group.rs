//! Deletes a group.

use crate::config::ConsumerConfig;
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
/// be deleted.
pub fn delete_group(config: &ConsumerConfig) -> Result<bool, Error> {
    let (zk, _events) = ZkClient::connect(ZkConfig {
        connect: config.zookeeper_connect().to_owned(),
        session_timeout: config.zookeeper_session_timeout(),
        connection_timeout: config.zookeeper_connection_timeout(),
    })?;
    GroupRegistry::new(zk, config.group_id()).delete_group()
}
