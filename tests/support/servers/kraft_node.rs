//! A real Kafka node without ZooKeeper.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::{
    Components, JavaCommand, JavaProcess, SecureListeners, free_port, wait_until,
};

const START_LIMIT: Duration = Duration::from_mins(3);

/// Settings that move closed segments to `FolderStorage` without delay.
const TIERED: &str = "remote.log.storage.system.enable=true\n\
                      remote.log.storage.manager.class.name=FolderStorage\n\
                      remote.log.metadata.manager.listener.name=PLAINTEXT\n\
                      remote.log.manager.task.interval.ms=200\n\
                      rlmm.config.remote.log.metadata.topic.num.partitions=1\n\
                      rlmm.config.remote.log.metadata.topic.replication.factor=1\n\
                      rlmm.config.remote.log.metadata.topic.min.isr=1\n\
                      log.initial.task.delay.ms=200\n\
                      log.retention.check.interval.ms=200\n";

/// Settings that elect a replica outside the ISR without delay.
const UNCLEAN: &str = "unclean.leader.election.enable=true\n\
                       unclean.leader.election.interval.ms=500\n";

/// Settings that expire the offsets of groups after a minute, the least possible time, and messages without delay.
const EXPIRING: &str = "offsets.retention.minutes=1\n\
                        offsets.retention.check.interval.ms=1000\n\
                        log.initial.task.delay.ms=1000\n\
                        log.retention.check.interval.ms=1000\n";

/// A combined broker and controller, or a further broker. Creates topics with one partition on request.
pub struct KRaftNode {
    version: &'static str,
    port: u16,
    controller: u16,
    full_speed: bool,
    process: JavaProcess,
    folder: TempDir,
}

impl KRaftNode {
    /// Formats and starts a node, and waits until it accepts connections.
    pub fn start(version: &'static str) -> Self {
        Self::start_with(version, None)
    }

    /// Starts a node that creates topics with this number of partitions.
    pub fn start_with_partitions(version: &'static str, partitions: i32) -> Self {
        let settings = format!("num.partitions={partitions}\n");
        Self::start_in(temporary_folder(), version, None, &settings)
    }

    /// Like [`start`](Self::start), with more listeners and the user `alice`.
    pub fn start_with(version: &'static str, secure: Option<&SecureListeners>) -> Self {
        Self::start_in(temporary_folder(), version, secure, "")
    }

    /// Like [`start_with`](Self::start_with), with more lines for `server.properties`.
    pub fn start_with_settings(
        version: &'static str,
        secure: &SecureListeners,
        settings: &str,
    ) -> Self {
        Self::start_in(temporary_folder(), version, Some(secure), settings)
    }

    /// Like [`start`](Self::start), with tiered storage for topics that set `remote.storage.enable`.
    pub fn start_tiered(version: &'static str) -> Self {
        let folder = temporary_folder();
        let source = include_str!("FolderStorage.java");
        fs::write(folder.path().join("FolderStorage.java"), source).expect("write a file");
        // Debian's runtime has the module of the compiler, but not the program `javac`.
        java(version, "javac", "com.sun.tools.javac.Main")
            .arguments(["-proc:none", "-d", "classes", "FolderStorage.java"])
            .run(folder.path(), START_LIMIT);
        Self::start_in(folder, version, None, TIERED)
    }

    /// Like [`start`](Self::start), with unclean elections for all topics.
    pub fn start_unclean(version: &'static str) -> Self {
        Self::start_in(temporary_folder(), version, None, UNCLEAN)
    }

    /// Like [`start`](Self::start), but offsets expire after a minute.
    pub fn start_expiring(version: &'static str) -> Self {
        Self::start_in(temporary_folder(), version, None, EXPIRING)
    }

    /// Like [`start`](Self::start), with ACLs. A resource without any is open to all.
    pub fn start_with_authorizer(version: &'static str) -> Self {
        let settings = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                        allow.everyone.if.no.acl.found=true\n";
        Self::start_in(temporary_folder(), version, None, settings)
    }

    /// Like [`start_with_settings`](Self::start_with_settings), with all JIT compilers, for benchmarks.
    pub fn start_at_full_speed(
        version: &'static str,
        secure: &SecureListeners,
        settings: &str,
    ) -> Self {
        Self::launch(temporary_folder(), version, Some(secure), settings, true)
    }

    /// Returns the whole log of the node's process.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// Returns the id of the node's process.
    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// Starts another broker of this node's cluster. This node has the id 1.
    pub fn add_broker(&self, id: i32) -> Self {
        let (folder, port, controller) = (temporary_folder(), free_port(), self.controller);
        let properties = format!(
            "process.roles=broker\n\
             node.id={id}\n\
             controller.quorum.voters=1@127.0.0.1:{controller}\n\
             controller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{port}\n\
             broker.heartbeat.interval.ms=500\n\
             log.dirs={}\n",
            folder.path().join("logs").display()
        );
        format_storage(self.version, &folder, &properties, &[]);
        Self {
            version: self.version,
            port,
            controller,
            full_speed: self.full_speed,
            process: serve(self.version, port, &folder, self.full_speed),
            folder,
        }
    }

    fn start_in(
        folder: TempDir,
        version: &'static str,
        secure: Option<&SecureListeners>,
        settings: &str,
    ) -> Self {
        Self::launch(folder, version, secure, settings, false)
    }

    fn launch(
        folder: TempDir,
        version: &'static str,
        secure: Option<&SecureListeners>,
        settings: &str,
        full_speed: bool,
    ) -> Self {
        let (port, controller) = (free_port(), free_port());
        let logs = folder.path().join("logs");
        let mut properties = format!(
            "process.roles=broker,controller\n\
             node.id=1\n\
             controller.quorum.voters=1@127.0.0.1:{controller}\n\
             controller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,\
             SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
             log.dirs={}\n\
             auto.create.topics.enable=true\n\
             group.initial.rebalance.delay.ms=0\n\
             group.consumer.min.heartbeat.interval.ms=200\n\
             group.consumer.heartbeat.interval.ms=200\n\
             num.partitions=1\n\
             offsets.topic.num.partitions=1\n\
             offsets.topic.replication.factor=1\n\
             transaction.state.log.num.partitions=1\n\
             transaction.state.log.replication.factor=1\n\
             transaction.state.log.min.isr=1\n",
            logs.display()
        );
        let mut users = Vec::new();
        if let Some(secure) = secure {
            let ports = format!("{port},CONTROLLER://127.0.0.1:{controller}");
            for (key, value) in secure.settings() {
                properties += &format!("{key}={value}\n").replace("{port}", &ports);
            }
            users.extend([256, 512].map(|bits| {
                format!("--add-scram=SCRAM-SHA-{bits}=[name=alice,password=alice-secret]")
            }));
        }
        properties += &settings.replace("{port}", &port.to_string());
        format_storage(version, &folder, &properties, &users);
        Self {
            version,
            port,
            controller,
            full_speed,
            process: serve(version, port, &folder, full_speed),
            folder,
        }
    }

    pub fn stop(&mut self) {
        self.process.terminate();
        self.process.wait_for_exit(START_LIMIT);
    }

    /// Sends SIGKILL. The node keeps its partitions until its session expires.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts a stopped node with the same ports and data.
    pub fn restart(&mut self) {
        self.process = serve(self.version, self.port, &self.folder, self.full_speed);
    }

    /// Stops the node, and starts it with more lines in `server.properties`.
    pub fn restart_with(&mut self, settings: &str) {
        self.stop();
        let file = self.folder.path().join("server.properties");
        let properties = fs::read_to_string(&file).expect("read a file");
        fs::write(file, properties + settings).expect("write a file");
        self.restart();
    }

    /// `127.0.0.1:<port>`
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn partition_folder(&self, topic: &str, partition: i32) -> PathBuf {
        self.folder.path().join(format!("logs/{topic}-{partition}"))
    }

    /// Holds back all reads of tiered storage during the call.
    pub fn stall_remote_reads<T>(&self, while_stalled: impl FnOnce() -> T) -> T {
        let file = self.folder.path().join("stalled");
        fs::write(&file, "").expect("write a file");
        let result = while_stalled();
        fs::remove_file(file).expect("remove a file");
        result
    }
}

fn temporary_folder() -> TempDir {
    let folder = tempfile::Builder::new().prefix("kzc-kraft-").tempdir();
    folder.expect("temporary folder")
}

fn format_storage(version: &str, folder: &TempDir, properties: &str, users: &[String]) {
    fs::write(folder.path().join("server.properties"), properties).expect("write a file");
    java(version, "storage", "kafka.tools.StorageTool")
        .arguments(["format", "--cluster-id", "MkU3OEVBNTcwNTJENDM2Qk"])
        .arguments(["--config", "server.properties"])
        .arguments(users)
        .run(folder.path(), START_LIMIT);
}

fn serve(version: &str, port: u16, folder: &TempDir, full_speed: bool) -> JavaProcess {
    let mut command = java(version, "kafka", "kafka.Kafka")
        .arguments(["server.properties"])
        .jaas_of(&folder.path().join("server.properties"));
    if full_speed {
        command = command.full_speed().heap("1g");
    }
    let mut process = command.start(folder.path());
    wait_until(START_LIMIT, "a node to serve", || {
        assert!(process.is_running(), "ended:\n{}", process.log_tail());
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
    process
}

fn java(version: &str, name: &str, main_class: &str) -> JavaCommand {
    let kafka = Components::kafka(version);
    let class_path = format!("{kafka}:{}:classes", Components::logger());
    JavaCommand::new(name, &class_path, main_class).heap("400m")
}
