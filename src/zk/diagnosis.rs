//! Finds out why no server opened the first session.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use std::{fmt, io};

use async_net::TcpStream;
use futures_lite::{AsyncReadExt, AsyncWriteExt, future};

use crate::cluster::BrokerAddress;
use crate::cluster::resolver::LATE_LOOKUP;
use crate::zk::addresses::{divide, join_reasons, time_out};
use crate::zk::error::OpenError;

/// A Kafka metadata request for an illegal topic, whose name ends with an empty line.
///
/// A Kafka broker responds to the request, an HTTP server to the line, and ZooKeeper closes the connection.
/// The line is inside the request because Kafka 0.9 would close the connection for a line after it.
const PROBE: &[u8] = b"\0\0\0\x15\0\x03\0\0kzc!\0\0\0\0\0\x01\0\x05?\r\n\r\n";

/// The correlation id of the request, which follows the size in the response.
const CORRELATION_ID: &[u8] = b"kzc!";

/// The last failure of each server.
#[derive(Debug, Default)]
pub(super) struct ConnectFailures(BTreeMap<String, Diagnosis>);

/// Why one server opened no session.
#[derive(Debug)]
enum Diagnosis {
    /// A retry may succeed.
    Failed(String),
    /// No lookup of its name has ended in time. A retry may succeed.
    LateLookup,
    /// The KDC is unavailable. A retry may succeed.
    NoTicket(String),
    /// Another kind of server uses the port, so retries are useless.
    OtherService(&'static str),
    /// The TLS handshake or the login failed, so retries are useless.
    Rejected(String),
}

impl ConnectFailures {
    /// Records a failure. Connects to the `addresses` of the server again if the cause is unknown.
    pub(super) async fn add(
        &mut self,
        server: &BrokerAddress,
        addresses: &[SocketAddr],
        error: OpenError,
        timeout: Duration,
    ) {
        let earlier = self.0.get(&server.to_string());
        let was_resolved = earlier.is_some_and(|it| !matches!(it, Diagnosis::LateLookup));
        let diagnosis = match error {
            // The server has failed after an earlier lookup, so a faster lookup would not help.
            OpenError::LateLookup if was_resolved => return,
            OpenError::LateLookup => Ok(Diagnosis::LateLookup),
            OpenError::Diagnosed(reason) => Ok(Diagnosis::Failed(reason)),
            OpenError::NoTicket(reason) => Ok(Diagnosis::NoTicket(reason)),
            OpenError::Rejected(reason) => Ok(Diagnosis::Rejected(reason)),
            _ => diagnose(addresses, timeout).await,
        };
        let diagnosis = match diagnosis {
            Ok(diagnosis) => diagnosis,
            // An earlier failure is more exact than a timeout, which may have been too short.
            Err(error) if error.kind() == io::ErrorKind::TimedOut && was_resolved => return,
            Err(error) => Diagnosis::Failed(reason(&error)),
        };
        self.0.insert(server.to_string(), diagnosis);
    }

    pub(super) fn has(&self, server: &BrokerAddress) -> bool {
        self.0.contains_key(&server.to_string())
    }

    /// Whether this server has rejected the TLS handshake or the login.
    pub(super) fn is_rejected(&self, server: &BrokerAddress) -> bool {
        matches!(
            self.0.get(&server.to_string()),
            Some(Diagnosis::Rejected(_))
        )
    }

    /// Returns the failures with advice. A failed login has its own advice.
    pub(super) fn with_advice(&self) -> String {
        let is_late = |it: &Diagnosis| matches!(it, Diagnosis::LateLookup);
        if self
            .0
            .values()
            .any(|it| matches!(it, Diagnosis::Rejected(_) | Diagnosis::NoTicket(_)))
        {
            self.to_string()
        } else if !self.0.values().any(is_late) {
            format!("{self}; check zookeeper.connect")
        } else if self.0.values().all(is_late) {
            format!("{self}; check the name servers, or raise zookeeper.connection.timeout.ms")
        } else {
            format!("{self}; check zookeeper.connect and the name servers")
        }
    }

    /// Whether retries are useless for all of the `servers`.
    pub(super) fn are_final(&self, servers: usize) -> bool {
        let is_final = |diagnosis: &Diagnosis| {
            matches!(
                diagnosis,
                Diagnosis::OtherService(_) | Diagnosis::Rejected(_)
            )
        };
        self.0.len() == servers && self.0.values().all(is_final)
    }
}

impl fmt::Display for ConnectFailures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("the connection broke");
        }
        for (number, (server, diagnosis)) in self.0.iter().enumerate() {
            let separator = if number == 0 { "" } else { "; " };
            match diagnosis {
                Diagnosis::Failed(reason)
                | Diagnosis::NoTicket(reason)
                | Diagnosis::Rejected(reason) => write!(f, "{separator}{server}: {reason}")?,
                Diagnosis::LateLookup => write!(f, "{separator}{server}: {LATE_LOOKUP}")?,
                Diagnosis::OtherService(service) => {
                    write!(f, "{separator}{server} {service}")?;
                }
            }
        }
        Ok(())
    }
}

/// Diagnoses each address of a server. Fails if none responds in time.
async fn diagnose(addresses: &[SocketAddr], timeout: Duration) -> io::Result<Diagnosis> {
    let deadline = Instant::now() + timeout;
    let mut errors = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        let remaining = deadline.saturating_duration_since(Instant::now());
        match find_service(*address, divide(remaining, addresses.len() - index)).await {
            Ok(service) => return Ok(Diagnosis::OtherService(service)),
            Err(error) => errors.push((*address, error)),
        }
    }
    if errors
        .iter()
        .all(|(_, it)| it.kind() == io::ErrorKind::TimedOut)
    {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let reasons = Vec::from_iter(errors.iter().map(|(at, error)| (*at, reason(error))));
    Ok(Diagnosis::Failed(join_reasons(&reasons)))
}

/// Returns a text about the other kind of server at `address`.
async fn find_service(address: SocketAddr, timeout: Duration) -> io::Result<&'static str> {
    let deadline = Instant::now() + timeout;
    let connect = TcpStream::connect(address);
    let mut stream = future::or(connect, time_out(deadline)).await?;
    let mut response = Vec::new();
    let exchange = async {
        stream.write_all(PROBE).await?;
        // A TLS alert has 7 bytes.
        stream.take(8).read_to_end(&mut response).await
    };
    future::or(exchange, time_out(deadline)).await?;
    match response.as_slice() {
        [] => Err(io::ErrorKind::UnexpectedEof.into()),
        [_, _, _, _, id @ ..] if id == CORRELATION_ID => Ok("is a Kafka broker, not ZooKeeper"),
        // An HTTP/0.9 response is a page without a header.
        [b'H', b'T', b'T', b'P', ..] | [b'<', ..] => Ok("is an HTTP server, not ZooKeeper"),
        [0x15, 3, ..] => Ok("requires TLS; set zookeeper.ssl.client.enable to true"),
        _ => Err(io::Error::other("the response is not from ZooKeeper")),
    }
}

fn reason(error: &io::Error) -> String {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, TimedOut, UnexpectedEof};
    match error.kind() {
        TimedOut => String::from("no response"),
        BrokenPipe | ConnectionReset | UnexpectedEof => String::from(
            "the server closed the connection: it has no quorum, has too many connections from this host (maxClientCnxns), \
             requires TLS (zookeeper.ssl.client.enable), or is not ZooKeeper",
        ),
        _ => error.to_string(),
    }
}
