//! Relays the connections of one member to ZooKeeper, so that they can be cut.

use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::{io, thread};

use parking_lot::Mutex;

/// A port that leads to ZooKeeper. Its threads end after the drop.
pub(super) struct ZooKeeperLink {
    pub(super) address: SocketAddr,
    state: Arc<Mutex<RelayState>>,
}

#[derive(Default)]
struct RelayState {
    is_cut: bool,
    /// The sockets to the member.
    clients: Vec<Arc<TcpStream>>,
}

impl ZooKeeperLink {
    pub(super) fn start(zookeeper_port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let state: Arc<Mutex<RelayState>> = Arc::default();
        let link = Arc::downgrade(&state);
        start_thread(move || {
            while let (Ok((client, _)), Some(state)) = (listener.accept(), link.upgrade()) {
                // A failure closes the socket, and the member connects again.
                let _ = state.lock().relay(client, zookeeper_port);
            }
        })?;
        Ok(Self { address, state })
    }

    pub(super) fn is_cut(&self) -> bool {
        self.state.lock().is_cut
    }

    /// Closes all connections and refuses new ones, or accepts them again.
    pub(super) fn set_cut(&self, is_cut: bool) {
        let mut state = self.state.lock();
        state.is_cut = is_cut;
        if is_cut {
            state.clients.drain(..).for_each(|client| close(&client));
        }
    }
}

impl Drop for ZooKeeperLink {
    fn drop(&mut self) {
        self.set_cut(true);
        // Wakes the thread in `accept`, which ends because its state is gone.
        self.state = Arc::default();
        let _ = TcpStream::connect(self.address);
    }
}

impl RelayState {
    fn relay(&mut self, client: TcpStream, zookeeper_port: u16) -> io::Result<()> {
        if self.is_cut {
            return Ok(());
        }
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, zookeeper_port))?;
        let (client, server) = (Arc::new(client), Arc::new(server));
        self.clients.retain(|it| Arc::strong_count(it) > 1);
        self.clients.push(Arc::clone(&client));
        for (from, to) in [(client.clone(), server.clone()), (server, client)] {
            to.set_nodelay(true)?;
            start_thread(move || {
                let _ = io::copy(&mut &*from, &mut &*to);
                close(&to);
            })?;
        }
        Ok(())
    }
}

fn start_thread(body: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let thread = thread::Builder::new().name(String::from("zookeeper-link"));
    thread.spawn(body).map(drop)
}

fn close(socket: &TcpStream) {
    // Fails if the peer has closed it first.
    let _ = socket.shutdown(Shutdown::Both);
}
