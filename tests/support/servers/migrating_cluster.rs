//! A real cluster in the phases of its migration from ZooKeeper to KRaft (KIP-866).

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    JavaCommand, JavaProcess, KafkaVersion, ZooKeeper, ZooKeeperShell, ZooKeeperVersion, free_port,
    wait_until,
};

const VERSION: KafkaVersion = KafkaVersion::V3_9_2;
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
const START_LIMIT: Duration = Duration::from_mins(5);

/// ZooKeeper, one broker, and from the migration on a controller.
pub struct MigratingCluster {
    broker: Node,
    controller: Node,
    zookeeper: ZooKeeper,
}

impl MigratingCluster {
    /// Starts a broker that uses only ZooKeeper.
    pub fn start() -> Self {
        let mut cluster = Self {
            broker: Node::new("broker"),
            controller: Node::new("controller"),
            zookeeper: ZooKeeper::start_version(ZooKeeperVersion::BesideKafka(VERSION)),
        };
        let id = json!({"version": "1", "id": CLUSTER_ID}).to_string();
        cluster.shell().put("/cluster/id", &id).expect("an id");
        cluster.restart_broker(&format!("broker.id=0\n{}", cluster.zookeeper_settings()));
        cluster
    }

    /// Adds the controller, and waits until it has copied the metadata. It then writes to ZooKeeper too.
    pub fn enter_migration(&mut self) {
        let both = self.zookeeper_settings() + "zookeeper.metadata.migration.enable=true\n";
        self.controller
            .configure(&(self.controller_settings() + &both));
        java("storage", "kafka.tools.StorageTool")
            .arguments(["format", "--cluster-id", CLUSTER_ID])
            .arguments(["--config", "server.properties"])
            .run(self.controller.folder.path(), START_LIMIT);
        self.controller.restart();
        self.restart_broker(&format!(
            "broker.id=0\ninter.broker.protocol.version=3.9\n{}{both}",
            self.quorum_settings()
        ));
        let shell = self.shell();
        wait_until(START_LIMIT, "a copy of the metadata", || {
            let state = shell.get("/migration").unwrap_or_default();
            let state: Value = serde_json::from_str(&state).unwrap_or_default();
            state["kraft_metadata_offset"].as_i64() > Some(0)
        });
    }

    /// Restarts the broker in KRaft mode, which leaves ZooKeeper without a broker.
    pub fn move_broker(&mut self) {
        let quorum = self.quorum_settings();
        self.restart_broker(&format!("process.roles=broker\nnode.id=0\n{quorum}"));
    }

    /// Restarts the controller without ZooKeeper, whose topics then become stale.
    pub fn finalise(&mut self) {
        self.controller.configure(&self.controller_settings());
        self.controller.restart();
    }

    pub fn connect_string(&self) -> String {
        self.zookeeper.connect_string()
    }

    /// The address of the broker.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.broker.port)
    }

    pub fn shell(&self) -> ZooKeeperShell {
        ZooKeeperShell::connect(&self.connect_string())
    }

    fn restart_broker(&mut self, mode: &str) {
        self.broker.configure(&format!(
            "{mode}listeners=PLAINTEXT://{}\n\
             auto.create.topics.enable=false\n\
             controlled.shutdown.enable=false\n\
             group.initial.rebalance.delay.ms=0\n\
             log.cleaner.enable=false\n\
             offsets.topic.num.partitions=1\n\
             offsets.topic.replication.factor=1\n",
            self.address()
        ));
        self.broker.restart();
    }

    fn zookeeper_settings(&self) -> String {
        let address = self.connect_string();
        format!("zookeeper.connect={address}\nzookeeper.session.timeout.ms=60000\n")
    }

    fn controller_settings(&self) -> String {
        let (port, quorum) = (self.controller.port, self.quorum_settings());
        format!(
            "process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://127.0.0.1:{port}\n{quorum}"
        )
    }

    fn quorum_settings(&self) -> String {
        format!(
            "controller.quorum.voters=3000@127.0.0.1:{}\n\
             controller.listener.names=CONTROLLER\n\
             inter.broker.listener.name=PLAINTEXT\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             initial.broker.registration.timeout.ms={}\n",
            self.controller.port,
            START_LIMIT.as_millis()
        )
    }
}

/// A server that keeps its port and its data.
struct Node {
    name: &'static str,
    port: u16,
    process: Option<JavaProcess>,
    folder: TempDir,
}

impl Node {
    fn new(name: &'static str) -> Self {
        let folder = tempfile::Builder::new().prefix("kzc-migration-").tempdir();
        Self {
            name,
            port: free_port(),
            process: None,
            folder: folder.expect("temporary folder"),
        }
    }

    fn configure(&self, settings: &str) {
        let folder = self.folder.path();
        let text = format!("{settings}log.dirs={}\n", folder.join("logs").display());
        fs::write(folder.join("server.properties"), text).expect("write a file");
    }

    /// Stops the server if it runs, starts it, and waits until it accepts connections.
    fn restart(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.terminate();
            process.wait_for_exit(START_LIMIT);
        }
        let command = java(self.name, "kafka.Kafka");
        let command = command.arguments(["server.properties"]);
        let process = self.process.insert(command.start(self.folder.path()));
        wait_until(START_LIMIT, "a server to listen", || {
            assert!(process.is_running(), "ended:\n{}", process.log_tail());
            TcpStream::connect(("127.0.0.1", self.port)).is_ok()
        });
    }
}

fn java(name: &str, main_class: &str) -> JavaCommand {
    JavaCommand::new(name, &VERSION.class_path(), main_class)
}
