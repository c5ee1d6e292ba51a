//! A real ZooKeeper server.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use tempfile::TempDir;

use crate::support::{Components, JavaCommand, JavaProcess, KafkaVersion, free_port, wait_until};

const START_LIMIT: Duration = Duration::from_mins(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZooKeeperVersion {
    /// The version released with this Kafka.
    BesideKafka(KafkaVersion),
    V3_8,
}

impl ZooKeeperVersion {
    pub const V3_4_6: Self = Self::BesideKafka(KafkaVersion::V0_8_2_2);
}

/// A server on a loopback port with a tick of 0.5 s. Grants session timeouts from 1 to 60 s.
pub struct ZooKeeper {
    version: ZooKeeperVersion,
    port: u16,
    process: JavaProcess,
    folder: TempDir,
}

impl ZooKeeper {
    /// Starts version 3.4.6 and waits until it serves.
    pub fn start() -> Self {
        Self::start_version(ZooKeeperVersion::V3_4_6)
    }

    /// Starts a server and waits until it serves.
    pub fn start_version(version: ZooKeeperVersion) -> Self {
        let mut server = Self::launch(version, None, "");
        server.wait_until_serving();
        server
    }

    /// Starts a server without waiting. `id` is its number in an ensemble, `lines` are added to its configuration.
    pub fn launch(version: ZooKeeperVersion, id: Option<usize>, lines: &str) -> Self {
        let folder = tempfile::Builder::new()
            .prefix("kzc-zookeeper-")
            .tempdir()
            .expect("temporary folder");
        let port = free_port();
        fs::write(
            folder.path().join("zoo.cfg"),
            configuration(folder.path(), port) + lines,
        )
        .expect("write zoo.cfg");
        if let Some(id) = id {
            let data = folder.path().join("data");
            fs::create_dir(&data).expect("create the data folder");
            fs::write(data.join("myid"), id.to_string()).expect("write myid");
        }
        let process = launch(version, folder.path());
        Self {
            version,
            port,
            process,
            folder,
        }
    }

    pub fn version(&self) -> ZooKeeperVersion {
        self.version
    }

    /// `127.0.0.1:<port>`
    pub fn connect_string(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Sends SIGKILL. Data and port remain for [`restart`](Self::restart).
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Restarts with the same port and data. Kills the process first if it is running. Sessions survive.
    pub fn restart(&mut self) {
        self.kill();
        self.process = launch(self.version, self.folder.path());
        self.wait_until_serving();
    }

    /// Suspends the process with its sockets open.
    pub fn pause(&mut self) {
        self.process.pause();
    }

    pub fn resume(&mut self) {
        self.process.resume();
    }

    /// Response to `dump`: sessions with their expiry, and ephemeral nodes.
    pub fn dump(&self) -> String {
        self.command("dump").expect("request a dump")
    }

    /// Sends a four-letter command and returns the response.
    ///
    /// # Errors
    /// If the server does not respond within two seconds.
    pub fn command(&self, word: &str) -> io::Result<String> {
        let limit = Duration::from_secs(2);
        let mut socket = TcpStream::connect_timeout(&self.address(), limit)?;
        socket.set_read_timeout(Some(limit))?;
        socket.write_all(word.as_bytes())?;
        let mut response = String::new();
        socket.read_to_string(&mut response)?;
        Ok(response)
    }

    pub fn process(&mut self) -> &mut JavaProcess {
        &mut self.process
    }

    fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Waits until the server serves. In an ensemble this needs a leader.
    pub fn wait_until_serving(&mut self) {
        wait_until(START_LIMIT, "ZooKeeper to serve", || {
            assert!(
                self.process.is_running(),
                "ZooKeeper has ended:\n{}",
                self.process.log_tail()
            );
            self.command("srvr")
                .is_ok_and(|response| response.contains("Mode: "))
        });
    }
}

fn launch(version: ZooKeeperVersion, folder: &Path) -> JavaProcess {
    let class_path = match version {
        ZooKeeperVersion::BesideKafka(kafka) => kafka.class_path(),
        ZooKeeperVersion::V3_8 => Components::zookeeper(),
    };
    JavaCommand::new(
        "zookeeper",
        &class_path,
        "org.apache.zookeeper.server.quorum.QuorumPeerMain",
    )
    .arguments(["zoo.cfg"])
    .jaas_of(&folder.join("zoo.cfg"))
    .start(folder)
}

/// ZooKeeper turns unknown keys into unused system properties.
fn configuration(folder: &Path, port: u16) -> String {
    format!(
        "dataDir={}\n\
         clientPortAddress=127.0.0.1\n\
         clientPort={port}\n\
         tickTime=500\n\
         minSessionTimeout=1000\n\
         maxSessionTimeout=60000\n\
         maxClientCnxns=0\n\
         forceSync=no\n\
         preAllocSize=1024\n\
         admin.enableServer=false\n\
         4lw.commands.whitelist=*\n",
        folder.join("data").display()
    )
}
