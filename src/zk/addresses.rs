//! Divides the time of a host among its addresses, and joins their failures.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use async_io::Timer;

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
