//! Delays the packets of some ports. Unlike a relay, this keeps the windows of TCP.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use crate::peers;

/// Routes packets of table 7 through the device `far`, which returns them to this host.
///
/// Without a second IPv4 address, librdkafka could not resolve the first one (`AI_ADDRCONFIG`).
const SETUP: &str = "ip link set lo up
    ip address add 127.0.0.2/8 dev lo
    ip tuntap add far mode tun
    ip link set far mtu 9000 txqueuelen 10000 up
    cd /proc/sys/net/ipv4/conf
    echo 1 | tee far/route_localnet far/accept_local
    echo 0 | tee far/rp_filter all/rp_filter
    ip route add 127.0.0.1 dev far src 127.0.0.1 table 7
    ip rule add priority 100 table local
    ip rule delete priority 0";

/// Proves that this process has its own network namespace, which ends with it.
pub(crate) struct Namespace(());

/// Delays packets until it is dropped.
pub(crate) struct Tunnel(Child);

impl Namespace {
    /// Starts the benchmark again in a new namespace, unless it is in one. Needs root.
    pub(crate) fn enter() -> Self {
        if !shell("ip link show up").is_empty() {
            let error = Command::new("unshare")
                .arg("--net")
                .args(env::args_os())
                .exec();
            panic!("cannot run unshare: {error}");
        }
        shell(SETUP);
        Self(())
    }

    /// Gives new connections to `address` a round trip of this many milliseconds.
    pub(crate) fn delay(&self, address: &str, round_trip: u32) -> Tunnel {
        let (_, port) = address.rsplit_once(':').unwrap();
        let child = peers::tunnel()
            .arg(round_trip.to_string())
            .stdin(Stdio::piped())
            .spawn();
        for end in ["sport", "dport"] {
            shell(&format!(
                "ip rule add priority 7 iif lo {end} {port} table 7"
            ));
        }
        Tunnel(child.expect("start the tunnel"))
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        shell("ip rule flush table 7");
        self.0.wait().expect("wait for the tunnel");
    }
}

fn shell(script: &str) -> Vec<u8> {
    let output = Command::new("sh")
        .args(["-ec", script])
        .output()
        .expect("run sh");
    assert!(output.status.success(), "{script}: {output:?}");
    output.stdout
}
