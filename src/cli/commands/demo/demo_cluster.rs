//! The cluster and the group, and the steps that change them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use console::style;
use kafka_zk_consumer::embedded::{ClusterBuilder, EmbeddedCluster, PartitionDescription};

use crate::cli::commands::demo::demo_member::DemoMember;
use crate::cli::commands::demo::ledger::Ledger;
use crate::cli::commands::demo::transcript::Transcript;
use crate::cli::exit_error::ExitError;
use crate::cli::options::embedded_arguments::DemoArguments;

pub(super) const TOPIC: &str = "demo";

const REPLICAS: i32 = 3;

/// The cluster and the members of the group.
pub(super) struct DemoCluster {
    /// Declared before `cluster`, because members must leave before it stops.
    pub(super) members: Vec<DemoMember>,
    pub(super) cluster: EmbeddedCluster,
    victim: i32,
    joined: usize,
    ledger: Arc<Ledger>,
    transcript: Arc<Transcript>,
}

impl DemoCluster {
    pub(super) fn start(
        arguments: &DemoArguments,
        builder: ClusterBuilder,
        partitions_per_member: i32,
        ledger: &Arc<Ledger>,
        transcript: &Arc<Transcript>,
    ) -> Result<Self, ExitError> {
        let brokers = arguments.brokers;
        let partitions = arguments.members * partitions_per_member;
        let replicas = usize::try_from(brokers.min(REPLICAS)).unwrap_or(1);
        let cluster = builder
            .brokers(brokers)
            .topic(TOPIC, partitions, replicas)
            .start()
            .map_err(|error| ExitError::runtime("starting the cluster", &error))?;
        transcript.print(&format!("ZooKeeper runs at {}", cluster.connect_string()));
        transcript.print(&format!(
            "topic {TOPIC} has {partitions} partitions and {replicas} replicas on {brokers} brokers"
        ));
        Ok(Self {
            members: Vec::new(),
            cluster,
            // A broker that leads a partition, because there can be more brokers than partitions.
            victim: brokers.min(partitions) - 1,
            joined: 0,
            ledger: Arc::clone(ledger),
            transcript: Arc::clone(transcript),
        })
    }

    /// Returns a name that no member has had.
    pub(super) fn next_name(&mut self) -> String {
        self.joined += 1;
        format!("member-{}", self.joined)
    }

    pub(super) fn add_member(&mut self) -> Result<(), ExitError> {
        let name = self.next_name();
        let zookeeper = self.cluster.connect_string();
        let member = DemoMember::join(name, &zookeeper, TOPIC, &self.ledger, &self.transcript)?;
        self.members.push(member);
        Ok(())
    }

    /// Removes the oldest member.
    pub(super) fn remove_member(&mut self) -> Result<(), ExitError> {
        if !self.members.is_empty() {
            let member = self.members.remove(0);
            self.transcript.print(&format!("{} leaves", member.name));
        }
        Ok(())
    }

    pub(super) fn remove_all_members(&mut self) -> Result<(), ExitError> {
        while !self.members.is_empty() {
            self.remove_member()?;
        }
        Ok(())
    }

    pub(super) fn kill_broker(&mut self) -> Result<(), ExitError> {
        let victim = self.victim;
        let event = format!("broker {victim} is killed");
        self.transcript.print(&style(event).red().to_string());
        let led = self.partitions(|partition| partition.leader == Some(victim));
        let began = Instant::now();
        self.cluster
            .kill(victim)
            .map_err(|error| ExitError::runtime("killing a broker", &error))?;
        let cause = format!("broker {victim} killed");
        self.ledger.leaders_change(cause, began, self.ends(&led));
        Ok(())
    }

    pub(super) fn restart_broker(&mut self) -> Result<(), ExitError> {
        let victim = self.victim;
        let event = format!("broker {victim} restarts");
        self.transcript.print(&style(event).green().to_string());
        self.cluster
            .restart(victim)
            .map_err(|error| ExitError::runtime("restarting a broker", &error))
    }

    pub(super) fn move_leaders_back(&mut self) -> Result<(), ExitError> {
        let victim = self.victim;
        let moved = self.partitions(|partition| {
            partition.replicas.first() == Some(&victim) && partition.leader != Some(victim)
        });
        if moved.is_empty() {
            return Ok(());
        }
        let event = format!("broker {victim} leads {} partitions again", moved.len());
        self.transcript.print(&event);
        let began = Instant::now();
        for partition in &moved {
            self.cluster
                .move_leader(TOPIC, *partition, victim)
                .map_err(|error| ExitError::runtime("moving a leader", &error))?;
        }
        let cause = format!("leaders moved to broker {victim}");
        self.ledger.leaders_change(cause, began, self.ends(&moved));
        Ok(())
    }

    /// Restarts the broker if none is running, and adds a member if the group has none.
    pub(super) fn end_outages(&mut self) -> Result<(), ExitError> {
        let brokers = self.cluster.describe().brokers;
        if !brokers.iter().any(|it| it.is_running) {
            self.restart_broker()?;
        }
        if self.members.is_empty() {
            self.add_member()?;
        }
        Ok(())
    }

    /// Returns the partitions of the topic that match `wanted`.
    fn partitions(&self, wanted: impl Fn(&PartitionDescription) -> bool) -> Vec<i32> {
        let partitions = self.cluster.describe().partitions.into_iter();
        partitions
            .filter(|it| it.topic_partition.topic() == TOPIC && wanted(it))
            .map(|it| it.topic_partition.partition())
            .collect()
    }

    fn ends(&self, partitions: &[i32]) -> BTreeMap<i32, i64> {
        let cluster = self.cluster.describe();
        partitions
            .iter()
            .filter_map(|number| Some((*number, cluster.partition(TOPIC, *number)?.log_end)))
            .collect()
    }
}
