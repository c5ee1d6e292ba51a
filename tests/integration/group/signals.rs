//! `shutdown_on_signals`. Each program runs in its own process, and sends the signals to itself.

use std::assert_matches;
use std::os::unix::process::ExitStatusExt;
use std::process::Output;
use std::sync::{Arc, Barrier, Mutex};
use std::time::Duration;
use std::{env, thread};

use futures_lite::future::block_on;
use kafka_zk_consumer::monitoring::{ConnectorState, IncompleteReason};
use kafka_zk_consumer::{
    AsyncMessageStream, ConsumerConfigBuilder, ConsumerConnector, Error, ListenerResult, Message,
    MessageStream, RebalanceListener, TopicPartition,
};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::{exit, raise};

use crate::kit::*;
use crate::support::*;

#[test]
fn a_signal_ends_the_stream_of_a_service_and_commits() {
    let run = run_program(|config| {
        let connector = connect_with_signals(config);
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        assert_eq!(stream.nth(4).unwrap().unwrap().offset(), 4);
        raise(SIGINT).unwrap();
        assert!(stream.next().is_none());
    });
    assert_eq!(run.output.status.code(), Some(0));
    assert_eq!(run.stored_offset, Some(5));
}

#[test]
fn a_signal_fails_a_job_that_has_a_time_limit() {
    let run = run_program(|config| {
        let connector = connect_with_signals(config.stop_at_end(true));
        connector.stop_after(LIMIT).unwrap();
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        raise(SIGTERM).unwrap();
        wait_for_shutdown(&connector);
        let error = stream.next().unwrap().unwrap_err();
        assert_eq!(error.incomplete_reason(), Some(IncompleteReason::ShutDown));
    });
    assert_eq!(run.output.status.code(), Some(0));
}

#[test]
fn a_handler_that_fails_in_the_shutdown_keeps_its_commit() {
    assert_commits_three(|config| {
        let connector = connect_with_signals(config);
        read_until_error(connector.create_message_stream(TOPIC).unwrap()).unwrap_err();
    });
}

#[test]
fn a_break_after_a_signal_keeps_the_commit() {
    assert_commits_three(|config| {
        // The stream outlives the last handle.
        let stream = connect_with_signals(config).create_message_stream(TOPIC);
        for message in stream.unwrap() {
            if handle(&message.unwrap()).is_err() {
                break;
            }
        }
    });
}

#[test]
fn an_error_after_a_signal_to_an_own_thread_keeps_the_commit() {
    assert_commits_three(|config| {
        let connector = connect(config);
        let mut signals = Signals::new([SIGTERM]).unwrap();
        let handle = connector.clone();
        thread::spawn(move || signals.forever().for_each(|_| handle.shutdown()));
        read_until_error(connector.create_message_stream(TOPIC).unwrap()).unwrap_err();
    });
}

#[test]
fn an_error_after_a_signal_waits_for_a_listener() {
    assert_commits_three(|config| {
        let connector = connect_with_signals(config);
        let listener = WaitsInRevoke(Arc::new(Barrier::new(1)));
        connector.set_rebalance_listener(listener).unwrap();
        read_until_error(connector.create_message_stream(TOPIC).unwrap()).unwrap_err();
    });
}

#[test]
fn an_error_after_a_signal_keeps_an_async_commit() {
    async fn read(config: ConsumerConfigBuilder) -> Result<(), Failure> {
        let mut stream = AsyncMessageStream::connect(config.build()?, TOPIC).await?;
        stream.connector().shutdown_on_signals()?;
        while let Some(message) = stream.next().await {
            handle(&message?)?;
        }
        Ok(())
    }
    assert_commits_three(|config| drop(block_on(read(config)).unwrap_err()));
}

#[test]
fn a_signal_shuts_all_connectors_down_concurrently() {
    let run = run_program(|config| {
        // Each shutdown waits here for the other.
        let barrier = Arc::new(Barrier::new(2));
        let streams = ["a", "b"].map(|group| {
            let connector = connect_with_signals(config.clone().group_id(group));
            let listener = WaitsInRevoke(Arc::clone(&barrier));
            connector.set_rebalance_listener(listener).unwrap();
            connector.create_message_stream(TOPIC).unwrap()
        });
        raise(SIGTERM).unwrap();
        for mut stream in streams {
            assert!(stream.all(|it| it.is_ok()));
        }
    });
    assert_eq!(run.output.status.code(), Some(0));
}

#[test]
fn the_call_keeps_no_connector_alive() {
    let run = run_program(|config| {
        let connector = connect_with_signals(config);
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        // After a handler, the drop of the stream commits.
        let handled = stream.process_batch(2, |_| Ok::<_, kafka_zk_consumer::Error>(()));
        assert_eq!(handled.unwrap(), Some(2));
    });
    assert_eq!(run.output.status.code(), Some(0));
    assert_eq!(run.stored_offset, Some(2));
}

#[test]
fn a_call_after_the_signal_closes_its_connector_at_once() {
    let run = run_program(|config| {
        let first = connect_with_signals(config.clone());
        let second = connect(config);
        raise(SIGTERM).unwrap();
        wait_for_shutdown(&first);
        assert_ne!(second.state(), ConnectorState::ShutDown);
        second.shutdown_on_signals().unwrap();
        let joined = second.create_message_stream(TOPIC);
        assert_matches!(joined, Err(Error::Closed));
    });
    assert_eq!(run.output.status.code(), Some(0));
}

#[test]
fn a_loop_that_retries_after_the_signal_gets_one_warning() {
    let run = run_program(|config| {
        let first = connect_with_signals(config.clone());
        raise(SIGTERM).unwrap();
        wait_for_shutdown(&first);
        for _ in 0..3 {
            let joined = connect_with_signals(config.clone()).create_message_stream(TOPIC);
            assert_matches!(joined, Err(Error::Closed));
        }
    });
    assert_eq!(run.output.status.code(), Some(0));
    let log = String::from_utf8_lossy(&run.output.stderr);
    assert_eq!(log.matches("an earlier signal").count(), 1, "{log}");
}

#[test]
fn a_blocked_logger_delays_no_shutdown_and_no_second_signal() {
    static LOGGER: BlockingLogger = BlockingLogger(Mutex::new(Vec::new()));
    if env::var_os(ZOOKEEPER).is_some() {
        log::set_logger(&LOGGER).unwrap();
    }
    let run = run_program(|config| {
        let first = connect_with_signals(config.clone());
        let mut stream = first.create_message_stream(TOPIC).unwrap();
        stream.nth(4).unwrap().unwrap();
        raise(SIGTERM).unwrap();
        assert!(stream.next().is_none());
        LOGGER.wait_for("INFO received SIGTERM");

        let later = connect(config);
        let handle = later.clone();
        thread::spawn(move || handle.shutdown_on_signals());
        LOGGER.wait_for("WARN an earlier signal");
        assert_eq!(later.state(), ConnectorState::ShutDown);
        raise_until_exit(SIGINT);
    });
    assert_eq!(run.output.status.code(), Some(128 + SIGINT));
    assert_eq!(run.stored_offset, Some(5));
}

#[test]
fn the_first_signal_only_warns_if_no_connector_is_left() {
    let run = run_program(|config| {
        drop(connect_with_signals(config));
        raise(SIGINT).unwrap();
        raise_until_exit(SIGTERM);
    });
    assert_eq!(run.output.status.code(), Some(128 + SIGTERM));
    let log = String::from_utf8_lossy(&run.output.stderr);
    assert!(log.contains("second signal"), "{log}");
}

#[test]
fn a_signal_directly_after_the_first_is_ignored() {
    let run = run_program(|config| {
        let _connector = connect_with_signals(config);
        raise(SIGTERM).unwrap();
        thread::yield_now();
        raise(SIGTERM).unwrap();
        raise_until_exit(SIGINT);
    });
    assert_eq!(run.output.status.code(), Some(128 + SIGINT));
}

#[test]
fn a_second_signal_ends_a_shutdown_that_hangs() {
    let run = run_program(|config| {
        let connector = connect_with_signals(config);
        let listener = WaitsInRevoke(Arc::new(Barrier::new(2)));
        connector.set_rebalance_listener(listener).unwrap();
        let _stream = connector.create_message_stream(TOPIC).unwrap();
        raise_until_exit(SIGTERM);
    });
    assert_eq!(run.output.status.code(), Some(128 + SIGTERM));
}

#[test]
fn sighup_still_ends_the_process() {
    let run = run_program(|config| {
        let _connector = connect_with_signals(config);
        raise(SIGHUP).unwrap();
    });
    assert_eq!(run.output.status.signal(), Some(SIGHUP));
}

#[test]
fn a_program_without_the_call_gets_no_handler() {
    let run = run_program(|config| {
        let _stream = connect(config).create_message_stream(TOPIC).unwrap();
        raise(SIGTERM).unwrap();
    });
    assert_eq!(run.output.status.signal(), Some(SIGTERM));
}

/// The variable with the address of the cluster. Only the process of a program has it.
const ZOOKEEPER: &str = "KZC_SIGNALS_ZOOKEEPER";

struct ProgramRun {
    output: Output,
    stored_offset: Option<i64>,
}

/// Runs `program` in a new process, on a partition with five messages. Only its shutdown commits.
fn run_program(program: impl FnOnce(ConsumerConfigBuilder)) -> ProgramRun {
    if let Ok(zookeeper) = env::var(ZOOKEEPER) {
        program(zookeeper_config(&zookeeper, GROUP).zookeeper_session_timeout(STEADY));
        // As at the end of `main`, no other thread may finish its work.
        exit(0);
    }
    let cluster = cluster_with_orders(1, 5);
    // An exit that does not wait for the last commit would otherwise rarely overtake it.
    cluster.zookeeper().delay(Duration::from_millis(20));
    let output = assert_cmd::Command::new(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(ZOOKEEPER, cluster.connect_string())
        .env("KZC_LOG", "warn")
        .timeout(LIMIT)
        .output()
        .unwrap();
    println!("{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stdout).contains("running 1 test"));
    ProgramRun {
        output,
        stored_offset: stored(&cluster, 0),
    }
}

/// Runs a program whose loop calls [`handle`], and checks that it has committed the messages before the failed one.
#[track_caller]
fn assert_commits_three(program: impl FnOnce(ConsumerConfigBuilder)) {
    let run = run_program(program);
    assert_eq!(run.output.status.code(), Some(0));
    assert_eq!(run.stored_offset, Some(3));
}

type Failure = Box<dyn std::error::Error>;

fn read_until_error(stream: MessageStream) -> Result<(), Failure> {
    for message in stream {
        handle(&message?)?;
    }
    Ok(())
}

/// Receives SIGTERM during message 3, and then fails.
fn handle(message: &Message) -> Result<(), Failure> {
    if message.offset() < 3 {
        return Ok(());
    }
    raise(SIGTERM).unwrap();
    // The handler is slow, so the shutdown is waiting for its message when it returns.
    thread::sleep(Duration::from_millis(300));
    Err("broken pipe".into())
}

fn connect_with_signals(config: ConsumerConfigBuilder) -> ConsumerConnector {
    let connector = connect(config);
    connector.shutdown_on_signals().unwrap();
    connector
}

fn wait_for_shutdown(connector: &ConsumerConnector) {
    wait_until(LIMIT, "the shutdown", || {
        connector.state() == ConnectorState::ShutDown
    });
}

/// Repeats a signal, because no event shows when the process stops ignoring it.
fn raise_until_exit(signal: i32) {
    loop {
        thread::sleep(Duration::from_millis(300));
        raise(signal).unwrap();
    }
}

struct WaitsInRevoke(Arc<Barrier>);

impl RebalanceListener for WaitsInRevoke {
    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.0.wait();
        Ok(())
    }
}

/// Records each line about a signal, and then blocks its thread forever.
struct BlockingLogger(Mutex<Vec<String>>);

impl BlockingLogger {
    fn wait_for(&self, start: &str) {
        wait_until(LIMIT, start, || {
            let lines = self.0.lock().unwrap();
            lines.iter().any(|line| line.starts_with(start))
        });
    }
}

impl log::Log for BlockingLogger {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        metadata.target().ends_with("::signals")
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            let line = format!("{} {}", record.level(), record.args());
            self.0.lock().unwrap().push(line);
            loop {
                thread::park();
            }
        }
    }

    fn flush(&self) {}
}
