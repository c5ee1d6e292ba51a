//! Reads the group's owners and offsets in ZooKeeper continuously.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::LocalSession;

use crate::random_group::topic::Topic;
use crate::random_group::world::World;
use crate::random_group::{GROUP, TOPIC};

/// Reads all owners and offsets again and again until the run is over.
pub(super) fn observe(world: &World) {
    let session = world.cluster.zookeeper().local_session();
    while world.has_zookeeper && !world.is_over.load(Ordering::Relaxed) {
        let topic = world.topic.read();
        for partition in 0..topic.partitions {
            observe_partition(world, &session, &topic, partition);
        }
        drop(topic);
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn observe_partition(world: &World, session: &LocalSession, topic: &Topic, partition: i32) {
    // Read before the owner, so that the claim of the writer is known.
    let offset_path = format!("/consumers/{GROUP}/offsets/{TOPIC}/{partition}");
    let offset = session.get(&offset_path);
    let before = Instant::now();
    let owner_path = format!("/consumers/{GROUP}/owners/{TOPIC}/{partition}");
    if let Ok((owner, stat)) = session.get(&owner_path) {
        let owner = String::from_utf8_lossy(&owner);
        let times = (before, Instant::now());
        let created = stat.czxid;
        world.record.owner_seen(partition, created, &owner, times);
    }
    if let Ok((offset, stat)) = offset {
        let text = String::from_utf8_lossy(&offset);
        match text.parse() {
            Ok(offset) => world
                .record
                .offset_seen(topic, partition, offset, stat.mzxid),
            Err(_) => world
                .record
                .violation(format!("{offset_path} holds {text:?}")),
        }
    }
}
