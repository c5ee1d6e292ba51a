//! The advice in the comment of `dual.commit.enabled`, for a topic that was created again.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::kafka_offsets::{cluster, dual, in_kafka};
use crate::kit::{Operator, TOPIC, connect, only_stream, orders, run_job_on, take};

const COPY: &str = "reset-offsets g --topic orders --from-storage kafka --force --execute";

#[test]
fn dual_commits_repeat_the_topic_unless_a_copy_comes_first() {
    for (copies, count) in [(false, 25), (true, 5)] {
        let cluster = with_recreated_topic(BrokerVersion::V0_10_2);
        let member = connect(in_kafka(&cluster));
        let mut stream = only_stream(&member, TOPIC);
        // Kafka deletes the old offset with its topic, so the member starts at 0. The embedded broker keeps it.
        member.seek(&orders(0), 0).unwrap();
        take(&mut stream, 20);
        stream.commit().unwrap();
        if copies {
            Operator::of(&cluster).groups(COPY);
        }
        member.shutdown();
        assert_eq!(read_with_dual_commits(&cluster), count, "copy: {copies}");
    }
}

#[test]
fn the_copy_is_refused_on_an_older_broker() {
    let cluster = with_recreated_topic(BrokerVersion::V0_8_2);
    Operator::of(&cluster).reports(COPY, 2, "--to-earliest");
    assert_eq!(read_with_dual_commits(&cluster), 25);
}

/// Commits offset 10 to both storages, and then creates the topic again, with 25 messages.
fn with_recreated_topic(version: BrokerVersion) -> EmbeddedCluster {
    let cluster = cluster(1).version(version).start().unwrap();
    cluster.produce(TOPIC, 0, ["old"; 10]).unwrap();
    assert_eq!(read_with_dual_commits(&cluster), 10);
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 1, 1).unwrap();
    cluster.produce(TOPIC, 0, ["new"; 25]).unwrap();
    cluster
}

fn read_with_dual_commits(cluster: &EmbeddedCluster) -> usize {
    let (values, _) = run_job_on(dual(cluster).auto_commit_enable(true), TOPIC);
    values.len()
}
