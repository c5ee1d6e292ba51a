//! Members of ours and of Kafka's consumer with the same settings.

use std::process::Command;

use crate::kit::*;
use crate::support::*;

/// Lines of a property file.
pub(super) type Properties<'a> = Vec<(&'a str, &'a str)>;

/// Short timeouts, and `more`. The last of several equal keys applies.
pub(super) fn properties<'a>(group: &'a str, more: &[(&'a str, &'a str)]) -> Properties<'a> {
    let mut properties = vec![
        ("group.id", group),
        ("auto.offset.reset", "smallest"),
        ("zookeeper.session.timeout.ms", "4000"),
        ("zookeeper.sync.time.ms", "200"),
        ("rebalance.backoff.ms", "500"),
        ("rebalance.max.retries", "20"),
        ("auto.commit.interval.ms", "500"),
        ("refresh.leader.backoff.ms", "100"),
    ];
    properties.extend(more);
    properties
}

/// Starts one of our members in a separate process.
pub(super) fn ours(cluster: &RealCluster, selector: &[&str], properties: &Properties) -> Process {
    let mut command = Command::new(KZC);
    command
        .env_remove("RUST_LOG")
        .args(["consume", "--zookeeper", &cluster.connect_string()])
        .args(selector);
    for (key, value) in properties {
        command.args(["--property", &format!("{key}={value}")]);
    }
    Process::start(&mut command)
}

/// Starts Kafka's console consumer of a version, which begins at the stored offsets.
pub(super) fn theirs(
    cluster: &RealCluster,
    version: KafkaVersion,
    selector: [&str; 2],
    properties: &Properties,
) -> ConsoleConsumer {
    let options = ConsoleConsumerOptions {
        // Older tools always use `largest`. With `smallest`, that of 1.1 rejects a group that has offsets.
        properties: &[&properties[..], &[("auto.offset.reset", "largest")]].concat(),
        ..ConsoleConsumerOptions::default()
    };
    ConsoleConsumer::start(version, &cluster.connect_string(), selector, &options)
}

/// Waits until a member has received more messages.
#[track_caller]
pub(super) fn wait_for_progress(who: &str, count: impl Fn() -> usize) {
    let before = count();
    wait_until(LIMIT, &format!("{who} to consume"), || {
        count() > before + 20
    });
}
