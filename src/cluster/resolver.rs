//! Looks up host names in other threads, because the system's resolver has no timeout and cannot be cancelled.
//!
//! The client keeps the result of a slow lookup for its next attempt, so a running member connects again.

use std::net::{SocketAddr, ToSocketAddrs};
use std::{io, thread};

use crate::cluster::BrokerAddress;

/// The reason in an error if the caller has stopped waiting for a lookup.
pub(crate) const LATE_LOOKUP: &str = "host name not resolved in time";

pub(crate) type LookupResult = io::Result<Vec<SocketAddr>>;

/// Returns the addresses of a host that needs no lookup, because it is an IP address.
pub(crate) fn without_lookup(name: &BrokerAddress) -> Option<Vec<SocketAddr>> {
    #[cfg(test)]
    if let Some(addresses) = crate::cluster::address_order::tests::addresses_of(name) {
        return Some(addresses);
    }
    let ip = name.host.parse().ok()?;
    Some(vec![SocketAddr::new(ip, name.port)])
}

/// Looks `name` up in a detached thread, which then calls `on_result`.
pub(crate) fn start(
    name: &BrokerAddress,
    on_result: impl FnOnce(LookupResult) + Send + 'static,
) -> io::Result<()> {
    #[cfg(all(test, feature = "embedded"))]
    if let Some((result, time)) = crate::tests::simulator::look_up(name) {
        crate::tests::simulator::spawn_after(time, move || on_result(result));
        return Ok(());
    }
    let name = name.clone();
    thread::Builder::new()
        // Without the host: a peer chooses it, and a zero byte in a thread name panics.
        .name(String::from("resolver"))
        .spawn(move || on_result(look_up(&name)))
        .map(drop)
}

fn look_up(name: &BrokerAddress) -> LookupResult {
    #[cfg(all(test, feature = "embedded"))]
    if let Some(result) = tests::look_up(name) {
        return result;
    }
    let addresses = (name.host.as_str(), name.port).to_socket_addrs()?;
    Ok(addresses.collect())
}

#[cfg(test)]
#[cfg(feature = "embedded")]
pub(crate) mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    type Lookup = Arc<dyn Fn() -> LookupResult + Send + Sync>;

    static NAMES: Mutex<BTreeMap<BrokerAddress, Lookup>> = Mutex::new(BTreeMap::new());

    /// Returns a new name, for which `lookup` replaces the system's resolver. It may block.
    pub(crate) fn name_with(
        lookup: impl Fn() -> LookupResult + Send + Sync + 'static,
    ) -> BrokerAddress {
        let mut names = NAMES.lock();
        let name = BrokerAddress::new(format!("lookup{}.test", names.len()), 1);
        names.insert(name.clone(), Arc::new(lookup));
        name
    }

    pub(super) fn look_up(name: &BrokerAddress) -> Option<LookupResult> {
        let lookup = NAMES.lock().get(name).cloned()?;
        Some(lookup())
    }
}
