//! Writes numbered messages.

use std::sync::atomic::Ordering;

use crate::random_group::TOPIC;
use crate::random_group::world::World;
use crate::support::*;

/// Writes to random partitions until the run is over. Each message begins with the numbers of its topic and its own.
pub(super) fn produce(world: &World, mut random: Random) {
    let mut number = 0_u64;
    while !world.is_over.load(Ordering::Relaxed) {
        std::thread::sleep(random.millis(2, 20));
        if !world.is_writing.load(Ordering::Relaxed) {
            continue;
        }
        let topic = world.topic.read();
        let partitions: Vec<i32> = (0..topic.partitions).collect();
        let Some(partition) = random.choice(&partitions).copied() else {
            continue;
        };
        let most = if random.is_one_in(20) { 100 } else { 10 };
        let mut values = Vec::new();
        for _ in 0..=random.below(most) {
            let padding = "x".repeat(random.below(200));
            values.push(format!("{}/{number} {padding}", topic.number));
            number += 1;
        }
        if let Ok(first) = world.cluster.produce(TOPIC, partition, &values) {
            let log = topic.log(partition);
            world.record.acknowledged(log, first, &values);
        }
    }
}
