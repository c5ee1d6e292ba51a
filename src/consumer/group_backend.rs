//! Creates the parts of a connector that depend on `group.coordination`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crossbeam_channel::Receiver;

use crate::config::{ConsumerConfig, GroupCoordination, PartitionAssignmentStrategy};
use crate::consumer::connector_parts::ConnectorParts;
use crate::context::Context;
use crate::coordination::{
    BrokerRegistry, GroupRegistry, PartitionAssignor, RangeAssignor, RoundRobinAssignor,
    TopicCount, TopicRegistry,
};
use crate::error::Error;
use crate::group::{
    BrokerRebalancer, BrokerSession, Delivery, Member, Rebalancer, ZooKeeperRebalancer,
};
use crate::net::{BootstrapDirectory, BrokerDirectory, ClusterMetadata, ClusterMetadataOptions};
use crate::offsets::{KafkaOffsets, ZooKeeperDirectory, built_in_store};
use crate::zk::{ZkClient, ZkConfig, ZkEvent};

/// The connection to the service that coordinates the group.
pub(crate) enum GroupBackend {
    ZooKeeper(Arc<ZkClient>, Receiver<ZkEvent>),
    Kafka(Arc<BrokerSession>),
}

impl GroupBackend {
    pub(crate) fn connect(context: Context) -> Result<(Self, ConnectorParts), Error> {
        match context.config.group_coordination() {
            GroupCoordination::ZooKeeper => Self::connect_to_zookeeper(context),
            GroupCoordination::Kafka => Self::connect_to_brokers(context),
        }
    }

    pub(crate) fn rebalancer(
        &self,
        parts: &ConnectorParts,
        topic_count: TopicCount,
        delivery: Arc<Delivery>,
    ) -> Box<dyn Rebalancer> {
        let state = Arc::clone(&parts.state);
        match self {
            Self::ZooKeeper(zk, events) => {
                let member = member(parts, zk, topic_count, delivery);
                Box::new(ZooKeeperRebalancer::new(member, events.clone(), state))
            }
            Self::Kafka(session) => {
                let (id, session) = (parts.member_id.clone(), Arc::clone(session));
                Box::new(BrokerRebalancer::new(
                    id,
                    topic_count,
                    session,
                    delivery,
                    state,
                ))
            }
        }
    }

    pub(crate) fn zk_events(&self) -> Option<Receiver<ZkEvent>> {
        match self {
            Self::ZooKeeper(_, events) => Some(events.clone()),
            Self::Kafka(_) => None,
        }
    }

    fn connect_to_zookeeper(context: Context) -> Result<(Self, ConnectorParts), Error> {
        let (zk, events) = ZkClient::connect(ZkConfig::of(&context.config))?;
        let directory = ZooKeeperDirectory::new(context.clone(), Arc::clone(&zk));
        let store = built_in_store(&context, &zk, &directory);
        let metadata = metadata(&context, Arc::new(directory));
        metadata.check_security(&zk.cancel_signal())?;
        let parts = ConnectorParts::new(context, zk.clone(), store, metadata);
        Ok((Self::ZooKeeper(zk, events), parts))
    }

    fn connect_to_brokers(context: Context) -> Result<(Self, ConnectorParts), Error> {
        let directory = Arc::new(BootstrapDirectory::connect(&context.config)?);
        let metadata = metadata(&context, directory.clone());
        let session = BrokerSession::start(&context, directory.clone(), Arc::clone(&metadata))
            .map(Arc::new)?;
        let store = Arc::new(KafkaOffsets::new(&context, directory, session.clone()));
        let parts = ConnectorParts::new(context, session.clone(), store, metadata);
        Ok((Self::Kafka(session), parts))
    }
}

fn metadata(context: &Context, directory: Arc<dyn BrokerDirectory>) -> Arc<ClusterMetadata> {
    let options = ClusterMetadataOptions::of(&context.config);
    Arc::new(ClusterMetadata::new(directory, options))
}

fn member(
    parts: &ConnectorParts,
    zk: &ZkClient,
    topic_count: TopicCount,
    delivery: Arc<Delivery>,
) -> Member {
    let stop = parts.closing.signal();
    // A rebalance must stop the delivery when the lease ends, so it must not wait for longer.
    let zk = zk.observing(&stop).within_lease();
    Member {
        id: parts.member_id.clone(),
        context: parts.context.clone(),
        topic_count,
        brokers: BrokerRegistry::new(Arc::clone(&zk)),
        topics: TopicRegistry::new(Arc::clone(&zk)),
        group: GroupRegistry::new(Arc::clone(&zk), parts.context.config.group_id()),
        zk,
        assignor: assignor(&parts.context.config),
        delivery,
        stop,
        claimed: Default::default(),
        passing: Vec::new(),
        created: BTreeMap::new(),
        renewed: BTreeSet::new(),
        found: Vec::new(),
        earlier: None,
        unclaimed: BTreeSet::new(),
        claims_deadline: None,
    }
}

fn assignor(config: &ConsumerConfig) -> Box<dyn PartitionAssignor> {
    match config.partition_assignment_strategy() {
        PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
        PartitionAssignmentStrategy::RoundRobin => {
            Box::new(RoundRobinAssignor::new(config.round_robin_version()))
        }
    }
}
