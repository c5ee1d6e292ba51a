//! The node of today's Kafka, and the settings with which a reader reaches it.

use std::collections::HashMap;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::support::{KRaftNode, SecureListeners, security_fixture};
use crate::{peers, slow_link};

const EARLIEST: &str = "auto.offset.reset=earliest";

/// A node with listeners for clear text, for TLS, and for TLS at the end of a slow link.
pub(crate) struct Broker {
    pub(crate) node: KRaftNode,
    tls: String,
    relay: SocketAddr,
}

impl Broker {
    pub(crate) fn start() -> Self {
        peers::require_latest_java();
        let listeners = SecureListeners::new(&["SSL", "DISTANT"]);
        let tls = listeners.address("SSL").to_owned();
        // The relay cannot edit encrypted metadata, so a listener advertises it.
        let relay = slow_link::start(listeners.address("DISTANT"));
        // Creating many partitions can delay the broker's heartbeats. The heartbeats of members have Kafka's defaults.
        let settings = format!(
            "auto.create.topics.enable=false\n\
             broker.session.timeout.ms=120000\n\
             group.consumer.min.heartbeat.interval.ms=5000\n\
             group.consumer.heartbeat.interval.ms=5000\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,DISTANT:SSL\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{{port}},SSL://{tls},DISTANT://{relay}\n\
             ssl.client.auth=none\n"
        );
        let node = KRaftNode::start_at_full_speed(peers::KAFKA, &listeners, &settings);
        Self { node, tls, relay }
    }

    /// Runs `work`, and returns the most seconds of CPU time that any one thread of the broker has needed in that time.
    pub(crate) fn with_busiest_thread<T>(&self, work: impl FnOnce() -> T) -> (T, f64) {
        let before = self.thread_times();
        let result = work();
        let after = self.thread_times().into_iter();
        let times = after.map(|(thread, time)| time - before.get(&thread).unwrap_or(&0.0));
        (result, times.fold(0.0, f64::max))
    }

    /// Returns the seconds of CPU time of each thread. Omits a thread that has just ended.
    fn thread_times(&self) -> HashMap<PathBuf, f64> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.node.process_id())).unwrap();
        let times = threads.flatten().filter_map(|thread| {
            let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            let nanoseconds: f64 = text.split(' ').next()?.parse().ok()?;
            Some((thread.path(), nanoseconds / 1e9))
        });
        times.collect()
    }

    pub(crate) fn clear_text(&self) -> [String; 2] {
        let brokers = format!("bootstrap.servers={}", self.node.address());
        [brokers, EARLIEST.into()]
    }

    pub(crate) fn tls(&self) -> [String; 4] {
        with_tls(&self.tls)
    }

    pub(crate) fn distant_tls(&self) -> [String; 4] {
        with_tls(&self.relay.to_string())
    }
}

fn with_tls(address: &str) -> [String; 4] {
    [
        format!("bootstrap.servers={address}"),
        EARLIEST.into(),
        "security.protocol=SSL".into(),
        format!("ssl.ca.location={}", security_fixture("test-ca.pem")),
    ]
}
