//! Batch jobs in both kinds of groups.

use kafka_zk_consumer::embedded::BrokerVersion;
use kafka_zk_consumer::monitoring::IncompleteReason;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, MessageStream, StreamError};

use super::*;
use crate::support::{LIMIT, wait_until};

/// A cluster with the topic `orders`, whose groups are coordinated in ZooKeeper or by a broker.
pub(crate) struct JobCluster {
    pub(crate) servers: Servers,
    pub(crate) has_zookeeper: bool,
    pub(crate) partitions: i32,
}

/// Runs `test` with both kinds of groups. Each partition has `count` messages.
pub(crate) fn in_both_modes(partitions: i32, count: i32, test: impl Fn(&JobCluster)) {
    for (version, has_zookeeper) in [(BrokerVersion::V0_8_2, true), (BrokerVersion::V4_4, false)] {
        let cluster = quick_cluster().version(version).offsets_topic(1, 1);
        let servers = start_servers(cluster.topic(TOPIC, partitions, 1));
        produce_numbers(&servers, TOPIC, partitions, 0..count);
        println!("with ZooKeeper: {has_zookeeper}");
        test(&JobCluster {
            servers,
            has_zookeeper,
            partitions,
        });
    }
}

impl JobCluster {
    /// Configures a worker of the group `g`. Only the job itself commits within a test.
    pub(crate) fn config(&self) -> ConsumerConfigBuilder {
        let config = if self.has_zookeeper {
            steady_config(&self.servers, "g").drain_timeout(LIMIT)
        } else {
            broker_config(&self.servers.servers(), "g")
        };
        config.auto_commit_interval(10 * LIMIT).stop_at_end(true)
    }

    /// Starts a worker with the settings `first`, and one with the usual ones. Waits until they share the partitions.
    pub(crate) fn pair(
        &self,
        first: ConsumerConfigBuilder,
    ) -> [(ConsumerConnector, MessageStream); 2] {
        self.pair_of([first, self.config()])
    }

    /// As [`pair`](Self::pair), with the settings of both workers.
    pub(crate) fn pair_of(
        &self,
        configs: [ConsumerConfigBuilder; 2],
    ) -> [(ConsumerConnector, MessageStream); 2] {
        let workers = configs.map(worker);
        wait_until(LIMIT, "a share for each worker", || {
            let shares = workers
                .each_ref()
                .map(|(it, _)| it.owned_partitions().len());
            shares[0] > 0
                && shares[1] > 0
                && shares[0] + shares[1] == usize::try_from(self.partitions).unwrap()
        });
        workers
    }

    pub(crate) fn committed(&self) -> Vec<Option<i64>> {
        if self.has_zookeeper {
            (0..self.partitions)
                .map(|it| stored(&self.servers, it))
                .collect()
        } else {
            coordinated_offsets(&self.servers.servers(), "g", TOPIC, self.partitions)
        }
    }
}

pub(crate) fn worker(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let connector = connect(config);
    let stream = only_stream(&connector, TOPIC);
    (connector, stream)
}

/// Reads streams to their ends, without errors.
#[track_caller]
pub(crate) fn read_all(streams: impl IntoIterator<Item = MessageStream>) -> Reader {
    let reader = Reader::read_to_the_end(streams);
    assert_eq!(reader.errors(), []);
    reader
}

/// Returns the partition and the reason of each `Incomplete`.
pub(crate) fn incomplete(reader: &Reader) -> Vec<(i32, IncompleteReason)> {
    let of_error = |error: StreamError| match &error {
        StreamError::Incomplete {
            topic_partition, ..
        } => Some((topic_partition.partition(), error.incomplete_reason()?)),
        _ => None,
    };
    reader.errors().into_iter().filter_map(of_error).collect()
}

pub(crate) fn commit<const N: usize>(cluster: &JobCluster, offsets: [i64; N]) {
    let offsets = (0..).map(orders).zip(offsets);
    connect(cluster.config())
        .commit_offsets_for(offsets)
        .unwrap();
}
