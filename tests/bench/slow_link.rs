//! A link with a round trip of 20 ms.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// The delay in each direction.
const DELAY: Duration = Duration::from_millis(10);

/// Returns the address of a relay that delays all bytes without limiting their rate.
pub(crate) fn start(broker: &str) -> SocketAddr {
    let broker: SocketAddr = broker.parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay = listener.local_addr().unwrap();
    let encode = |it: SocketAddr| [b"127.0.0.1\0\0", &it.port().to_be_bytes()[..]].concat();
    thread::spawn(move || {
        for client in listener.incoming().map(Result::unwrap) {
            let server = TcpStream::connect(broker).unwrap();
            forward(&client, &server, |_| {});
            // Clients would bypass the relay if the metadata named the broker's port.
            let (old, new) = (encode(broker), encode(relay));
            forward(&server, &client, move |bytes| {
                if let Some(at) = bytes.windows(old.len()).position(|it| it == old) {
                    bytes[at..at + new.len()].copy_from_slice(&new);
                }
            });
        }
    });
    relay
}

fn forward(from: &TcpStream, to: &TcpStream, edit: impl Fn(&mut [u8]) + Send + 'static) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    to.set_nodelay(true).unwrap();
    // The handshake of TCP takes a round trip, too.
    let open = Instant::now() + 2 * DELAY;
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 20];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            edit(&mut buffer[..count]);
            let _ = sender.send((Instant::now().max(open) + DELAY, buffer[..count].to_vec()));
        }
    });
    thread::spawn(move || {
        let _ = pieces.iter().try_for_each(|(due, bytes)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        let _ = to.shutdown(Shutdown::Write);
    });
}
