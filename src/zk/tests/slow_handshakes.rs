//! Servers whose handshake takes longer than an attempt to connect, and silent ones.

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::unbounded;
use parking_lot::Mutex;

use crate::support::{repeat_after_stall, wait_until};
use crate::zk::tests::servers::ServerKind;
use crate::zk::tests::{Connected, LIMIT, await_session, config, read_frame};
use crate::zk::{SessionEvent, ZkClient};

const SESSION: Duration = Duration::from_secs(3);

/// A handshake has two responses. With this delay, they outlast the 750 ms that each of three hosts gets.
const SLOW: Duration = Duration::from_millis(400);

/// With this delay, even the first response is late. The handshake and a heartbeat outlast the lease of 2250 ms.
const VERY_SLOW: Duration = Duration::from_millis(770);

#[test]
fn three_slow_servers_resume_the_session() {
    repeat_after_stall(|| {
        let server = ServerKind::Embedded.start();
        let relays = [(); 3].map(|()| DelayingRelay::start(server.port()));
        let hosts = relays.each_ref().map(|it| it.address.as_str()).join(",");
        let (_client, events) = connect(&hosts, SESSION);
        relays.iter().for_each(|it| it.delay(SLOW));
        relays.iter().for_each(DelayingRelay::close_connections);
        await_session(&events, SessionEvent::Reconnected);
    });
}

#[test]
fn a_link_survives_a_handshake_that_uses_up_the_lease() {
    repeat_after_stall(|| {
        let server = ServerKind::Embedded.start();
        let relay = DelayingRelay::start(server.port());
        let (client, events) = connect(&relay.as_three_hosts(), SESSION);
        let session_ends = last_contact(&client) + SESSION;
        relay.delay(VERY_SLOW);
        relay.close_connections();
        await_session(&events, SessionEvent::Reconnected);
        // Within the session, a longer attempt would take the time of the other hosts.
        assert!(relay.last_accepted() >= session_ends);
        wait_until(LIMIT, "a link that lasts until its heartbeat", || {
            events.try_iter().for_each(drop);
            let was_connected = client.is_connected();
            let before = last_contact(&client);
            wait_until(LIMIT, "a contact", || last_contact(&client) > before);
            was_connected && events.is_empty()
        });
    });
}

#[test]
fn a_long_connection_timeout_reaches_a_slow_server() {
    let server = ServerKind::Embedded.start();
    let relay = DelayingRelay::start(server.port());
    relay.delay(SLOW);
    connect(&relay.as_three_hosts(), SESSION);
}

#[test]
fn the_first_lease_counts_from_after_a_slow_handshake() {
    repeat_after_stall(|| {
        let server = ServerKind::Embedded.start();
        let relay = DelayingRelay::start(server.port());
        let session = SESSION * 2;
        let delay = session / 5;
        relay.delay(delay);
        let (client, _events) = connect(&relay.address, session);
        let contact = last_contact(&client);
        assert!(contact >= relay.last_accepted() + 2 * delay);
        // The lease must count from a request, because the server may have received it at once.
        assert!(contact.elapsed() >= delay);
    });
}

#[test]
fn a_server_that_has_refused_gets_the_usual_time() {
    let mut server = ServerKind::Embedded.start();
    let relay = DelayingRelay::start(server.port());
    let (client, events) = connect(&relay.as_three_hosts(), SESSION);
    server.kill();
    await_session(&events, SessionEvent::Disconnected);
    wait_until(LIMIT, "several refusals after the session timeout", || {
        last_contact(&client).elapsed() > SESSION * 3 / 2
    });
    relay.delay(VERY_SLOW);
    relay.close_connections();
    server.restart();
    wait_until(LIMIT, "the handshake after one that was cut off", || {
        relay.state.lock().clients.len() >= 2
    });
}

/// zookeeper-client limits the silence in its own steps. These steps come before them.
#[test]
#[cfg(feature = "security")]
fn a_silent_server_gets_no_long_attempt_for_tls_or_a_login() {
    use async_io::Timer;
    use futures_lite::future;

    use crate::config::ConsumerConfig;
    use crate::support::security_fixture;
    use crate::zk::ZkConfig;
    use crate::zk::session::ZkSession;
    use crate::zk::socket_link::open;

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let server = address.to_string().parse().unwrap();
    let plain = ConsumerConfig::builder()
        .zookeeper_connect(address.to_string())
        .group_id("g");
    let store = security_fixture("stores/test-ca.pem");
    let tls = plain
        .clone()
        .set("zookeeper.client.secure", "true")
        .set("zookeeper.ssl.trustStore.location", store);
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let jaas = format!("{module} required username=\"alice\" password=\"secret\";");
    let login = plain.clone().set("zookeeper.sasl.jaas.config", jaas);
    for (label, builder) in [("plain", plain), ("TLS", tls), ("login", login)] {
        let mut config = ZkConfig::of(&builder.build().unwrap());
        config.session_timeout = Duration::from_secs(2);
        let (session, _events) = ZkSession::new(config).unwrap();
        repeat_after_stall(|| {
            let opening = Box::pin(open(&server, address, &session, None, 1, LIMIT));
            let too_late = async {
                Timer::after(session.timeout() * 9 / 10).await;
                false
            };
            let fails = future::or(async { opening.await.is_err() }, too_late);
            assert!(async_io::block_on(session.executor.run(fails)), "{label}");
        });
    }
}

fn connect(hosts: &str, session: Duration) -> Connected {
    ZkClient::connect(config(hosts, session, LIMIT)).unwrap()
}

fn last_contact(client: &ZkClient) -> Instant {
    client.lease_ends() - client.session_timeout() * 3 / 4
}

/// Passes requests on at once, and each response after a delay.
struct DelayingRelay {
    address: String,
    state: Arc<Mutex<RelayState>>,
}

#[derive(Default)]
struct RelayState {
    /// The delay of new connections.
    delay: Duration,
    clients: Vec<TcpStream>,
    last_accepted: Option<Instant>,
    is_dropped: bool,
}

impl DelayingRelay {
    fn start(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let state = Arc::new(Mutex::new(RelayState::default()));
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut state = shared.lock();
                if state.is_dropped {
                    return;
                }
                let Ok(server) = TcpStream::connect(("127.0.0.1", port)) else {
                    continue;
                };
                state.last_accepted = Some(Instant::now());
                state.clients.push(client.try_clone().unwrap());
                let delay = state.delay;
                thread::spawn(move || forward(client, server, delay));
            }
        });
        Self { address, state }
    }

    /// Returns a value of `zookeeper.connect` with the short attempts of three hosts, but without their long rounds.
    fn as_three_hosts(&self) -> String {
        [self.address.as_str(); 3].join(",")
    }

    fn last_accepted(&self) -> Instant {
        self.state.lock().last_accepted.unwrap()
    }

    fn delay(&self, delay: Duration) {
        self.state.lock().delay = delay;
    }

    fn close_connections(&self) {
        for client in self.state.lock().clients.drain(..) {
            let _ = client.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for DelayingRelay {
    fn drop(&mut self) {
        self.state.lock().is_dropped = true;
        let _ = TcpStream::connect(&self.address);
    }
}

fn forward(mut client: TcpStream, mut server: TcpStream, delay: Duration) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from, mut to) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
    let (sender, responses) = unbounded();
    thread::spawn(move || {
        while let Ok(frame) = read_frame(&mut server) {
            let _ = sender.send((Instant::now() + delay, frame));
        }
    });
    for (due, frame) in responses {
        thread::sleep(due - Instant::now());
        client.write_all(&frame)?;
    }
    client.shutdown(Shutdown::Both)
}
