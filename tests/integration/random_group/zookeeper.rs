//! Faults of ZooKeeper.

use std::sync::Arc;
use std::time::Duration;

use crate::random_group::world::World;
use crate::random_group::{GROUP, TOPIC};
use crate::support::*;

pub(super) struct ZooKeeperFaults {
    world: Arc<World>,
    random: Random,
}

impl ZooKeeperFaults {
    pub(super) fn new(world: Arc<World>, random: Random) -> Self {
        Self { world, random }
    }

    /// Disturbs all connections for a while. No other fault starts during that time, so that ZooKeeper works most of
    /// the time.
    pub(super) fn disturb(&mut self) {
        let world = Arc::clone(&self.world);
        let zookeeper = world.cluster.zookeeper();
        // Sometimes longer than the session timeout.
        let longest = if self.random.is_one_in(4) { 3500 } else { 500 };
        let time = self.random.millis(10, longest);
        match self.random.below(4) {
            0 => {
                world.note("zookeeper cuts its connections");
                zookeeper.drop_connections();
            }
            1 => {
                world.note("zookeeper hangs");
                zookeeper.silence(true);
                world.jobs.watch(time);
                zookeeper.silence(false);
                world.note("zookeeper responds");
            }
            2 => {
                world.note("zookeeper stops");
                zookeeper.stop();
                world.jobs.watch(time);
                zookeeper.restart().unwrap();
                world.note("zookeeper is back");
            }
            _ => {
                world.note("zookeeper is slow");
                zookeeper.delay(Duration::from_millis(30));
                world.jobs.watch(time);
                zookeeper.delay(Duration::ZERO);
                world.note("zookeeper is fast");
            }
        }
    }

    /// Damages the next response that contains a certain znode.
    pub(super) fn damage_response(&mut self, members: &[String]) {
        let partitions: Vec<i32> = (0..self.world.topic.read().partitions).collect();
        let partition = self.random.choice(&partitions).unwrap();
        let broker = self.random.choice(&[0, 1, 2]).unwrap();
        let mut paths = vec![
            format!("/brokers/topics/{TOPIC}"),
            format!("/brokers/ids/{broker}"),
            format!("/consumers/{GROUP}/owners/{TOPIC}/{partition}"),
            format!("/consumers/{GROUP}/offsets/{TOPIC}/{partition}"),
        ];
        let member = self.random.choice(members);
        paths.extend(member.map(|id| format!("/consumers/{GROUP}/ids/{id}")));
        let path = self.random.choice(&paths).unwrap();
        self.world
            .note(format!("the next read of {path} is damaged"));
        self.world.cluster.zookeeper().damage_reads(path, 1);
    }
}
