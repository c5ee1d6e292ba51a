//! Corrects outdated metadata with the leaders that the controller has stored in ZooKeeper.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::net::cluster::broker_directory::{BrokerDirectory, RegisteredBrokers};
use crate::protocol::MetadataResponse;
use crate::thread::StopSignal;

/// How long reading the stored leaders may delay metadata that has already arrived.
const LEADERS_TIMEOUT: Duration = Duration::from_millis(500);

/// Replaces stale leaders with those from ZooKeeper, until a metadata response confirms them.
///
/// A 0.8 or 0.9 broker that takes over from a silent one serves fetches at once. It updates its metadata only after its
/// replica fetcher has timed out, which takes 30 to 60 seconds by default.
#[derive(Default)]
pub(super) struct StaleLeaderCorrector {
    unconfirmed: Mutex<BTreeMap<TopicPartition, i32>>,
}

impl StaleLeaderCorrector {
    /// Corrects leaders that are missing, unregistered, or differ from an earlier correction.
    pub(super) fn correct(
        &self,
        response: &mut MetadataResponse,
        registered: &RegisteredBrokers,
        directory: &dyn BrokerDirectory,
        stop: &StopSignal,
    ) {
        let is_live = |id: &i32| registered.versions.contains_key(id);
        let listed = response.brokers.iter().map(|broker| broker.id);
        let usable: BTreeSet<i32> = listed.filter(is_live).collect();
        let mut doubtful = BTreeMap::new();
        for topic in &mut response.topics {
            for partition in &mut topic.partitions {
                let name = TopicPartition::new(topic.topic.as_str(), partition.partition);
                let earlier = self.unconfirmed.lock().remove(&name);
                let live = partition.leader.filter(is_live);
                // The old leader can register again while the metadata is still out of date.
                let is_trusted = live.is_some_and(|id| earlier.is_none_or(|it| it == id));
                if !is_trusted && partition.replicas.iter().any(|id| usable.contains(id)) {
                    // An unreadable node must neither restore a dead leader nor hide a live one.
                    let fallback = earlier.filter(|_| live.is_none());
                    doubtful.insert(name, (partition, fallback));
                }
            }
        }
        if doubtful.is_empty() {
            return;
        }
        let names: Vec<TopicPartition> = doubtful.keys().cloned().collect();
        let mut stored = directory.leaders(&names, Some(LEADERS_TIMEOUT), stop);
        for (name, (partition, fallback)) in doubtful {
            if let Some(id) = stored.remove(&name).and_then(Result::ok).or(fallback)
                && partition.leader != Some(id)
                && partition.replicas.contains(&id)
                && usable.contains(&id)
            {
                debug!("outdated metadata for {name}: ZooKeeper names broker {id} as leader");
                partition.leader = Some(id);
                response.leader_epochs.remove(&name);
                self.unconfirmed.lock().insert(name, id);
            }
        }
    }
}
