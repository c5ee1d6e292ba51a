//! Nodes of a ZooKeeper group.

use std::collections::BTreeMap;

use super::{GROUP, TOPIC};
use crate::support::{Cluster, LIMIT, ZooKeeperShell, wait_until};

/// Owning thread of each partition of a topic.
pub(crate) type Owners = BTreeMap<i32, String>;

pub(crate) fn offset_path(group: &str, topic: &str, partition: i32) -> String {
    format!("/consumers/{group}/offsets/{topic}/{partition}")
}

pub(crate) fn owner_path(partition: i32) -> String {
    format!("/consumers/{GROUP}/owners/{TOPIC}/{partition}")
}

pub(crate) fn id_path(id: &str) -> String {
    format!("/consumers/{GROUP}/ids/{GROUP}_{id}")
}

/// Reads a group's offset from ZooKeeper.
pub(crate) fn stored_offset(
    shell: &ZooKeeperShell,
    group: &str,
    topic: &str,
    partition: i32,
) -> Option<i64> {
    let offset = shell.get(&offset_path(group, topic, partition)).ok()?;
    Some(offset.parse().expect("an offset"))
}

/// Offset of the group `g` for a partition of `orders`.
pub(crate) fn stored(cluster: &impl Cluster, partition: i32) -> Option<i64> {
    stored_offset(&cluster.shell(), GROUP, TOPIC, partition)
}

/// Reads the owner nodes.
pub(crate) fn owners(shell: &ZooKeeperShell, group: &str, topic: &str) -> Owners {
    let path = format!("/consumers/{group}/owners/{topic}");
    let partitions = shell.children(&path).unwrap_or_default();
    let owner = |partition: &String| {
        let owner = shell.get(&format!("{path}/{partition}")).ok()?;
        Some((partition.parse().expect("number of a partition"), owner))
    };
    partitions.iter().filter_map(owner).collect()
}

/// Computes the range assignment independently of the library.
pub(crate) fn range(partitions: i32, threads: &[&str]) -> Owners {
    let mut threads = threads.to_vec();
    threads.sort_unstable();
    let count = i32::try_from(threads.len()).unwrap();
    let (least, rest) = (partitions / count, partitions % count);
    let mut owners = Owners::new();
    for (position, thread) in (0..).zip(threads) {
        let start = least * position + rest.min(position);
        let length = least + i32::from(position < rest);
        owners.extend((start..start + length).map(|partition| (partition, thread.to_owned())));
    }
    owners
}

/// Waits until the owner nodes match the range assignment of these threads.
#[track_caller]
pub(crate) fn wait_for_range(
    shell: &ZooKeeperShell,
    group: &str,
    topic: &str,
    partitions: i32,
    threads: &[&str],
) {
    wait_for_exact_owners(shell, group, topic, &range(partitions, threads));
}

/// Waits until these consumer ids own partitions 0, 1, and so on.
#[track_caller]
pub(crate) fn wait_for_owners(shell: &ZooKeeperShell, ids: &[&str]) {
    let threads = ids.iter().map(|id| format!("{GROUP}_{id}-0"));
    wait_for_exact_owners(shell, GROUP, TOPIC, &(0..).zip(threads).collect());
}

#[track_caller]
fn wait_for_exact_owners(shell: &ZooKeeperShell, group: &str, topic: &str, expected: &Owners) {
    wait_until(LIMIT, &format!("the owners {expected:?}"), || {
        owners(shell, group, topic) == *expected
    });
}
