//! Keeps a group from consuming through ZooKeeper and a broker at the same time.

use crossbeam_channel::select;

use crate::context::Context;
use crate::coordination::GroupRegistry;
use crate::error::Error;
use crate::events::Event;
use crate::thread::StopSignal;
use crate::zk::{ZkClient, ZkConfig};

/// Waits until the group has no members in ZooKeeper. Returns at once without `zookeeper.connect`.
pub(super) fn await_zookeeper_members(context: &Context, stop: &StopSignal) -> Result<(), Error> {
    let config = &context.config;
    if config.zookeeper_connect().is_none() {
        return Ok(());
    }
    let (zk, changes) = ZkClient::connect(ZkConfig::of(config))?;
    let group = GroupRegistry::new(zk.observing(stop), config.group_id());
    let mut reported = Vec::new();
    loop {
        match group.watch_members() {
            Ok(members) if members.is_empty() => return Ok(()),
            Ok(members) if members == reported => {}
            Ok(members) => {
                reported.clone_from(&members);
                context
                    .events
                    .send(Event::WaitingForZooKeeperMembers { members });
            }
            Err(error) if error.is_retriable() => {
                log::warn!("cannot read the members, retrying: {}", error.chain());
            }
            Err(error) => return Err(error),
        }
        select! {
            recv(changes) -> _ => {}
            recv(stop.receiver()) -> _ => return Err(Error::Closed),
            default(config.rebalance_backoff()) => {}
        }
    }
}
