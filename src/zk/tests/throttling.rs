//! A server that throttles the requests for watches, as ZooKeeper 3.7 can under load, and keeps the connection.

use std::io::{self, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;

use crate::support::wait_until;
use crate::zk::NodeLifetime::Persistent;
use crate::zk::SessionEvent;
use crate::zk::tests::servers::ServerKind;
use crate::zk::tests::{
    LIMIT, await_session, changed, children_changed, connect_to, read_frame, settle,
};

/// The end of a request that watches `/a`: the path, and the flag for a watch.
const WATCH_REQUEST: &[u8] = b"/a\x01";
const THROTTLED: i32 = -127;

#[test]
fn throttled_watches_are_restored_on_the_same_connection() {
    for changes_while_throttled in [true, false] {
        let mut server = ServerKind::Embedded.start();
        let throttle = Arc::new(Mutex::new(WatchThrottle::default()));
        let address = throttling_relay(server.port(), Arc::clone(&throttle));
        let (client, events) = connect_to(&address, 60_000);
        client.create("/a", b"", Persistent).unwrap();
        client.watch_data("/a").unwrap();
        client.watch_children("/a").unwrap();
        let change = || {
            client.set("/a", b"new", None).unwrap();
            client.create("/a/b", b"", Persistent).unwrap();
        };

        throttle.lock().is_active = true;
        server.restart();
        await_session(&events, SessionEvent::Reconnected);
        wait_until(LIMIT, "a retry", || throttle.lock().throttled.len() >= 4);
        if changes_while_throttled {
            change();
            throttle.lock().is_active = false;
        } else {
            throttle.lock().is_active = false;
            wait_until(LIMIT, "both watches", || throttle.lock().passed == 4);
            settle(&client);
            assert!(events.is_empty());
            change();
        }

        let seen = [(); 2].map(|()| events.recv_timeout(LIMIT).unwrap());
        for event in [changed("/a"), children_changed("/a")] {
            assert!(seen.contains(&event), "{changes_while_throttled}: {seen:?}");
        }
    }
}

#[derive(Default)]
struct WatchThrottle {
    is_active: bool,
    /// The ids of the throttled requests.
    throttled: Vec<Vec<u8>>,
    /// The number of watches that have reached the server.
    passed: usize,
}

impl WatchThrottle {
    /// Removes the flag from a throttled request, so that the server sets no watch, but responds in order.
    fn on_request(&mut self, frame: &mut [u8]) {
        if !frame.ends_with(WATCH_REQUEST) {
            return;
        }
        if self.is_active {
            self.throttled.push(frame[4..8].to_vec());
            *frame.last_mut().unwrap() = 0;
        } else {
            self.passed += 1;
        }
    }

    /// Replaces the response to a throttled request by its id, its transaction and the error.
    fn on_response(&self, frame: &mut Vec<u8>) {
        if self.throttled.contains(&frame[4..8].to_vec()) {
            frame.truncate(16);
            frame.extend(THROTTLED.to_be_bytes());
            frame[..4].copy_from_slice(&16_u32.to_be_bytes());
        }
    }
}

/// Passes each connection through `throttle` to `port`. Returns its own address.
fn throttling_relay(port: u16, throttle: Arc<Mutex<WatchThrottle>>) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else {
                continue;
            };
            let shared = Arc::clone(&throttle);
            forward(&client, &server, move |it| shared.lock().on_request(it));
            let shared = Arc::clone(&throttle);
            forward(&server, &client, move |it| shared.lock().on_response(it));
        }
    });
    address
}

fn forward(from: &TcpStream, to: &TcpStream, edit: impl Fn(&mut Vec<u8>) + Send + 'static) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    thread::spawn(move || -> io::Result<()> {
        while let Ok(mut frame) = read_frame(&mut from) {
            edit(&mut frame);
            to.write_all(&frame)?;
        }
        to.shutdown(Shutdown::Both)
    });
}
