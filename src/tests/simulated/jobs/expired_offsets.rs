//! Jobs whose unread messages have expired before their start.

use crate::ConsumerConfigBuilder;
use crate::configuration::AutoOffsetReset;
use crate::monitoring::IncompleteReason::MissingMessages;
use crate::tests::kit::job_cluster::*;
use crate::tests::kit::*;

const COMMITTED: &str = "has continued at offset 20, and has committed the rest";
const UNCOMMITTED: &str = "the rest is not committed, so the next run fails too; to accept the loss, run once with fail.on.data.loss=false";

#[test]
fn a_job_reads_the_rest_and_fails_once() {
    after_expiry(|cluster| {
        let (count, errors) = run(cluster.config());
        assert_eq!((count, errors.len()), (10, 1), "{errors:?}");
        assert!(errors[0].contains("the offsets 5 to 19"), "{errors:?}");
        assert!(errors[0].contains(COMMITTED), "{errors:?}");
        assert_eq!(run(cluster.config()), (0, vec![]));
    });
}

#[test]
fn a_commit_after_the_loop_needs_one_run_with_false() {
    after_expiry(|cluster| {
        let manual = || cluster.config().auto_commit_enable(false);
        for _ in 0..2 {
            let (count, errors) = run(manual());
            assert_eq!((count, errors.len()), (10, 1), "{errors:?}");
            assert!(errors[0].contains(UNCOMMITTED), "{errors:?}");
        }
        assert_eq!(run(manual().fail_on_data_loss(false)), (10, vec![]));
        assert_eq!(run(manual()), (0, vec![]));
    });
}

#[test]
fn the_error_follows_the_manual_commits_within_the_loop() {
    for (last_committed, text) in [(29, COMMITTED), (24, "and has committed up to 25")] {
        after_expiry(move |cluster| {
            let (connector, stream) = worker(cluster.config().auto_commit_enable(false));
            let mut errors = Vec::new();
            for item in stream {
                match item {
                    Ok(message) if message.offset() == last_committed => {
                        let next = (orders(0), last_committed + 1);
                        connector.commit_offsets_for([next]).unwrap();
                    }
                    Ok(_) => {}
                    Err(error) => errors.push(error),
                }
            }
            let [error] = errors.try_into().unwrap();
            assert_eq!(error.incomplete_reason(), Some(MissingMessages));
            assert!(error.to_string().contains(text), "{error}");
        });
    }
}

// The run with `false` would stop at the same offset.
#[test]
fn none_stops_the_job_without_the_advice_of_false() {
    after_expiry(|cluster| {
        let (count, errors) = run(cluster.config().auto_offset_reset(AutoOffsetReset::None));
        assert!(count == 0 && !errors.is_empty(), "{count}: {errors:?}");
        let has_advice = errors.iter().any(|it| it.contains("fail.on.data.loss"));
        assert!(!has_advice, "{errors:?}");
        assert_eq!(cluster.committed(), [Some(5)]);
    });
}

#[test]
fn a_first_run_on_a_shortened_log_succeeds() {
    after_expiry(|cluster| assert_eq!(run(cluster.config().group_id("new")), (10, vec![])));
}

/// Runs `test` with a group that has stopped at 5, and a log that has the offsets 20 to 29.
fn after_expiry(test: impl Fn(&JobCluster) + Copy + Send + Sync + 'static) {
    simulate(move || {
        in_both_modes(1, 30, |cluster| {
            commit(cluster, [5]);
            cluster.servers.set_log_start(TOPIC, 0, 20).unwrap();
            test(cluster);
        });
    });
}

/// Runs a job that commits after its loop unless it has failed. Returns the number of messages, and the errors.
fn run(config: ConsumerConfigBuilder) -> (usize, Vec<String>) {
    let (connector, mut stream) = worker(config);
    let (mut count, mut errors) = (0, Vec::new());
    for item in &mut stream {
        match item {
            Ok(_) => count += 1,
            Err(error) => errors.push(error.to_string()),
        }
    }
    if errors.is_empty() {
        stream.commit().unwrap();
    }
    connector.shutdown();
    (count, errors)
}
