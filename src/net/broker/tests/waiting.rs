//! Reads and writes that wait for a broker, until a deadline or a cancellation.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, unbounded};
use socket2::Socket;

use crate::net::broker::canceller::Canceller;
use crate::net::broker::silence_timer::SilenceTimer;
use crate::net::broker::tests::LIMIT;
use crate::net::broker::transport::{DeadlineSocket, Transport, is_closed};
use crate::support::wait_until;

const SHORT: Duration = Duration::from_millis(50);

type EndlessCall = fn(&mut DeadlineSocket) -> io::Result<u64>;

const ENDLESS_CALLS: [(&str, EndlessCall); 2] = [
    ("read", |socket| io::copy(socket, &mut io::sink())),
    ("write", |socket| io::copy(&mut io::repeat(0), socket)),
];

#[test]
fn a_blocked_call_ends_at_the_deadline() {
    for (label, call) in ENDLESS_CALLS {
        println!("{label}");
        let (mut socket, _broker) = connect(&Canceller::new());
        let deadline = Instant::now() + SHORT;
        socket.set_deadline(deadline);
        let error = join(thread::spawn(move || call(&mut socket))).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert!(Instant::now() >= deadline);
    }
}

#[test]
fn a_blocked_call_ends_at_the_stop_of_its_caller() {
    for (label, call) in ENDLESS_CALLS {
        println!("{label}");
        let (mut socket, _broker) = connect(&Canceller::with_reason(|| true));
        join(thread::spawn(move || call(&mut socket))).unwrap_err();
    }
}

#[test]
fn a_call_reports_a_broker_that_has_closed() {
    for (label, call) in ENDLESS_CALLS {
        let (mut socket, broker) = connect(&Canceller::new());
        drop(broker);
        let error = join(thread::spawn(move || call(&mut socket))).unwrap_err();
        assert!(is_closed(&error), "{label}: {error}");
    }
}

/// Otherwise a blocked call would continue until the socket's own timeout.
#[test]
fn a_cancellation_shuts_down_both_directions() {
    for (label, call) in ENDLESS_CALLS {
        let canceller = Canceller::new();
        let (mut socket, _broker) = connect(&canceller);
        canceller.cancel();
        let error = call(&mut socket).unwrap_err();
        assert!(is_closed(&error), "{label}: {error}");
    }
}

#[test]
fn only_the_present_client_can_cancel_a_socket() {
    let former = Canceller::new();
    let (mut socket, _broker) = connect(&former);
    let present = Canceller::new();
    assert!(socket.pass_to(&present, &SilenceTimer::default()));
    former.cancel();
    socket.write_all(b"request").unwrap();
    present.cancel();
    socket.write_all(b"request").unwrap_err();
}

#[test]
fn a_cancelled_client_takes_no_socket() {
    let (mut socket, _broker) = connect(&Canceller::new());
    let cancelled = Canceller::new();
    cancelled.cancel();
    assert!(!socket.pass_to(&cancelled, &SilenceTimer::default()));
}

#[test]
fn a_cancellation_wakes_a_waiting_thread() {
    let canceller = Canceller::new();
    let shared = canceller.clone();
    let waiter = thread::spawn(move || shared.wait_until(Instant::now() + 2 * LIMIT));
    assert!(canceller.pause(SHORT));
    canceller.cancel();
    assert!(join(waiter));
    assert!(!canceller.pause(LIMIT));
}

#[test]
fn a_write_continues_after_a_pause_of_the_broker() {
    let (canceller, waits) = reporting_waits();
    let (mut socket, mut broker) = connect(&canceller);
    let request = Vec::from_iter(0..251).repeat(40_000);
    let sent = request.clone();
    let writer = thread::spawn(move || socket.write_all(&sent));
    waits.recv_timeout(LIMIT).unwrap();
    let mut received = Vec::new();
    broker.read_to_end(&mut received).unwrap();
    join(writer).unwrap();
    assert!(received == request, "{} bytes", received.len());
}

#[test]
fn a_read_after_a_check_for_staleness_is_no_busy_loop() {
    let (canceller, waits) = reporting_waits();
    let (socket, _broker) = connect(&canceller);
    let mut transport = Transport::Plain(socket);
    assert!(!transport.is_stale());
    transport.socket().set_deadline(Instant::now() + 2 * SHORT);
    transport.read_exact(&mut [0]).unwrap_err();
    assert!(waits.len() < 20, "{} waits", waits.len());
}

#[test]
fn an_unexpected_byte_or_a_close_makes_a_socket_stale() {
    let (socket, mut broker) = connect(&Canceller::new());
    let mut transport = Transport::Plain(socket);
    broker.write_all(b"!").unwrap();
    wait_until(LIMIT, "the byte", || transport.is_stale());
    transport.read_exact(&mut [0]).unwrap();
    assert!(!transport.is_stale());
    drop(broker);
    wait_until(LIMIT, "the close", || transport.is_stale());
}

/// One fast attempt suffices, because a busy machine can delay any thread.
#[test]
fn a_near_deadline_shortens_the_timeout_of_a_used_socket() {
    let canceller = Canceller::new();
    wait_until(LIMIT, "a short wait", || {
        let (mut socket, _broker) = connect(&canceller);
        socket.write_all(b"request").unwrap();
        let began = Instant::now();
        socket.interim = Some(began + SHORT);
        socket.read_exact(&mut [0]).unwrap_err();
        began.elapsed() < canceller.longest_wait() / 2
    });
}

#[test]
fn only_whole_steps_of_one_response_move_its_deadline() {
    let (mut socket, mut broker) = connect(&Canceller::new());
    broker.write_all(&[0; 16]).unwrap();
    let deadline_after = |socket: &mut DeadlineSocket, bytes: usize| {
        socket.read_exact(&mut vec![0; bytes]).unwrap();
        socket.limits().0
    };
    let first = socket.limits().0;
    socket.extend_after_each(4, 4 * LIMIT, None);
    assert_eq!(deadline_after(&mut socket, 3), first);
    let moved = deadline_after(&mut socket, 1);
    assert!(moved > first);
    assert_eq!(deadline_after(&mut socket, 3), moved);

    socket.set_deadline(first);
    assert_eq!(deadline_after(&mut socket, 4), first);
    socket.extend_after_each(4, 4 * LIMIT, Some(first + SHORT));
    assert_eq!(deadline_after(&mut socket, 4), first + SHORT);
}

/// Returns the client's end, whose deadline is after [`LIMIT`], and the broker's end.
fn connect(canceller: &Canceller) -> (DeadlineSocket, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Socket::from(TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    client.set_send_buffer_size(256 << 10).unwrap();
    let mut socket = DeadlineSocket::new(Arc::new(client.into()), Instant::now() + 2 * LIMIT);
    assert!(socket.pass_to(canceller, &SilenceTimer::default()));
    (socket, listener.accept().unwrap().0)
}

/// Reports each wait after which the socket was not ready, because the client then checks for a cancellation.
fn reporting_waits() -> (Canceller, Receiver<()>) {
    let (sender, waits) = unbounded();
    (
        Canceller::with_reason(move || sender.send(()).is_err()),
        waits,
    )
}

#[track_caller]
fn join<T>(thread: JoinHandle<T>) -> T {
    wait_until(LIMIT, "the call to end", || thread.is_finished());
    thread.join().unwrap()
}
