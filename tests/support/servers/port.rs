//! Loopback ports for servers.

use std::net::TcpListener;
use std::ops::Range;
use std::process;
use std::sync::Mutex;

const FIRST: u16 = 12_000;
const BLOCKS: u16 = 200;
const PORTS_PER_BLOCK: u16 = 100;

/// Returns a free port that no running test process has used before.
///
/// It is below the range of outgoing connections, so it stays free while a server restarts.
pub fn free_port() -> u16 {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("no free loopback port");
    loop {
        if let Some(port) = unused.find(|port| listen(*port).is_some()) {
            return port;
        }
        *unused = claim_block();
    }
}

/// Listens on the first port of a free block until the process ends, and returns the other ports.
fn claim_block() -> Range<u16> {
    // The servers of a process that has just ended may still use its block.
    let start = u16::try_from(process::id() % u32::from(BLOCKS)).expect("a block");
    for block in (start..BLOCKS).chain(0..start) {
        let first = FIRST + block * PORTS_PER_BLOCK;
        if let Some(claim) = listen(first) {
            std::mem::forget(claim);
            return first + 1..first + PORTS_PER_BLOCK;
        }
    }
    panic!("no free loopback port");
}

fn listen(port: u16) -> Option<TcpListener> {
    TcpListener::bind(("127.0.0.1", port)).ok()
}
