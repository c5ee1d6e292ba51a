//! A relay between a client and a server that can interrupt the traffic.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::POLL;

/// Forwards connections from a loopback port to a server.
pub struct Relay {
    port: u16,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    is_cut: AtomicBool,
    is_stalled: AtomicBool,
    is_over: AtomicBool,
    /// Connections refused after a cut.
    refused: AtomicUsize,
    connections: Mutex<Vec<TcpStream>>,
    /// The most open connections.
    limit: Mutex<Option<usize>>,
    /// Connections that the client has not closed.
    open: AtomicUsize,
    awaits_response: AtomicBool,
    round_trips: AtomicUsize,
}

impl Relay {
    pub fn start(server: u16) -> Self {
        Self::start_with(server, Duration::ZERO)
    }

    /// Like [`start`](Self::start), and retries refused connections for `patience`.
    pub fn start_with(server: u16, patience: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(State::default());
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                if shared.is_over.load(Ordering::SeqCst) {
                    return;
                }
                let is_full =
                    *shared.limit.lock().unwrap() == Some(shared.open.load(Ordering::SeqCst));
                if is_full || shared.is_cut.load(Ordering::SeqCst) {
                    shared.refused.fetch_add(1, Ordering::SeqCst);
                } else if let Ok(server) = connect(server, patience) {
                    State::join(&shared, client, server);
                }
            }
        });
        Self { port, state }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// `127.0.0.1:<port>`
    pub fn connect_string(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Closes all connections and refuses new ones.
    pub fn cut(&self) {
        self.state.is_cut.store(true, Ordering::SeqCst);
        self.state.close_all();
    }

    pub fn mend(&self) {
        self.state.is_cut.store(false, Ordering::SeqCst);
    }

    /// Holds back all bytes with connections open, like a network that drops every packet.
    pub fn stall(&self, is_stalled: bool) {
        self.state.is_stalled.store(is_stalled, Ordering::SeqCst);
    }

    pub fn refused(&self) -> usize {
        self.state.refused.load(Ordering::SeqCst)
    }

    /// Counts how often a response has followed a request. Exact only for one connection at a time.
    pub fn round_trips(&self) -> usize {
        self.state.round_trips.load(Ordering::SeqCst)
    }

    /// Refuses connections while `open` ones are open.
    pub fn limit(&self, open: usize) {
        *self.state.limit.lock().unwrap() = Some(open);
    }

    /// Counts the connections since the start or the last cut, including closed ones.
    pub fn accepted(&self) -> usize {
        self.state.connections.lock().unwrap().len() / 2
    }

    pub fn open(&self) -> usize {
        self.state.open.load(Ordering::SeqCst)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.state.is_over.store(true, Ordering::SeqCst);
        self.state.close_all();
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

impl State {
    fn join(state: &Arc<Self>, client: TcpStream, server: TcpStream) {
        state.open.fetch_add(1, Ordering::SeqCst);
        for (from, to, is_request) in [(&client, &server, true), (&server, &client, false)] {
            let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
            let state = Arc::clone(state);
            let _ = to.set_nodelay(true);
            thread::spawn(move || {
                let _ = state.forward(&from, &to, is_request);
                let _ = to.shutdown(Shutdown::Both);
                state.open.fetch_sub(is_request.into(), Ordering::SeqCst);
            });
        }
        state.connections.lock().unwrap().extend([client, server]);
        if state.is_cut.load(Ordering::SeqCst) {
            state.close_all();
        }
    }

    fn forward(
        &self,
        mut from: &TcpStream,
        mut to: &TcpStream,
        is_request: bool,
    ) -> std::io::Result<()> {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let count = from.read(&mut buffer)?;
            while self.is_stalled.load(Ordering::SeqCst) && !self.is_over.load(Ordering::SeqCst) {
                thread::sleep(POLL);
            }
            if count == 0 {
                return Ok(());
            }
            let follows_request = self.awaits_response.swap(is_request, Ordering::SeqCst);
            if follows_request && !is_request {
                self.round_trips.fetch_add(1, Ordering::SeqCst);
            }
            to.write_all(&buffer[..count])?;
        }
    }

    fn close_all(&self) {
        for connection in self.connections.lock().unwrap().drain(..) {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }
}

fn connect(port: u16, patience: Duration) -> std::io::Result<TcpStream> {
    let deadline = Instant::now() + patience;
    loop {
        match TcpStream::connect(("127.0.0.1", port)) {
            Err(_) if Instant::now() < deadline => thread::sleep(POLL),
            result => return result,
        }
    }
}
