//! A real Kafka 4.4 node without ZooKeeper.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::{Components, JavaCommand, JavaProcess, free_port, wait_until};

const START_LIMIT: Duration = Duration::from_secs(180);

/// A combined broker and controller. Creates topics with one partition on request.
pub struct KRaftNode {
    port: u16,
    _process: JavaProcess,
    _folder: TempDir,
}

impl KRaftNode {
    /// Formats and starts a node, and waits until it accepts connections.
    pub fn start() -> Self {
        let folder = tempfile::Builder::new()
            .prefix("kzc-kraft-")
            .tempdir()
            .expect("temporary folder");
        let (port, controller) = (free_port(), free_port());
        let logs = folder.path().join("logs");
        let properties = format!(
            "process.roles=broker,controller\n\
             node.id=1\n\
             controller.quorum.voters=1@127.0.0.1:{controller}\n\
             controller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             log.dirs={}\n\
             auto.create.topics.enable=true\n\
             num.partitions=1\n\
             offsets.topic.num.partitions=1\n\
             offsets.topic.replication.factor=1\n",
            logs.display()
        );
        fs::write(folder.path().join("server.properties"), properties).expect("write a file");
        let kafka = Components::kafka("4.4.0", "kafka_2.13-4.4.0.jar");
        let class_path = format!("{kafka}:{}", Components::logger());
        let java = |name, main_class| JavaCommand::new(name, &class_path, main_class).heap("400m");
        java("storage", "kafka.tools.StorageTool")
            .arguments(["format", "--cluster-id", "MkU3OEVBNTcwNTJENDM2Qk"])
            .arguments(["--config", "server.properties"])
            .run(folder.path(), START_LIMIT);
        let mut process = java("kafka", "kafka.Kafka")
            .arguments(["server.properties"])
            .start(folder.path());
        wait_until(START_LIMIT, "a node to serve", || {
            assert!(process.is_running(), "ended:\n{}", process.log_tail());
            TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        Self {
            port,
            _process: process,
            _folder: folder,
        }
    }

    /// `127.0.0.1:<port>`
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}
