//! Resolves the name of a server, which can have the addresses of several servers.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use async_io::Timer;
use futures_lite::future;

use crate::cluster::{BrokerAddress, address_order};

/// Returns the addresses in the order in which to try them.
pub(super) async fn resolve(
    server: &BrokerAddress,
    deadline: Instant,
) -> io::Result<Vec<SocketAddr>> {
    let lookup = async {
        #[cfg(test)]
        if let Some(addresses) = address_order::tests::addresses_of(server) {
            return Ok(addresses);
        }
        async_net::resolve((server.host.as_str(), server.port)).await
    };
    let mut addresses = future::or(lookup, time_out(deadline)).await?;
    if addresses.is_empty() {
        return Err(io::Error::other("host has no address"));
    }
    address_order::sort(&mut addresses);
    Ok(addresses)
}

/// Returns one of `parts` equal parts of `time`.
pub(super) fn divide(time: Duration, parts: usize) -> Duration {
    time / u32::try_from(parts).unwrap_or(u32::MAX).max(1)
}

/// Joins the reasons why addresses have failed. Names the addresses only if there are several.
pub(super) fn join_reasons(reasons: &[(SocketAddr, String)]) -> String {
    if let [(_, reason)] = reasons {
        return reason.clone();
    }
    let each = reasons
        .iter()
        .map(|(at, reason)| format!("at {at}: {reason}"));
    Vec::from_iter(each).join("; ")
}

pub(super) async fn time_out<T>(deadline: Instant) -> io::Result<T> {
    Timer::at(deadline).await;
    Err(io::ErrorKind::TimedOut.into())
}
