//! Remembers which addresses of a host name have worked.
//!
//! The memory belongs to the process, because most connections are short, and their clients share nothing else.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use parking_lot::Mutex;

/// Limits the memory where servers keep getting new addresses.
const MAX_ADDRESSES: usize = 4096;

static RANKS: Mutex<Ranks> = Mutex::new(Ranks {
    outcomes: 0,
    by_address: BTreeMap::new(),
});

#[derive(Default)]
pub(crate) struct Ranks {
    outcomes: i64,
    /// The number of the last outcome. Negative for a success.
    by_address: BTreeMap<SocketAddr, i64>,
}

/// Puts the latest success first and the latest failure last. Unknown addresses keep their order.
pub(crate) fn sort(addresses: &mut [SocketAddr]) {
    with_ranks(|ranks| addresses.sort_by_key(|it| ranks.by_address.get(it).copied().unwrap_or(0)));
}

/// Returns whether the last connection to `address` has succeeded.
pub(crate) fn has_worked(address: SocketAddr) -> bool {
    with_ranks(|ranks| ranks.by_address.get(&address).is_some_and(|it| *it < 0))
}

pub(crate) fn put_first(address: SocketAddr) {
    record(address, -1);
}

pub(crate) fn put_last(address: SocketAddr) {
    record(address, 1);
}

fn record(address: SocketAddr, sign: i64) {
    with_ranks(|ranks| {
        if ranks.by_address.len() >= MAX_ADDRESSES {
            ranks.by_address.clear();
        }
        ranks.outcomes = ranks.outcomes.saturating_add(1);
        let rank = sign * ranks.outcomes;
        ranks.by_address.insert(address, rank);
    });
}

fn with_ranks<T>(mut action: impl FnMut(&mut Ranks) -> T) -> T {
    #[cfg(all(test, feature = "embedded"))]
    {
        use crate::tests::simulator::{host, in_network};
        if let Some(result) = in_network(|it| action(it.ranks.entry(host()).or_default())) {
            return result;
        }
    }
    action(&mut RANKS.lock())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cluster::BrokerAddress;

    static NAMES: Mutex<BTreeMap<BrokerAddress, Vec<SocketAddr>>> = Mutex::new(BTreeMap::new());

    /// Returns a new name that resolves to `addresses`. They can have different ports.
    pub(crate) fn name_of(addresses: &[BrokerAddress]) -> BrokerAddress {
        let addresses = Vec::from_iter(addresses.iter().map(|it| it.to_string().parse().unwrap()));
        for address in &addresses {
            // An earlier test may have used the port.
            RANKS.lock().by_address.remove(address);
        }
        let mut names = NAMES.lock();
        let name = BrokerAddress::new(format!("name{}.test", names.len()), 1);
        names.insert(name.clone(), addresses);
        name
    }

    pub(crate) fn addresses_of(name: &BrokerAddress) -> Option<Vec<SocketAddr>> {
        NAMES.lock().get(name).cloned()
    }

    #[test]
    fn successes_come_first_and_failures_last() {
        let at = |port| SocketAddr::from(([127, 9, 9, 9], port));
        [2, 1].map(at).into_iter().for_each(put_last);
        [5, 6].map(at).into_iter().for_each(put_first);
        let mut addresses = [1, 2, 3, 4, 5, 6].map(at);
        sort(&mut addresses);
        assert_eq!(addresses, [6, 5, 3, 4, 2, 1].map(at));
    }
}
