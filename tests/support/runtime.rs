//! The real clock, threads and sockets. The unit tests have their own `runtime`, which also works in a simulation.

// No binary uses all of them.
#![allow(dead_code, unused_imports)]

pub(crate) use std::net::TcpStream;
pub(crate) use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};

pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) fn receive_within<T>(from: &Receiver<T>, time: Duration) -> Result<T, RecvTimeoutError> {
    from.recv_timeout(time)
}

pub(crate) fn simulated_time_and_thread() -> Option<(Duration, String)> {
    None
}

pub(crate) fn without_steps(call: impl FnOnce()) {
    call();
}
