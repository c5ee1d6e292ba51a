//! The members of the group, and their faults.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::configuration::ConsumedOn;
use parking_lot::Mutex;

use crate::kit::*;
use crate::random_group::brokers::MOVING;
use crate::random_group::member::RandomMember;
use crate::random_group::topic::Log;
use crate::random_group::world::World;
use crate::random_group::{GROUP, JOIN_LIMIT, LEAVE_LIMIT, TOPIC};
use crate::support::*;
const MAX_MEMBERS: usize = 5;

pub(super) struct Group {
    world: Arc<World>,
    random: Random,
    members: Arc<Mutex<Members>>,
    /// Number of members so far, with failed ones.
    count: u64,
}

#[derive(Default)]
struct Members {
    present: Vec<Arc<RandomMember>>,
    joining: usize,
}

impl Group {
    pub(super) fn new(world: Arc<World>, random: Random) -> Self {
        Self {
            world,
            random,
            members: Arc::default(),
            count: 0,
        }
    }

    pub(super) fn members(&self) -> Vec<Arc<RandomMember>> {
        self.members.lock().present.clone()
    }

    pub(super) fn join(&mut self) {
        let mut members = self.members.lock();
        if members.present.len() + members.joining >= MAX_MEMBERS {
            return;
        }
        members.joining += 1;
        drop(members);
        let id = format!("m{}", self.count);
        self.count += 1;
        let streams = 1 + self.random.below(3);
        // Slow members leave messages in their queues when partitions change hands.
        let paces = [0, 500, 1500].map(Duration::from_micros);
        let pace = *self.random.choice(&paces).unwrap();
        let modes = [ConsumedOn::Next, ConsumedOn::Ack];
        let mode = *self.random.choice(&modes).unwrap();
        let name = format!("{id} joins with {streams} streams, consumed.on={mode}");
        // The shortest session that ZooKeeper grants, so that sessions also expire by themselves.
        let config = self
            .base_config()
            .consumer_id(id)
            .consumed_on(mode)
            .ack_max_pending(50)
            .zookeeper_session_timeout(Duration::from_secs(2))
            .zookeeper_connection_timeout(Duration::from_secs(2))
            .socket_timeout(Duration::from_millis(500))
            .queued_max_message_chunks(1 + self.random.below(10))
            .fetch_message_max_bytes(4000);
        let (record, members) = (Arc::clone(&self.world.record), Arc::clone(&self.members));
        // A coordinator also waits for the sessions of members that have dropped their ids.
        let limit = JOIN_LIMIT * if self.world.has_zookeeper { 1 } else { 3 };
        self.world.jobs.start(name.clone(), limit, move || {
            let joined = RandomMember::join(config, streams, pace, &record);
            let mut members = members.lock();
            members.joining -= 1;
            match joined {
                Ok(member) => members.present.push(Arc::new(member)),
                Err(error) => record.note(format!("failed: {name}: {error}")),
            }
        });
    }

    pub(super) fn leave(&mut self) {
        if let Some(member) = self.take() {
            self.shut_down(member);
        }
    }

    pub(super) fn leave_all(&mut self) {
        while let Some(member) = self.take() {
            self.shut_down(member);
        }
    }

    /// The application stops reading, and its session expires.
    pub(super) fn crash(&mut self) {
        if let Some(member) = self.take() {
            self.world.note(format!("{} crashes", member.id));
            member.crash();
            self.expire(&member);
            self.shut_down(member);
        }
    }

    pub(super) fn expire_session(&mut self) {
        if let Some(member) = self.choose() {
            self.expire(&member);
        }
    }

    /// Cuts the member's ZooKeeper server off from its ensemble, sometimes with all other servers refusing
    /// connections.
    pub(super) fn isolate(&mut self) {
        let Some(member) = self.choose() else {
            return;
        };
        let zookeeper = self.world.cluster.zookeeper();
        let session = self.session_of(&member);
        if session.is_none_or(|session| !zookeeper.isolate_session(session)) {
            return;
        }
        self.world.note(format!("{} is isolated", member.id));
        if self.random.is_one_in(2) {
            self.world.note("zookeeper refuses connections");
            zookeeper.refuse_connections(true).unwrap();
            self.world.jobs.watch(self.random.millis(500, 3500));
            zookeeper.refuse_connections(false).unwrap();
            self.world.note("zookeeper accepts connections");
        }
    }

    pub(super) fn stall_or_resume(&mut self) {
        let Some(member) = self.choose() else {
            return;
        };
        let stream = self.random.below(member.streams());
        match self.random.below(4) {
            0 => {
                self.world.note(format!("{} stalls", member.id));
                (0..member.streams()).for_each(|stream| member.stall(stream, true));
            }
            1 => {
                let id = &member.id;
                self.world.note(format!("{id} stalls in stream {stream}"));
                member.stall(stream, true);
            }
            _ => self.resume(member),
        }
    }

    pub(super) fn resume_all(&self) {
        for member in self.members() {
            self.resume(member);
        }
    }

    /// Pauses a partition until its member resumes, or it goes to another one.
    pub(super) fn pause(&mut self) {
        let Some(member) = self.choose() else {
            return;
        };
        let owned = member.connector.owned_partitions();
        if let Some(partition) = self.random.choice(&owned).cloned() {
            let name = format!("{} pauses {partition}", member.id);
            self.world.jobs.call(name, move || member.pause(partition));
        }
    }

    /// Reason why the group is not stable yet.
    pub(super) fn unsettled(&self) -> Option<String> {
        let session = self.world.cluster.zookeeper().local_session();
        let description = self.world.cluster.describe();
        let members = self.members();
        let mut owners = BTreeMap::new();
        for member in &members {
            for partition in member.connector.owned_partitions() {
                if let Some(other) = owners.insert(partition.partition(), &member.id) {
                    return Some(format!("{partition} is owned by {} and {other}", member.id));
                }
            }
        }
        let topic = self.world.topic.read();
        for partition in 0..topic.partitions {
            let owner = owners.get(&partition);
            if self.world.has_zookeeper {
                let path = format!("/consumers/{GROUP}/owners/{TOPIC}/{partition}");
                let Ok((node, _)) = session.get(&path) else {
                    return Some(format!("{partition} has no owner"));
                };
                let node = String::from_utf8_lossy(&node).into_owned();
                if owner.is_none_or(|owner| !node.starts_with(&format!("{owner}-"))) {
                    return Some(format!("{path} holds {node}, the owner is {owner:?}"));
                }
            } else if owner.is_none() {
                return Some(format!("{partition} has no owner"));
            }
            let end = description.partition(TOPIC, partition).unwrap().log_end;
            let stored = self.stored_offset(topic.log(partition));
            if end > 0 && stored != Some(end) {
                return Some(format!("{partition} is consumed to {stored:?} of {end}"));
            }
        }
        let (count, log, offset) = self.world.record.missing(&topic)?;
        Some(format!(
            "{count} messages are missing, the first is {log}@{offset}"
        ))
    }

    fn base_config(&self) -> ConsumerConfigBuilder {
        if self.world.has_zookeeper {
            return quick_config(&self.world.cluster, GROUP);
        }
        // A new member cannot know to which cluster a bootstrap server should belong.
        let mut servers = self.world.cluster.servers();
        servers.remove(usize::try_from(MOVING).unwrap());
        broker_config(&servers, GROUP)
            .session_timeout(Duration::from_secs(3))
            .rebalance_timeout(Duration::from_secs(3))
            .rebalance_backoff(Duration::from_millis(200))
            .drain_timeout(Duration::from_millis(200))
            .metadata_max_age(Duration::from_millis(500))
    }

    fn stored_offset(&self, log: Log) -> Option<i64> {
        if self.world.has_zookeeper {
            return self.world.record.stored_offset(log);
        }
        coordinated_offsets(
            &self.world.cluster.servers(),
            GROUP,
            TOPIC,
            log.partition + 1,
        )
        .pop()?
    }

    fn choose(&mut self) -> Option<Arc<RandomMember>> {
        self.random.choice(&self.members.lock().present).cloned()
    }

    fn take(&mut self) -> Option<Arc<RandomMember>> {
        let present = &mut self.members.lock().present;
        match present.len() {
            0 => None,
            count => Some(present.swap_remove(self.random.below(count))),
        }
    }

    fn shut_down(&self, member: Arc<RandomMember>) {
        let name = format!("{} leaves", member.id);
        self.world
            .jobs
            .start(name, LEAVE_LIMIT, move || member.leave());
    }

    fn resume(&self, member: Arc<RandomMember>) {
        let name = format!("{} resumes", member.id);
        self.world.jobs.call(name, move || member.resume());
    }

    fn expire(&self, member: &RandomMember) {
        if let Some(session) = self.session_of(member) {
            self.world
                .note(format!("the session of {} expires", member.id));
            self.world.record.expired(&member.id);
            self.world.cluster.zookeeper().expire_session(session);
        }
    }

    fn session_of(&self, member: &RandomMember) -> Option<i64> {
        let session = self.world.cluster.zookeeper().local_session();
        let path = format!("/consumers/{GROUP}/ids/{}", member.id);
        session.exists(&path).ok()??.ephemeral_owner
    }
}
