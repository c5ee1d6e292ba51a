//! Three real ZooKeeper servers with a leader.

use std::time::Duration;

use crate::support::{Relay, ZooKeeper, ZooKeeperVersion, free_port, wait_for};

const SERVERS: usize = 3;
const ELECTION_LIMIT: Duration = Duration::from_secs(90);

/// An ensemble with `tickTime=2000`, `syncLimit=5`.
pub struct ZooKeeperEnsemble {
    servers: Vec<ZooKeeper>,
    relays: Vec<PeerLink>,
}

/// Relays for the connections from one server to another.
struct PeerLink {
    from: usize,
    to: usize,
    relay: Relay,
}

impl ZooKeeperEnsemble {
    /// Starts the servers and waits until all serve.
    pub fn start(version: ZooKeeperVersion) -> Self {
        Self::launch(version, false)
    }

    /// Starts servers that can be [isolated](Self::isolate).
    pub fn start_with_relays(version: ZooKeeperVersion) -> Self {
        Self::launch(version, true)
    }

    fn launch(version: ZooKeeperVersion, has_relays: bool) -> Self {
        // Ports of each server for followers and for elections.
        let ports: Vec<[u16; 2]> = (0..SERVERS).map(|_| [free_port(), free_port()]).collect();
        let mut relays = Vec::new();
        let mut servers = Vec::new();
        for from in 0..SERVERS {
            let mut lines = String::from("tickTime=2000\ninitLimit=10\nsyncLimit=5\n");
            for (to, ports) in ports.iter().enumerate() {
                let [peer, election] = ports.map(|port| {
                    if from == to || !has_relays {
                        return port;
                    }
                    // A follower retries for 4 s until the new leader listens, but not after a relay has accepted it.
                    let seconds = if port == ports[0] { 4 } else { 0 };
                    let relay = Relay::start_with(port, Duration::from_secs(seconds));
                    let port = relay.port();
                    relays.push(PeerLink { from, to, relay });
                    port
                });
                lines.push_str(&format!("server.{to}=127.0.0.1:{peer}:{election}\n"));
            }
            servers.push(ZooKeeper::launch(version, Some(from), &lines));
        }
        servers.iter_mut().for_each(ZooKeeper::wait_until_serving);
        Self { servers, relays }
    }

    /// Addresses of all servers, for `zookeeper.connect`.
    pub fn connect_string(&self) -> String {
        let servers = self.servers.iter().map(ZooKeeper::connect_string);
        servers.collect::<Vec<_>>().join(",")
    }

    pub fn server(&mut self, server: usize) -> &mut ZooKeeper {
        &mut self.servers[server]
    }

    /// Returns the leader, then the followers.
    pub fn by_role(&self) -> [usize; SERVERS] {
        let leader = wait_for(ELECTION_LIMIT, "a leader", || {
            self.servers.iter().position(|server| {
                let response = server.command("srvr");
                response.is_ok_and(|response| response.contains("Mode: leader"))
            })
        });
        std::array::from_fn(|step| (leader + step) % SERVERS)
    }

    /// Blocks or restores the traffic between a server and the others. Connections stay open.
    pub fn isolate(&self, server: usize, is_isolated: bool) {
        for link in &self.relays {
            if link.from == server || link.to == server {
                link.relay.stall(is_isolated);
            }
        }
    }
}
