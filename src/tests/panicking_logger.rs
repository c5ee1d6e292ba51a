//! The application's logger panics in a thread of a member, as `println!` does on a closed pipe.
//!
//! The member survives that. The same logger can also inject a bug, which ends the thread.

use std::assert_matches;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, unbounded};
use log::{LevelFilter, Log, Metadata, Record};
use parking_lot::Mutex;

use crate::cluster::OFFSETS_TOPIC;
use crate::embedded::{Api, BrokerVersion, EmbeddedCluster};
use crate::monitoring::{ConnectorState, Event};
use crate::support::{LIMIT, wait_until};
use crate::tests::kit::injected_bug::inject_bug;
use crate::tests::own_process;
use crate::{
    BatchLimits, ConsumerConnector, ListenerResult, RebalanceListener, StreamError, TopicPartition,
};

/// The vital threads of both kinds of group.
const THREADS: [&str; 5] = [
    "rebalance",
    "auto-commit",
    "leader-finder",
    "job",
    "job-ends",
];

#[test]
fn a_member_commits_although_each_line_panics() {
    with_logger("a_member_commits_although_each_line_panics", |_| {
        for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
            println!("{version:?}");
            let cluster = start_cluster(version);
            *FAULT.lock() = LogFault::Everywhere;
            let config = cluster.consumer_config("g").stop_at_end(true);
            let run_job = || {
                let connector =
                    ConsumerConnector::connect(config.clone().build().unwrap()).unwrap();
                let stream = connector.create_message_stream("t").unwrap();
                Vec::from_iter(stream.map(|it| it.unwrap().offset()))
            };
            assert_eq!(run_job(), [0, 0]);
            cluster.produce("t", 0, ["b"]).unwrap();
            assert_eq!(run_job(), [1], "the first run has committed");
            *FAULT.lock() = LogFault::None;
        }
    });
}

#[test]
fn each_dead_thread_ends_a_member_in_zookeeper() {
    with_logger("each_dead_thread_ends_a_member_in_zookeeper", |spreads| {
        for victim in THREADS.into_iter().chain(["zk-session"]) {
            check_death(BrokerVersion::V2_3, victim, spreads);
        }
    });
}

#[test]
fn each_dead_thread_ends_a_member_without_zookeeper() {
    with_logger(
        "each_dead_thread_ends_a_member_without_zookeeper",
        |spreads| {
            for victim in THREADS
                .into_iter()
                .chain(["heartbeat", "coordinator-check"])
            {
                check_death(BrokerVersion::V4_4, victim, spreads);
            }
        },
    );
}

#[test]
fn no_commit_follows_an_unlogged_failure_of_on_revoke() {
    with_logger(
        "no_commit_follows_an_unlogged_failure_of_on_revoke",
        |spreads| {
            let cluster = start_cluster(BrokerVersion::V2_3);
            let connector = connect(&cluster, "rebalance");
            connector
                .set_rebalance_listener(FailingFlush { spreads })
                .unwrap();
            let mut stream = connector.create_message_stream("t").unwrap();
            stream.nth(1).unwrap().unwrap();
            cluster.add_partitions("t", 3).unwrap();
            let rest = Vec::from_iter(stream);
            *FAULT.lock() = LogFault::None;
            assert_matches!(rest[..], [Err(StreamError::ThreadFailed { .. })]);
            let partitions = connector.stats().partitions;
            let committed = Vec::from_iter(partitions.iter().map(|it| it.committed));
            assert_eq!(committed, [Some(0); 2]);
        },
    );
}

#[test]
fn a_partition_is_fetched_after_an_unlogged_failure() {
    with_warnings("a_partition_is_fetched_after_an_unlogged_failure", || {
        let (cluster, victim) = (start_cluster(BrokerVersion::V2_3), "fetcher-1-0");
        let connector = connect(&cluster, victim);
        let mut stream = connector.create_message_stream("t").unwrap();
        stream.nth(1).unwrap().unwrap();
        panic_in(victim);
        wait_until(LIMIT, "the failure", || {
            cluster.cut_connections(1).unwrap();
            connector.stats().partition_errors > 0
        });
        cluster.produce("t", 1, ["b"]).unwrap();
        assert_eq!(stream.next().unwrap().unwrap().value(), Some(&b"b"[..]));
    });
}

#[test]
fn an_unlogged_loss_is_still_an_event() {
    with_warnings("an_unlogged_loss_is_still_an_event", || {
        let (cluster, victim) = (start_cluster(BrokerVersion::V2_3), "fetcher-1-0");
        let connector = connect(&cluster, victim);
        let mut stream = connector.create_message_stream("t").unwrap();
        stream.nth(1).unwrap().unwrap();
        cluster.produce("t", 1, ["b"]).unwrap();
        cluster.set_log_start("t", 1, 1).unwrap();
        panic_in(victim);
        connector.seek(&TopicPartition::new("t", 1), 0).unwrap();
        assert_eq!(stream.next().unwrap().unwrap().offset(), 1);
        connector.shutdown();
        let events = Vec::from_iter(connector.events());
        let is_reset = |event: &Event| matches!(event, Event::OffsetReset { .. });
        assert!(events.iter().any(is_reset), "{events:?}");
    });
}

#[test]
fn an_unlogged_batch_reaches_the_application() {
    with_logger("an_unlogged_batch_reaches_the_application", |_| {
        let cluster = start_cluster(BrokerVersion::V2_3);
        let connector = connect(&cluster, "reading");
        let mut stream = connector.create_message_stream("t").unwrap();
        let limits = BatchLimits {
            messages: Some(1),
            ..BatchLimits::from(LIMIT)
        };
        let read = move || {
            panic_in("reading");
            let taken = stream.next_batch(limits).unwrap().map(|it| it.len());
            let visited = stream.visit_batch(limits, |_| {}).unwrap();
            *FAULT.lock() = LogFault::None;
            [taken, visited]
        };
        let reader = thread::Builder::new().name("reading".into()).spawn(read);
        assert_eq!(reader.unwrap().join().unwrap(), [Some(1); 2]);
    });
}

#[test]
fn a_panic_in_the_first_rebalance_ends_the_member() {
    with_logger(
        "a_panic_in_the_first_rebalance_ends_the_member",
        |spreads| {
            let cluster = start_cluster(BrokerVersion::V2_3);
            let connector = connect(&cluster, "joining");
            connector
                .set_rebalance_listener(FaultAtAssignment { spreads })
                .unwrap();
            let joining = connector.clone();
            let builder = thread::Builder::new().name("joining".into());
            let caller = builder.spawn(move || drop(joining.create_message_stream("t")));
            assert!(caller.unwrap().join().is_err());
            wait_until(LIMIT, "the shutdown", || {
                connector.state() == ConnectorState::ShutDown
            });
            *FAULT.lock() = LogFault::None;
            let session = cluster.zookeeper().local_session();
            assert!(session.children("/consumers/g/ids").unwrap().is_empty());
        },
    );
}

#[test]
#[cfg(feature = "oauth")]
fn an_unlogged_failure_ends_the_request_for_a_token() {
    with_warnings("an_unlogged_failure_ends_the_request_for_a_token", || {
        panic_in("oauth-token");
        crate::security::oauth::tests::a_callback_that_fails_panics_or_hangs_is_an_error();
    });
}

fn check_death(version: BrokerVersion, victim: &'static str, spreads: bool) {
    println!("victim: {victim}, spreads: {spreads}");
    let cluster = start_cluster(version);
    if victim == "job-ends" {
        cluster.stop(1).unwrap();
    }
    let (connector, (sender, losses)) = (connect(&cluster, victim), unbounded());
    connector.set_rebalance_listener(Losses(sender)).unwrap();
    // The thread `job` commits only for a stream that has read everything, so the paused partition gets another one.
    let count = if victim == "job" { 2 } else { 1 };
    let streams = connector.create_message_streams([("t", count)]).unwrap();
    let mut streams = streams.into_values().flatten();
    let (stream, other) = (streams.next().unwrap(), streams.next());
    // Keeps a job from finishing.
    if victim.starts_with("job") {
        connector.pause(&[TopicPartition::new("t", 1)]).unwrap();
    }

    *FAULT.lock() = LogFault::Bug { victim, spreads };
    provoke_log_line(&cluster, &connector, victim);
    let stream = match other {
        Some(paused) => {
            stream.for_each(drop);
            paused
        }
        None => stream,
    };
    let errors = Vec::from_iter(stream.filter_map(Result::err).take(4));
    connector.events().for_each(drop);
    *FAULT.lock() = LogFault::None;

    let [StreamError::ThreadFailed { thread, .. }, of_job @ ..] = &errors[..] else {
        panic!("{errors:?}");
    };
    assert_eq!(thread, victim, "{errors:?}");
    assert!(of_job.iter().all(|it| it.incomplete_reason().is_some()));
    assert_eq!(of_job.is_empty(), !victim.starts_with("job"), "{errors:?}");
    assert!(!connector.stats().is_consuming);
    assert!(!losses.is_empty());
    if version == BrokerVersion::V2_3 {
        let session = cluster.zookeeper().local_session();
        let has_left = || session.children("/consumers/g/ids").unwrap().is_empty();
        assert!(has_left() || victim == "zk-session");
        wait_until(LIMIT, "the end of the session", has_left);
    } else {
        let has_left = cluster
            .take_requests()
            .iter()
            .any(|it| it.0 == Api::LeaveGroup);
        assert!(has_left);
    }
}

fn provoke_log_line(cluster: &EmbeddedCluster, connector: &ConsumerConnector, victim: &str) {
    // Another thread can open the next connection of the pool.
    let cut_repeatedly = |broker| {
        wait_until(LIMIT, "the death", || {
            cluster.cut_connections(broker).unwrap();
            let shutdown_begun = &connector.core.delivery.shutdown_begun;
            !shutdown_begun.wait(Duration::from_millis(150))
        });
    };
    match victim {
        "rebalance" => cluster.add_partitions("t", 3).unwrap(),
        "leader-finder" => cluster.stop(1).unwrap(),
        "job-ends" => cut_repeatedly(0),
        "zk-session" => cluster.zookeeper().drop_connections(),
        "coordinator-check" => cut_repeatedly(1),
        // The others log each commit or heartbeat.
        _ => {}
    }
}

/// Starts two brokers, each with one partition and one message. Broker 0 is the coordinator.
///
/// The group gets stored offsets, because a start without one causes an automatic commit. That commit could include
/// the messages that a test has read, and the thread `job` would have no commit left to log.
fn start_cluster(version: BrokerVersion) -> EmbeddedCluster {
    let cluster = EmbeddedCluster::builder().version(version).brokers(2);
    let cluster = cluster.topic(OFFSETS_TOPIC, 1, 1).start().unwrap();
    cluster
        .create_assigned_topic("t", &[vec![0], vec![1]])
        .unwrap();
    for partition in [0, 1] {
        cluster.produce("t", partition, ["a"]).unwrap();
    }
    let starts = [0, 1].map(|partition| (TopicPartition::new("t", partition), 0));
    let config = cluster.consumer_config("g").build().unwrap();
    let outsider = ConsumerConnector::connect(config).unwrap();
    outsider.commit_offsets_for(starts).unwrap();
    cluster
}

fn connect(cluster: &EmbeddedCluster, victim: &str) -> ConsumerConnector {
    let (often, session) = (Duration::from_millis(100), Duration::from_secs(4));
    let config = cluster
        .consumer_config("g")
        .consumer_timeout(Some(LIMIT / 4))
        .stop_at_end(victim.starts_with("job"))
        .heartbeat_interval(often)
        .session_timeout(session)
        .zookeeper_session_timeout(session);
    let config = match victim {
        "auto-commit" => config.auto_commit_interval(often),
        "rebalance" => config.metadata_max_age(often),
        _ => config,
    };
    ConsumerConnector::connect(config.build().unwrap()).unwrap()
}

struct Losses(Sender<()>);

impl RebalanceListener for Losses {
    fn on_lost(&mut self, _: &[TopicPartition]) {
        self.0.send(()).unwrap();
    }
}

struct FaultAtAssignment {
    spreads: bool,
}

impl RebalanceListener for FaultAtAssignment {
    fn on_assign(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        let (victim, spreads) = ("joining", self.spreads);
        *FAULT.lock() = LogFault::Bug { victim, spreads };
        Ok(())
    }
}

struct FailingFlush {
    spreads: bool,
}

impl RebalanceListener for FailingFlush {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        let (victim, spreads) = ("rebalance", self.spreads);
        *FAULT.lock() = LogFault::Bug { victim, spreads };
        Err("the disk is full".into())
    }
}

/// Runs `body` in its own process, first with a logger that works in the other threads, and then with one that panics.
fn with_logger(test: &str, body: impl Fn(bool)) {
    own_process::run(&format!("tests::panicking_logger::{test}"), || {
        log::set_logger(&PanickingLogger).unwrap();
        log::set_max_level(LevelFilter::Trace);
        // The first backtrace loads the symbols, which on a busy machine would outlast the member's session.
        drop(std::backtrace::Backtrace::capture().to_string());
        body(false);
        body(true);
    });
}

/// Runs `body` in its own process, whose logger gets only warnings and errors.
fn with_warnings(test: &str, body: impl Fn()) {
    own_process::run(&format!("tests::panicking_logger::{test}"), || {
        log::set_logger(&PanickingLogger).unwrap();
        log::set_max_level(LevelFilter::Warn);
        body();
    });
}

fn panic_in(victim: &'static str) {
    *FAULT.lock() = LogFault::InThread(victim);
}

static FAULT: Mutex<LogFault> = Mutex::new(LogFault::None);

#[derive(Clone, Copy)]
enum LogFault {
    None,
    /// The logger panics in one thread.
    InThread(&'static str),
    /// The logger panics in all threads.
    Everywhere,
    /// Each line injects a bug into the `victim`. If the fault `spreads`, the logger panics in all other threads.
    Bug {
        victim: &'static str,
        spreads: bool,
    },
}

struct PanickingLogger;

impl Log for PanickingLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.target().contains("::embedded")
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        let is_in = |victim| thread::current().name() == Some(victim);
        let fault = *FAULT.lock();
        let panics = match fault {
            LogFault::None => false,
            LogFault::InThread(victim) => is_in(victim),
            LogFault::Everywhere => true,
            LogFault::Bug { victim, spreads } => {
                if is_in(victim) {
                    inject_bug(record);
                }
                spreads
            }
        };
        assert!(!panics, "cannot print: {}", record.args());
    }

    fn flush(&self) {}
}
