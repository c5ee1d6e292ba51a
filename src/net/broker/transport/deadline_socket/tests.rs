//! The waits that Windows uses, on the sockets of this system.

use std::net::{self, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use socket2::Socket;

use super::*;
use crate::support::{LIMIT, wait_until};

#[test]
fn a_large_write_to_a_peer_that_pauses_arrives_once() {
    let (mut socket, _, mut peer) = connect();
    let waits = count_waits(&mut socket);
    let request = Vec::from_iter(0..251).repeat(40_000);
    let sent = request.clone();
    let began = Instant::now();
    let writer = thread::spawn(move || socket.write_all(&sent));
    await_three_waits(&waits, began);
    let mut received = Vec::new();
    peer.read_to_end(&mut received).unwrap();
    writer.join().unwrap().unwrap();
    assert!(received == request, "{} bytes", received.len());
}

#[test]
fn a_read_waits_without_a_timeout_on_the_socket() {
    let (mut socket, handle, mut peer) = connect();
    socket.write_all(b"request").unwrap();
    let waits = count_waits(&mut socket);
    let began = Instant::now();
    let reader = thread::spawn(move || socket.read(&mut [0; 8]));
    await_three_waits(&waits, began);
    peer.write_all(b"!").unwrap();
    assert_eq!(reader.join().unwrap().unwrap(), 1);
    assert_eq!(handle.read_timeout().unwrap(), None);
    assert_eq!(handle.write_timeout().unwrap(), None);
}

#[test]
fn a_ready_socket_needs_no_wait() {
    let (mut socket, _, _peer) = connect();
    // A wait for each byte would outlast the deadline.
    socket.set_deadline(Instant::now() + Duration::from_secs(20));
    for _ in 0..100 {
        socket.write_all(b"!").unwrap();
    }
}

#[test]
fn a_check_for_staleness_leaves_the_socket_non_blocking() {
    let (mut socket, _, peer) = connect();
    let waits = count_waits(&mut socket);
    socket.write_all(b"request").unwrap();
    assert!(!socket.is_stale());
    let began = Instant::now();
    let reader = thread::spawn(move || socket.read(&mut [0]));
    await_three_waits(&waits, began);
    drop(peer);
    reader.join().unwrap().unwrap_err();
}

#[test]
fn a_silent_peer_ends_reads_and_writes_at_the_deadline() {
    let (mut socket, _, _peer) = connect();
    socket.set_deadline(Instant::now() + Duration::from_millis(50));
    let error = socket.read(&mut [0]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    socket.set_deadline(Instant::now() + Duration::from_millis(50));
    let error = io::copy(&mut io::repeat(0), &mut socket).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
}

/// A signal interrupts a socket with a timeout, even if its handler requests a restart.
#[test]
fn a_call_is_repeated_after_a_signal() {
    assert!(is_temporary(&ErrorKind::Interrupted.into()));
    assert!(!is_temporary(&ErrorKind::TimedOut.into()));
}

/// Returns the client's end as on Windows, another handle of that end, and the broker's end.
fn connect() -> (DeadlineSocket, Socket, net::TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Socket::from(net::TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    client.set_send_buffer_size(256 << 10).unwrap();
    let handle = client.try_clone().unwrap();
    let mut socket = DeadlineSocket::new(Arc::new(client.into()), Instant::now() + LIMIT);
    socket.uses_poll = true;
    (socket, handle, listener.accept().unwrap().0)
}

/// Counts the waits after which the socket was not ready, because each ends with a check for a cancellation.
fn count_waits(socket: &mut DeadlineSocket) -> Arc<AtomicU32> {
    let waits = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&waits);
    socket.canceller = Canceller::with_reason(move || {
        counter.fetch_add(1, Ordering::SeqCst);
        false
    });
    waits
}

fn await_three_waits(waits: &AtomicU32, began: Instant) {
    wait_until(LIMIT, "three waits", || waits.load(Ordering::SeqCst) >= 3);
    let one_wait = Canceller::with_reason(|| false).longest_wait();
    let least = one_wait * waits.load(Ordering::SeqCst) / 2;
    assert!(began.elapsed() >= least, "a busy loop");
}
