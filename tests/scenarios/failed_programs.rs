//! Programs that buffer parsed values, and fail before they have stored them.

use std::thread;

use kafka_zk_consumer::ConsumerConfigBuilder;

use crate::kit::*;
use crate::support::*;

pub(super) const TOPIC: &str = "buffered";
pub(super) const PARTITIONS: i32 = 4;

pub(crate) fn failed_program_commits_no_buffered_value(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    produce(&cluster, TOPIC, PARTITIONS, 0, 25);
    assert_all_repeat(25, |group| {
        zookeeper_config(&cluster.connect_string(), group)
    });
}

/// Lets a service and a job fail at their last message, and checks that the next run gets all messages again.
///
/// Each partition has `count` messages.
pub(super) fn assert_all_repeat(count: i64, config: impl Fn(&str) -> ConsumerConfigBuilder) {
    let total = usize::try_from(count * i64::from(PARTITIONS)).unwrap();
    for (group, is_job) in [("failed-service", false), ("failed-job", true)] {
        println!("{group}");
        let config = config(group).auto_commit_interval(seconds(3600));
        let connector = connect(config.clone().stop_at_end(is_job));
        let mut stream = only_stream(&connector, TOPIC);
        let values = stream.by_ref().take(total).map(|it| value(&it.unwrap()));
        assert_eq!(numbers(values), each(PARTITIONS, 0, count));
        // The store fails after its retries. Three partitions are finished, and the job has time to commit them.
        thread::sleep(seconds(1));
        drop(stream);

        let next_run = only_stream(&connect(config.stop_at_end(true)), TOPIC);
        let values = next_run.map(|it| value(&it.unwrap()));
        assert_eq!(numbers(values), each(PARTITIONS, 0, count));
    }
}
