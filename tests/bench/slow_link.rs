//! A link with a round trip of 20 ms.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The delay in each direction.
const DELAY: Duration = Duration::from_millis(10);

/// The fetches and the responses on all connections of a relay.
#[derive(Default)]
pub(crate) struct Traffic {
    /// The bytes from the broker so far.
    received: usize,
    /// That number at the time of each fetch.
    fetches: Vec<usize>,
}

impl Traffic {
    /// Returns the number of fetches before this part of the bytes had arrived.
    pub(crate) fn fetches_for_percent(&self, percent: usize) -> usize {
        self.fetches
            .partition_point(|it| 100 * it < percent * self.received)
    }

    /// Counts and removes the complete requests at the front of `sent`.
    fn count_requests(&mut self, sent: &mut Vec<u8>) {
        const FETCH: [u8; 2] = [0, 1];
        while let Some((size, rest)) = sent.split_first_chunk()
            && let Some(request) = rest.get(..u32::from_be_bytes(*size) as usize)
        {
            if request.starts_with(&FETCH) {
                self.fetches.push(self.received);
            }
            let length = size.len() + request.len();
            sent.drain(..length);
        }
    }
}

/// Returns the address of a relay that delays all bytes without limiting their rate.
pub(crate) fn start(broker: &str) -> SocketAddr {
    start_counting(broker).0
}

/// As [`start`], and also returns the traffic. Its fetches are only valid in clear text.
pub(crate) fn start_counting(broker: &str) -> (SocketAddr, Arc<Mutex<Traffic>>) {
    let broker: SocketAddr = broker.parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay = listener.local_addr().unwrap();
    let encode = |it: SocketAddr| [b"127.0.0.1\0\0", &it.port().to_be_bytes()[..]].concat();
    let traffic = Arc::<Mutex<Traffic>>::default();
    let of_relay = Arc::clone(&traffic);
    thread::spawn(move || {
        for client in listener.incoming().map(Result::unwrap) {
            let server = TcpStream::connect(broker).unwrap();
            let (traffic, mut sent) = (Arc::clone(&of_relay), Vec::new());
            forward(&client, &server, move |bytes| {
                sent.extend_from_slice(bytes);
                traffic.lock().count_requests(&mut sent);
            });
            // Clients would bypass the relay if the metadata named the broker's port.
            let (old, new) = (encode(broker), encode(relay));
            let traffic = Arc::clone(&of_relay);
            forward(&server, &client, move |bytes| {
                traffic.lock().received += bytes.len();
                if let Some(at) = bytes.windows(old.len()).position(|it| it == old) {
                    bytes[at..at + new.len()].copy_from_slice(&new);
                }
            });
        }
    });
    (relay, traffic)
}

fn forward(from: &TcpStream, to: &TcpStream, mut edit: impl FnMut(&mut [u8]) + Send + 'static) {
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
