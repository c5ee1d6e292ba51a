//! A Kafka cluster as seen by the scenarios, real or embedded.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fmt, io};

use serde_json::Value;

use crate::support::{BrokerConnection, ZooKeeperShell, wait_for, wait_until};

const ELECTION_LIMIT: Duration = Duration::from_mins(3);

/// A Kafka version that can be started as a cluster.
pub trait Version: Copy + fmt::Debug {
    type Cluster: Cluster;

    /// Starts ZooKeeper and brokers with the ids 0, 1, and so on.
    fn start(self, brokers: i32) -> Self::Cluster {
        self.start_with(brokers, &[])
    }

    /// Like [`start`](Self::start), with extra lines for the `server.properties` of each broker.
    fn start_with(self, brokers: i32, overrides: &[(&str, &str)]) -> Self::Cluster;
}

/// ZooKeeper and brokers on loopback ports. Methods panic on failure.
///
/// Provided methods use sockets, so they behave the same on all clusters.
pub trait Cluster {
    /// Value for `zookeeper.connect`.
    fn connect_string(&self) -> String;

    /// Addresses of the brokers, ordered by id.
    fn addresses(&self) -> Vec<String>;

    /// Creates a topic and waits until it can be used.
    /// Broker `p mod n` leads partition `p`.
    fn create_topic(&self, topic: &str, partitions: i32, replication: i32);

    /// Increases the number of partitions to `total` and waits until all can be used.
    fn add_partitions(&self, topic: &str, total: i32, replication: i32);

    /// Requests the deletion of a topic. The node in `/admin/delete_topics` disappears when it is done.
    fn request_deletion(&self, topic: &str);

    /// Makes another in-sync replica the leader.
    fn move_leader(&self, topic: &str, partition: i32, broker: i32);

    /// Kills a broker. Its session remains until it expires.
    fn kill_broker(&mut self, id: i32);

    /// Stops a broker with a controlled shutdown.
    fn stop_broker(&mut self, id: i32);

    /// Restarts a broker with the same id, port and data, and waits until it serves. Kills it first if it is running.
    fn restart_broker(&mut self, id: i32);

    /// Suspends a broker with its sockets open, until [`resume_broker`](Self::resume_broker).
    /// Other in-sync replicas become leaders.
    fn pause_broker(&mut self, id: i32);

    fn resume_broker(&mut self, id: i32);

    /// Kills ZooKeeper. Nodes and sessions survive until [`restart_zookeeper`](Self::restart_zookeeper).
    fn kill_zookeeper(&mut self);

    /// Restarts ZooKeeper and waits until it serves. Kills it first if it is running.
    fn restart_zookeeper(&mut self);

    /// Suspends ZooKeeper with its sockets open, until [`resume_zookeeper`](Self::resume_zookeeper).
    fn pause_zookeeper(&mut self);

    fn resume_zookeeper(&mut self);

    /// Value for `metadata.broker.list`.
    fn broker_list(&self) -> String {
        self.addresses().join(",")
    }

    /// Address of a broker.
    #[track_caller]
    fn address(&self, id: i32) -> String {
        let index = usize::try_from(id).expect("an id");
        self.addresses().swap_remove(index)
    }

    /// Opens a ZooKeeper session.
    fn shell(&self) -> ZooKeeperShell {
        ZooKeeperShell::connect(&self.connect_string())
    }

    /// Deletes a topic and waits until ZooKeeper no longer lists it.
    #[track_caller]
    fn delete_topic(&self, topic: &str) {
        self.request_deletion(topic);
        let shell = self.shell();
        wait_until(ELECTION_LIMIT, "a topic to be deleted", || {
            // The controller deletes the request last, after the settings that a new topic would write.
            !shell.exists(&topic_path(topic))
                && !shell.exists(&format!("/admin/delete_topics/{topic}"))
        });
    }

    /// Waits until ZooKeeper has removed the registration of a dead broker.
    #[track_caller]
    fn wait_until_deregistered(&self, id: i32) {
        let shell = self.shell();
        wait_until(
            ELECTION_LIMIT,
            "the removal of a broker's registration",
            || !is_registered(&shell, id),
        );
    }

    /// Waits until each partition has a live leader that every registered broker knows.
    #[track_caller]
    fn wait_for_leaders(&self, topic: &str) {
        let shell = self.shell();
        wait_until(ELECTION_LIMIT, "leaders that every broker knows", || {
            leaders(&shell, topic).is_ok_and(|leaders| {
                (0..)
                    .zip(self.addresses())
                    .filter(|(id, _)| is_registered(&shell, *id))
                    .all(|(_, address)| {
                        BrokerConnection::open(&address)
                            .and_then(|mut connection| connection.leaders(topic))
                            .is_ok_and(|known| known == leaders)
                    })
            })
        });
    }

    /// Waits until each partition has `replicas` in-sync replicas.
    #[track_caller]
    fn wait_for_isr(&self, topic: &str, partitions: i32, replicas: usize) {
        let shell = self.shell();
        wait_until(ELECTION_LIMIT, "in-sync replicas", || {
            (0..partitions).all(|partition| {
                let state = partition_state(&shell, topic, partition);
                state.is_some_and(|state| state.isr.len() == replicas)
            })
        });
    }

    /// Reads the state of a partition. `None` until the controller has written it.
    fn partition_state(&self, topic: &str, partition: i32) -> Option<PartitionState> {
        partition_state(&self.shell(), topic, partition)
    }

    /// Returns the id of the leader.
    ///
    /// # Panics
    /// If the partition has no leader.
    #[track_caller]
    fn leader(&self, topic: &str, partition: i32) -> i32 {
        self.partition_state(topic, partition)
            .and_then(|state| state.leader)
            .expect("a partition with a leader")
    }

    /// Appends messages to a partition and returns the offset of the first.
    #[track_caller]
    fn produce(&self, topic: &str, partition: i32, values: &[&str]) -> i64 {
        let messages = values
            .iter()
            .map(|value| (None, value.as_bytes()))
            .collect::<Vec<_>>();
        self.produce_keyed(topic, partition, &messages)
    }

    /// Appends messages with keys to a partition and returns the offset of the first.
    #[track_caller]
    fn produce_keyed(
        &self,
        topic: &str,
        partition: i32,
        messages: &[(Option<&[u8]>, &[u8])],
    ) -> i64 {
        let mut addresses = self.addresses();
        let leader = match addresses.len() {
            1 => addresses.remove(0),
            _ => self.address(self.leader(topic, partition)),
        };
        let mut connection = BrokerConnection::open(&leader).expect("connect to the leader");
        // A broker that has just started can know its leaderships before it accepts messages.
        wait_for(
            ELECTION_LIMIT,
            "the leader to accept messages",
            || match connection.produce(topic, partition, messages) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                outcome => Some(outcome.expect("produce")),
            },
        )
    }
}

/// Contents of a partition's `state` node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// `None` while there is no leader.
    pub leader: Option<i32>,
    /// In-sync replicas.
    pub isr: Vec<i32>,
    pub leader_epoch: i64,
}

/// Path of a topic's node.
pub fn topic_path(topic: &str) -> String {
    format!("/brokers/topics/{topic}")
}

/// Reads the node of a topic, which contains its replicas.
pub fn read_topic(shell: &ZooKeeperShell, topic: &str) -> io::Result<Value> {
    Ok(serde_json::from_str(&shell.get(&topic_path(topic))?)?)
}

/// Replicas by partition, the preferred leader first.
pub fn replicas(shell: &ZooKeeperShell, topic: &str) -> io::Result<BTreeMap<i32, Vec<i32>>> {
    let node = read_topic(shell, topic)?;
    let partitions = node["partitions"]
        .as_object()
        .expect("partitions of a topic");
    let of = |(partition, brokers): (&String, &Value)| {
        let partition = partition.parse().expect("partition number");
        let brokers = brokers.as_array().into_iter().flatten().filter_map(id);
        (partition, brokers.collect())
    };
    Ok(partitions.into_iter().map(of).collect())
}

/// Leaders by partition. Fails while one is missing or dead.
pub fn leaders(shell: &ZooKeeperShell, topic: &str) -> io::Result<Vec<(i32, i32)>> {
    let partitions = replicas(shell, topic)?.into_keys();
    partitions
        .map(|partition| {
            let leader = partition_state(shell, topic, partition).and_then(|state| state.leader);
            let living = leader.filter(|leader| is_registered(shell, *leader));
            Ok((partition, living.ok_or(io::ErrorKind::NotFound)?))
        })
        .collect()
}

fn is_registered(shell: &ZooKeeperShell, broker: i32) -> bool {
    shell.exists(&format!("/brokers/ids/{broker}"))
}

fn partition_state(shell: &ZooKeeperShell, topic: &str, partition: i32) -> Option<PartitionState> {
    let path = format!("/brokers/topics/{topic}/partitions/{partition}/state");
    let state = serde_json::from_str::<Value>(&shell.get(&path).ok()?).ok()?;
    Some(PartitionState {
        leader: id(&state["leader"]).filter(|leader| *leader >= 0),
        isr: state["isr"].as_array()?.iter().filter_map(id).collect(),
        leader_epoch: state["leader_epoch"].as_i64()?,
    })
}

fn id(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|id| i32::try_from(id).ok())
}
