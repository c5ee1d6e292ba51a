//! An admin for either kind of group.

use crate::Error;
use crate::admin::{GroupAdmin, ResetTarget};
use crate::config::GroupCoordination;
use crate::tests::kit::*;

/// Connects an admin that knows ZooKeeper, and writes offsets to Kafka too.
pub(super) fn admin_of(cluster: &EmbeddedCluster, coordination: GroupCoordination) -> GroupAdmin {
    let config = config(cluster)
        .zookeeper_connect(cluster.connect_string())
        .group_coordination(coordination)
        .set("offsets.storage", "kafka");
    GroupAdmin::connect(&config.build().unwrap()).unwrap()
}

/// Stores one offset for these partitions of `orders`.
pub(super) fn import(admin: &GroupAdmin, group: &str, partitions: &[i32], offset: i64) {
    let offsets = partitions.iter().map(|it| (orders(*it), offset));
    reset(admin, group, &ResetTarget::Offsets(offsets.collect())).unwrap();
}

pub(super) fn reset(admin: &GroupAdmin, group: &str, target: &ResetTarget) -> Result<(), Error> {
    admin.reset(&admin.plan_reset(group, &[], target, false)?)
}
