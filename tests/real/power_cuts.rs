//! Readers without ZooKeeper, while ZooKeeper and both brokers are killed and start again.

use std::collections::BTreeSet;
use std::thread;
use std::time::UNIX_EPOCH;

use kafka_zk_consumer::{Error, TopicScan};

use crate::kit::*;
use crate::support::*;

/// They alternate between the brokers, so the list of one broker omits every second partition.
const PARTITIONS: i32 = 40;

mod on_2_8_2 {
    use std::assert_matches;

    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn no_reader_misses_a_partition() {
        let mut cluster = RealCluster::start(KafkaVersion::V2_8_2, 2);
        cluster.create_topic(TOPIC, PARTITIONS, 1);
        produce(&cluster, TOPIC, PARTITIONS, 0, 2);
        let config = ConsumerConfigBuilder::default()
            .group_id(GROUP)
            .set("bootstrap.servers", cluster.addresses().join(","))
            .set("auto.offset.reset", "smallest")
            // A topic that is missing for this long counts as deleted, so even a fast start would fail a job.
            .rebalance_backoff(millis(100))
            .stop_wait(seconds(300));
        let scan = TopicScan::new(TOPIC).since(UNIX_EPOCH);
        let (_connector, job) = join(config.clone().stop_at_end(true));
        let running = [job, scan.open(config.clone()).unwrap()];

        cluster.kill_zookeeper();
        (0..2).for_each(|it| cluster.kill_broker(it));
        cluster.restart_zookeeper();
        let outcomes = thread::scope(|scope| {
            let (starting, started) = crossbeam_channel::bounded::<()>(0);
            let open = || scan.open(config.clone()).map(count);
            cluster.broker(1).wait_until_deregistered();
            cluster.restart_broker(0);
            let starter = scope.spawn(move || {
                let mut scans = vec![scope.spawn(open)];
                while scans.len() < 25
                    && started
                        .recv_timeout(millis(200))
                        .is_err_and(|it| it.is_timeout())
                {
                    scans.push(scope.spawn(open));
                }
                Vec::from_iter(scans.into_iter().map(|it| it.join().unwrap()))
            });
            cluster.restart_broker(1);
            drop(starting);
            starter.join().unwrap()
        });

        let all = 2 * usize::try_from(PARTITIONS).unwrap();
        assert_eq!(running.map(count), [all; 2]);
        println!("the scans that began during the start: {outcomes:?}");
        for outcome in outcomes {
            match outcome {
                Ok(count) => assert_eq!(count, all),
                // The broker has listed no topic yet.
                Err(error) => assert_matches!(error, Error::UnknownTopic { .. }),
            }
        }
    }
}

/// Counts the different messages of a job that must succeed.
fn count(stream: MessageStream) -> usize {
    BTreeSet::from_iter(stream.map(|it| value(&it.unwrap()))).len()
}
