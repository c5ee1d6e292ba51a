//! Chooses the faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::BrokerVersion;
use parking_lot::RwLock;

use crate::kit::*;
use crate::random_group::SETTLE_LIMIT;
use crate::random_group::brokers::{BROKERS, Brokers};
use crate::random_group::group::Group;
use crate::random_group::jobs::Jobs;
use crate::random_group::observer::observe;
use crate::random_group::producer::produce;
use crate::random_group::record::Record;
use crate::random_group::topic::Topic;
use crate::random_group::world::World;
use crate::random_group::zookeeper::ZooKeeperFaults;
use crate::support::*;

const FIRST_PARTITIONS: i32 = 4;

pub(super) struct Driver {
    world: Arc<World>,
    random: Random,
    group: Group,
    brokers: Brokers,
    zookeeper: ZooKeeperFaults,
    threads: Vec<JoinHandle<()>>,
}

impl Driver {
    pub(super) fn start(seed: u64, has_zookeeper: bool) -> Self {
        let mut random = Random::new(seed);
        let mut builder = quick_cluster().brokers(BROKERS);
        if !has_zookeeper {
            builder = builder.version(BrokerVersion::V4_4).offsets_topic(1, 3);
        }
        let cluster = builder.start().unwrap();
        let topic = Topic::create(&cluster, 0, FIRST_PARTITIONS, BROKERS).unwrap();
        let record = Arc::new(Record::new());
        let world = Arc::new(World {
            cluster,
            has_zookeeper,
            jobs: Jobs::new(Arc::clone(&record)),
            record,
            topic: RwLock::new(topic),
            is_over: AtomicBool::new(false),
            is_writing: AtomicBool::new(true),
        });
        let mut parts = || (Arc::clone(&world), Random::new(random.number()));
        let (group, brokers, zookeeper) = (parts(), parts(), parts());
        let (observed, (written, for_producer)) = (Arc::clone(&world), parts());
        Self {
            group: Group::new(group.0, group.1),
            brokers: Brokers::new(brokers.0, brokers.1),
            zookeeper: ZooKeeperFaults::new(zookeeper.0, zookeeper.1),
            threads: vec![
                std::thread::spawn(move || observe(&observed)),
                std::thread::spawn(move || produce(&written, for_producer)),
            ],
            world,
            random,
        }
    }

    /// Alternates between faults and quiet periods. `false` after a violation.
    pub(super) fn run(&mut self, time: Duration) -> bool {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let quiet = Instant::now() + self.random.millis(2000, 6000);
            self.world.is_writing.store(true, Ordering::Relaxed);
            while Instant::now() < quiet.min(end) {
                self.act();
                self.world.jobs.watch(self.random.millis(5, 250));
                if self.world.record.is_violated() {
                    return false;
                }
            }
            self.settle();
            if self.world.record.is_violated() {
                return false;
            }
        }
        self.group.leave_all();
        self.world.jobs.finish();
        !self.world.record.is_violated()
    }

    pub(super) fn finish(self) -> Arc<Record> {
        let record = Arc::clone(&self.world.record);
        self.world.is_over.store(true, Ordering::Relaxed);
        // After a violation, any of them may hang.
        if !record.is_violated() {
            for thread in self.threads {
                thread.join().unwrap();
            }
        }
        record
    }

    fn act(&mut self) {
        match self.random.below(26) {
            6..=8 | 22 if !self.world.has_zookeeper => self.brokers.damage_group_response(),
            24 if !self.world.has_zookeeper => self.brokers.pass_address(),
            18 | 23.. if !self.world.has_zookeeper => self.brokers.move_coordinator(),
            0..=3 => self.group.join(),
            4 => self.group.leave(),
            5 => self.group.crash(),
            6 | 7 => self.group.expire_session(),
            8 => self.group.isolate(),
            9..=11 => self.group.stall_or_resume(),
            12 | 13 => self.group.pause(),
            14 | 15 => self.brokers.stop_or_start(),
            16 => self.brokers.move_leader(),
            17 => self.brokers.add_partition(),
            18 => self.brokers.recreate_topic(),
            19 | 20 => self.brokers.disturb(),
            21 => self.brokers.damage_response(),
            22 | 23 => self.zookeeper.disturb(),
            _ => {
                let members = self.group.members();
                let ids = members.iter().map(|member| member.id.clone());
                self.zookeeper.damage_response(&ids.collect::<Vec<_>>());
            }
        }
    }

    /// Ends all faults and waits until the group is stable.
    fn settle(&mut self) {
        let world = Arc::clone(&self.world);
        world.note("quiet");
        world.is_writing.store(false, Ordering::Relaxed);
        self.brokers.heal();
        self.group.resume_all();
        let deadline = Instant::now() + SETTLE_LIMIT;
        world.jobs.finish();
        while self.group.members().is_empty() && Instant::now() < deadline {
            self.group.join();
            world.jobs.finish();
        }
        while let Some(reason) = self.group.unsettled() {
            if world.record.is_violated() {
                return;
            }
            if Instant::now() > deadline {
                let states = self.group.members().into_iter().map(|member| {
                    let connector = &member.connector;
                    let (state, owned) = (connector.state(), connector.owned_partitions());
                    format!("\n    {} {state:?} owns {owned:?}", member.id)
                });
                let states: String = states.collect();
                let cluster = world.cluster.describe();
                let violation = format!("not settled: {reason}{states}\n{cluster}");
                return world.record.violation(violation);
            }
            world.jobs.watch(Duration::from_millis(20));
        }
        // The observer has read all nodes again by then.
        world.jobs.watch(Duration::from_millis(100));
        world.record.check_deliveries();
        self.brokers.check_foreign();
        world.note("settled");
    }
}
