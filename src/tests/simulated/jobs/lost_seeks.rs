//! Jobs in a new group whose session ends after their first seek.

use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

const WARNING: &str = "a rebalance has undone an uncommitted seek";

#[test]
fn a_job_warns_if_its_session_takes_its_first_seek_along() {
    in_each_kind_of_group(|cluster, config| {
        let (first, log) = first_message_after_outage(cluster, config, |_| ());
        assert_eq!((&*first, log.matches(WARNING).count()), ("0", 1), "{log}");
        assert!(log.contains("orders/0 at 0 instead of 1"), "{log}");
    });
}

#[test]
fn a_commit_keeps_the_first_seek_without_a_warning() {
    in_each_kind_of_group(|cluster, config| {
        let commit = |it: &ConsumerConnector| _ = it.commit_offsets().unwrap();
        let (first, log) = first_message_after_outage(cluster, config, commit);
        assert_eq!((&*first, log.contains(WARNING)), ("1", false), "{log}");
    });
}

#[test]
fn a_job_with_manual_commits_keeps_its_first_seek() {
    in_each_kind_of_group(|cluster, config| {
        let manual = config.auto_commit_enable(false);
        let (first, log) = first_message_after_outage(cluster, manual, |_| ());
        assert_eq!((&*first, log.contains(WARNING)), ("1", false), "{log}");
    });
}

#[test]
fn a_worker_that_joins_undoes_no_seek() {
    in_each_kind_of_group(|_, config| {
        let log = warnings_of(|| {
            let _first = start_and_seek(named(config.clone(), "b"));
            let (_second, mut stream) = join(named(job(config), "a"));
            assert_eq!(take(&mut stream, 1), ["1"]);
        });
        assert!(!log.contains(WARNING), "{log}");
    });
}

/// Returns the first message of a job that seeks and then loses its session, and its warnings.
fn first_message_after_outage(
    cluster: &SimulatedCluster,
    config: ConsumerConfigBuilder,
    after_seek: fn(&ConsumerConnector),
) -> (String, String) {
    let mut first = String::new();
    let log = warnings_of(|| {
        let (connector, mut stream) = start_and_seek(config);
        after_seek(&connector);
        during_outage(cluster, || ());
        first = take(&mut stream, 1).remove(0);
    });
    (first, log)
}

fn start_and_seek(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, stream) = join(job(config));
    // With automatic commits, the job stores its start in this time.
    sleep(seconds(1));
    connector.seek(&orders(0), 1).unwrap();
    (connector, stream)
}

/// No regular commit follows the seek, and the job outlasts the outage.
fn job(config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.stop_at_end(true).auto_commit_interval(seconds(600))
}
