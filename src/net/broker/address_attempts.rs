//! Divides the time for a connection among the addresses of a host name.
//!
//! An address that has sent a byte gets the whole `socket.timeout.ms` for its handshake and login. Only a rejected
//! password or token ends the attempt, because more logins could lock the account.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::cluster::address_order;
use crate::error::Error;
use crate::net::broker::cluster_identity::ForeignBroker;
use crate::net::broker::transport::is_timeout;
use crate::sync;

/// The operation in the error for an address that accepts no connection.
pub(super) const CONNECTING: &str = "connecting";

/// How long an address may stay silent while another one has not been tried.
const FIRST_ATTEMPT: Duration = Duration::from_secs(3);

/// Many addresses must not make an attempt too short for the first byte of a distant broker.
const SHORTEST_ATTEMPT: Duration = Duration::from_secs(1);
const _: () = assert!(SHORTEST_ATTEMPT.as_millis() < FIRST_ATTEMPT.as_millis());

/// The addresses that one connection can still try.
///
/// Each address first gets a short time for its first byte, so that a silent one delays little. Those that were too
/// slow for it then share the remaining time.
pub(super) struct AddressAttempts {
    untried: VecDeque<SocketAddr>,
    slow: VecDeque<SocketAddr>,
    deadline: Instant,
    shortest: Duration,
    /// The failure that best explains why no address works.
    failure: Option<Error>,
}

/// One attempt to connect.
#[derive(Clone, Copy)]
pub(super) struct AddressAttempt {
    pub(super) target: SocketAddr,
    pub(super) timeout: Duration,
    /// Whether no other address follows after a failure.
    pub(super) is_last: bool,
    is_first: bool,
}

impl AddressAttempts {
    pub(super) fn new(mut targets: Vec<SocketAddr>, deadline: Instant) -> Self {
        address_order::sort(&mut targets);
        Self {
            untried: targets.into(),
            slow: VecDeque::new(),
            deadline,
            shortest: SHORTEST_ATTEMPT.min((deadline - sync::now()) / 2),
            failure: None,
        }
    }

    /// Returns `None` when all addresses have failed, or the time is over.
    pub(super) fn next_attempt(&mut self) -> Option<AddressAttempt> {
        let remaining = self.deadline.saturating_duration_since(sync::now());
        if remaining.is_zero() && self.failure.is_some() {
            return None;
        }
        let count = u32::try_from(self.untried.len() + self.slow.len()).unwrap_or(u32::MAX);
        let is_first = !self.untried.is_empty();
        let target = self.untried.pop_front().or_else(|| self.slow.pop_front())?;
        let (time_for_each, is_last) = (
            (remaining / count).max(self.shortest).min(remaining),
            count == 1,
        );
        let is_short = is_first && !is_last;
        Some(AddressAttempt {
            target,
            timeout: time_for_each.min(if is_short { FIRST_ATTEMPT } else { remaining }),
            is_last,
            is_first,
        })
    }

    /// Records why `attempt` has failed.
    pub(super) fn on_failure(&mut self, attempt: AddressAttempt, error: Error) {
        if !attempt.is_last {
            debug!("at {}: {}", attempt.target, error.chain());
        }
        if !matches!(error, Error::Closed) {
            address_order::put_last(attempt.target);
        }
        if is_final(&error) {
            (self.untried, self.slow) = Default::default();
        } else if is_timeout(&error) && attempt.is_first && !attempt.is_last {
            self.slow.push_back(attempt.target);
        }
        let earlier = self.failure.take().filter(|it| weight(it) > weight(&error));
        self.failure = earlier.or(Some(error));
    }

    /// Returns `None` for a name without addresses.
    pub(super) fn into_failure(self) -> Option<Error> {
        self.failure
    }
}

/// Whether no other address may be tried. Another login with a wrong password could lock the account.
pub(super) fn is_final(error: &Error) -> bool {
    match error {
        // A closed connection looks like a broker of 0.9 that rejects the ticket.
        Error::Authentication { mechanism, .. } => *mechanism != "GSSAPI",
        error => matches!(error, Error::Closed),
    }
}

/// Callers wait longer after a timeout, and conclude from a refused connection that no broker runs.
fn weight(error: &Error) -> u8 {
    match error {
        _ if is_final(error) => 6,
        // Only this error shows that the cluster may have been wiped.
        _ if ForeignBroker::of(error).is_some() => 2,
        Error::Broker { doing, source, .. } if *doing == CONNECTING => match source.kind() {
            ErrorKind::TimedOut | ErrorKind::HostUnreachable => 3,
            ErrorKind::ConnectionRefused => 1,
            // For example, this host has no IPv6.
            _ => 0,
        },
        _ if is_timeout(error) => 5,
        _ => 4,
    }
}
