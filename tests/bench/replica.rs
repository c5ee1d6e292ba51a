//! A replica of the service that [`deploy`](crate::deploy) restarts: its program, and the handle to its process.
//!
//! The program prints `ready` once its stream exists, as the example `probes` does at `/ready`. It then prints the
//! partition and the offset of each message when its handler starts.

use std::io::{self, BufRead, BufReader};
use std::process::{self, Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kafka_zk_consumer::{
    ConsumerConfig, ConsumerConnector, Message, RebalanceListener, StreamError,
};
use rustix::process::Signal;

use crate::support::{POLL, send_signal};

pub(crate) const TOPIC: &str = "orders";

/// The argument that gives a replica an empty listener. An argument of the form `KEY=VALUE` is a property.
pub(crate) const LISTENER: &str = "listener";

/// The argument that makes that listener incremental.
pub(crate) const INCREMENTAL: &str = "incremental";

const READY: &str = "ready";

/// The time from SIGTERM to SIGKILL, as in Kubernetes.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// A running replica. Dropping it kills the process.
pub(crate) struct Replica {
    child: Child,
    is_ready: Arc<AtomicBool>,
    output: Option<JoinHandle<()>>,
}

impl Replica {
    /// Starts the process. Calls `on_start` with the partition and the offset of each handler that it starts.
    pub(crate) fn start(
        arguments: &[String],
        on_start: impl Fn(i32, i64) + Send + 'static,
    ) -> Self {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .arg("--replica")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("start a replica");
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let is_ready = Arc::new(AtomicBool::new(false));
        let of_output = Arc::clone(&is_ready);
        let output = thread::spawn(move || {
            for line in lines.map(Result::unwrap) {
                if line == READY {
                    of_output.store(true, Ordering::Relaxed);
                } else {
                    let (partition, offset) = line.split_once(' ').unwrap();
                    on_start(partition.parse().unwrap(), offset.parse().unwrap());
                }
            }
        });
        Self {
            child,
            is_ready,
            output: Some(output),
        }
    }

    /// Whether the stream of the replica exists. Panics if its process has ended.
    pub(crate) fn is_ready(&mut self) -> bool {
        assert_eq!(self.child.try_wait().unwrap(), None, "a replica has ended");
        self.is_ready.load(Ordering::Relaxed)
    }

    /// Sends SIGTERM, and waits for the end of the process. Kills it after the grace period.
    pub(crate) fn stop(mut self) {
        send_signal(&self.child, Signal::TERM);
        let deadline = Instant::now() + GRACE_PERIOD;
        while Instant::now() < deadline {
            if let Some(status) = self.child.try_wait().unwrap() {
                assert!(status.success(), "a replica has failed: {status}");
                return;
            }
            thread::sleep(POLL);
        }
        eprintln!("a replica has outlasted its grace period, and is killed");
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        // The kill fails if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = self.output.take().map(JoinHandle::join);
    }
}

struct EmptyListener {
    is_incremental: bool,
}

impl RebalanceListener for EmptyListener {
    fn is_incremental(&self) -> bool {
        self.is_incremental
    }
}

/// The program of a replica. The value of a message is the time of its handler, in milliseconds.
pub(crate) fn run(arguments: &[String]) {
    // The input closes when the benchmark ends, even if that is killed.
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(1);
    });
    let mut config = ConsumerConfig::builder().group_id("service");
    for (key, value) in arguments.iter().filter_map(|it| it.split_once('=')) {
        config = config.set(key, value);
    }
    let connector = ConsumerConnector::connect(config.build().unwrap()).unwrap();
    connector.shutdown_on_signals().unwrap();
    if arguments.iter().any(|it| it == LISTENER) {
        let is_incremental = arguments.iter().any(|it| it == INCREMENTAL);
        let listener = EmptyListener { is_incremental };
        connector.set_rebalance_listener(listener).unwrap();
    }
    let mut stream = connector.create_message_stream(TOPIC).unwrap();
    println!("{READY}");
    let handle = |message: &Message| {
        println!("{} {}", message.partition(), message.offset());
        let millis = str::from_utf8(message.value().unwrap()).unwrap();
        thread::sleep(Duration::from_millis(millis.parse().unwrap()));
        Ok::<_, StreamError>(())
    };
    stream.process_concurrently(16, handle).unwrap();
}
