//! An attempt to connect outlasts its first slice, as at each distant broker.

use std::io::{ErrorKind, Read};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::net::broker::canceller::Canceller;
use crate::net::broker::connect::connect;
use crate::net::broker::tests::LIMIT;
use crate::net::fake_broker::FullPort;

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the backlog of Linux")]
fn a_late_acceptance_returns_a_blocking_socket() {
    let (port, target) = full_port();
    // The client checks this reason only after its first slice.
    let canceller = Canceller::with_reason(move || {
        port.make_room();
        false
    });
    let mut socket = connect(target, 0, LIMIT, &canceller).unwrap();
    let timeout = Duration::from_millis(40);
    socket.set_read_timeout(Some(timeout)).unwrap();
    let began = Instant::now();
    socket.read_exact(&mut [0]).unwrap_err();
    assert!(began.elapsed() >= timeout / 2);
}

/// Callers conclude from a refusal that no broker runs, and wait longer after a timeout.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the backlog of Linux")]
fn a_late_refusal_is_no_timeout() {
    let (port, target) = full_port();
    let port = Mutex::new(Some(port));
    let canceller = Canceller::with_reason(move || {
        drop(port.lock().take());
        false
    });
    let error = connect(target, 0, LIMIT, &canceller).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the backlog of Linux")]
fn a_pending_attempt_ends_at_its_timeout_or_its_stop() {
    let (_port, target) = full_port();
    let timeout = Duration::from_millis(150);
    let began = Instant::now();
    let error = connect(target, 0, timeout, &Canceller::new()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    let error = connect(target, 0, LIMIT, &Canceller::with_reason(|| true)).unwrap_err();
    assert_eq!(error.to_string(), "cancelled");
    assert!((timeout..LIMIT).contains(&began.elapsed()));
}

fn full_port() -> (FullPort, SocketAddr) {
    let port = FullPort::new();
    let target = port.address.to_string().parse().unwrap();
    (port, target)
}
