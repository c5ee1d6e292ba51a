//! Runs threads in an order that a seed chooses, on a clock that moves only while all of them wait.
//!
//! So a run needs no real time, a seed repeats it, and a lost wake-up shows as a timeout.
//! Outside a simulation, everything here behaves like the real thing.
//!
//! - `scheduler`: the clock, the waits, and the choice of the next thread
//! - `primitives`: the locks, atomics and threads of `sync`, each a point where the thread can change
//! - `sockets`, `wire`: the sockets of `sync`, and the bytes between two of them
//! - `runtime`: the clock, threads and sockets of test code
//! - `executor`: runs a future on that clock
//! - `network`: names, distance and faults
//! - `shared_link`: the rate and the queue of that network
//! - `simulated_cluster`: an embedded cluster in that network
//! - `cluster_start`: its partial metadata after a power cut
//! - `taps`: brokers that fail chosen requests, or change their responses
//!
//! A simulated test proves nothing about these parts, so test a change of them on real sockets:
//!
//! | part | its tests, below `src` |
//! |---|---|
//! | the ZooKeeper session: reconnects, heartbeats, watches, logins, and the timers of a shutdown | `zk/tests` |
//! | TLS to ZooKeeper | `zk/login/tls_tunnel/tests.rs` |
//! | a broker's socket: the lookup, connecting, blocked reads and writes, and their cancellation | `net/broker/tests` |
//! | TLS over such a socket, and the wait for an OAuth token | `net/broker/transport/tests` |
//!
//! Kerberos needs a KDC, so its tests are in `tests/real/security`. `ScriptedServers` in `zk/tests` delays, fails or
//! drops a chosen request to ZooKeeper, so that a race has the same order in each run.

#[cfg(feature = "embedded")]
mod cluster_start;
#[cfg(all(feature = "async", feature = "embedded"))]
mod executor;
mod network;
mod primitives;
pub(crate) mod runtime;
mod scheduler;
mod shared_link;
#[cfg(feature = "embedded")]
mod simulated_cluster;
mod sockets;
#[cfg(feature = "embedded")]
mod taps;
mod wire;

#[cfg(all(feature = "async", feature = "embedded"))]
pub(crate) use executor::Executor;
pub(crate) use network::simulate;
pub(crate) use primitives::{
    AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Condvar, FairMutex, FairMutexGuard,
    Mutex, MutexGuard, RawThread, receive, receive_or_stop, run_in_threads,
};
pub(crate) use scheduler::{
    alone, explore, interrupt_after, now, random, sleep, spawn, switch, thread_id, wait_for,
};
pub(crate) use shuttle::thread::JoinHandle;
pub(crate) use sockets::{TcpListener, TcpStream};
#[cfg(feature = "embedded")]
pub(crate) use {
    cluster_start::{StartPhase, as_at_start, fault_of_start},
    network::{
        FOREVER, NetworkFault, Route, in_network, look_up, network, simulate_seed, spawn_after,
    },
    scheduler::{host, set_host, sleep_until},
    shared_link::SharedLink,
    simulated_cluster::{RequestTap, SimulatedCluster, set_tap, tap},
    taps::{before_requests, edit_responses, edited, fail_requests, without_stable_offsets},
};
