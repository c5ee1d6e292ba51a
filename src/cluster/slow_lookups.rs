//! Remembers the addresses of a broker for a short time, if their lookup was slow.
//!
//! Some connections get only a few seconds, such as those for the lag, or to the coordinator of a short session. If the
//! first name server is silent, each lookup takes 5 s, so they would fail forever. With this memory, the next attempt
//! succeeds. An attempt that has time for its own lookup uses no old result, because a broker can move, and a silent
//! old address would take all that time.
//!
//! The memory belongs to the process, like that of `address_order`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::sync;

/// A lookup is slow from this duration on. The shortest attempts to connect have about a second.
pub(crate) const SLOW: Duration = Duration::from_millis(500);

/// How long a result is used. Java keeps each result for that long by default.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(30);

static RESULTS: Mutex<SlowLookups> = Mutex::new(BTreeMap::new());

pub(crate) type SlowLookups = BTreeMap<BrokerAddress, SlowLookup>;

pub(crate) struct SlowLookup {
    addresses: Vec<SocketAddr>,
    duration: Duration,
    ended: Instant,
}

/// Returns the result of a recent lookup, if another one would take at least half the `timeout` of an attempt.
pub(crate) fn get(name: &BrokerAddress, timeout: Duration) -> Option<Vec<SocketAddr>> {
    let now = sync::now();
    with_results(|results| {
        results.retain(|_, it| now < it.ended + MAX_AGE);
        let lookup = results.get(name).filter(|it| it.duration >= timeout / 2)?;
        Some(lookup.addresses.clone())
    })
}

/// Keeps the result of a lookup that has just ended, if it was slow. A quick one only drops the older result.
pub(crate) fn record(name: &BrokerAddress, addresses: &[SocketAddr], began: Instant) {
    let ended = sync::now();
    let duration = ended - began;
    with_results(|results| {
        if duration >= SLOW {
            let lookup = SlowLookup {
                addresses: addresses.to_vec(),
                duration,
                ended,
            };
            results.insert(name.clone(), lookup);
        } else {
            results.remove(name);
        }
    });
}

/// Drops the result with which a failed attempt to connect `began`, because the broker may have moved.
///
/// A result that has arrived during the attempt stays, because the wait for it may have left too little time.
pub(crate) fn on_failure(name: &BrokerAddress, began: Instant) {
    with_results(|results| {
        if results.get(name).is_some_and(|it| it.ended <= began) {
            results.remove(name);
        }
    });
}

fn with_results<T>(mut action: impl FnMut(&mut SlowLookups) -> T) -> T {
    #[cfg(all(test, feature = "embedded"))]
    {
        use crate::tests::simulator::{host, in_network};
        if let Some(result) = in_network(|it| action(it.slow_lookups.entry(host()).or_default())) {
            return result;
        }
    }
    action(&mut RESULTS.lock())
}
