//! The log of a job whose application ignores its errors.

use std::assert_matches;

use crate::support::observe_log;
use crate::tests::kit::*;

#[test]
fn a_job_that_fails_at_a_dead_broker_logs_one_error() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V0_8_2).brokers(2), 4);
        cluster.kill(1).unwrap();
        let (_connector, stream) = join(job(&cluster));
        let (count, errors) = read_to_the_end(stream);
        assert_eq!((count, errors.len()), (4, 1), "{errors:?}");
        let beginning = "a stream has ended with 2 incomplete partitions; the first: orders/1 ";
        assert!(errors[0].starts_with(beginning), "{errors:?}");
    });
}

#[test]
fn a_complete_job_logs_no_error() {
    in_each_kind_of_group(|_, config| {
        let (_connector, stream) = join(config.stop_at_end(true));
        assert_eq!(read_to_the_end(stream), (2, vec![]));
    });
}

#[test]
fn a_shutdown_alone_logs_no_error() {
    in_each_kind_of_group(|_, config| {
        let (connector, stream) = join(config.stop_at_end(true));
        connector.shutdown();
        assert_eq!(read_to_the_end(stream), (0, vec![]));
    });
}

#[test]
fn the_error_omits_partitions_that_were_only_shut_down() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let offsets = [(orders(0), 0)];
        connect(config(&cluster))
            .commit_offsets_for(offsets)
            .unwrap();
        let (connector, stream) = join(job(&cluster).set("auto.offset.reset", "none"));
        sleep(seconds(1));
        connector.shutdown();
        let (_, errors) = read_to_the_end(stream);
        let beginning = "a stream has ended with 1 incomplete partition: orders/1 ";
        assert_matches!(&errors[..], [it] if it.starts_with(beginning));
    });
}

fn job(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    cluster.consumer_config(GROUP).stop_at_end(true)
}

/// Returns the number of messages, and the lines of level error.
fn read_to_the_end(stream: MessageStream) -> (usize, Vec<String>) {
    let (sender, lines) = crossbeam_channel::unbounded();
    let record_error = move |record: &log::Record<'_>| {
        if record.level() == log::Level::Error {
            sender.send(record.args().to_string()).unwrap();
        }
    };
    let count = observe_log(record_error, || stream.flatten().count());
    (count, lines.try_iter().collect())
}
