//! Recognises the brokers of another cluster.
//!
//! A client follows a cluster that was wiped, once no broker of the old one responds. With ZooKeeper, `/cluster/id`
//! must have the new id. Without ZooKeeper, every bootstrap server that responds must report the new id. They must also
//! outnumber the unreachable bootstrap servers that were brokers of the old cluster: two of three suffice, but one does
//! not. The client does not follow while a broker rejects its login, or while another address of the same name is
//! silent.

use std::collections::HashMap;
use std::error::Error as _;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress};
use crate::error::Error;
use crate::events::ReportedReasons;

/// The id of the cluster that a client belongs to (KIP-78). Clones share it.
///
/// Addresses pass from one cluster to another, and both can have a topic of the same name.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterIdentity(Arc<Mutex<KnownCluster>>);

#[derive(Debug, Default)]
struct KnownCluster {
    id: Option<String>,
    reported: ReportedReasons,
    /// The brokers in the last response of each bootstrap server.
    listed: HashMap<BrokerAddress, Vec<Broker>>,
}

/// A broker of another cluster, at an address that was expected to lead to ours.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "this broker belongs to cluster {found:?}, but the client to cluster {expected:?}; \
     if this persists, check bootstrap.servers and the advertised.listeners of both clusters"
)]
pub(crate) struct ForeignBroker {
    pub(crate) address: BrokerAddress,
    pub(crate) found: String,
    expected: String,
}

impl ClusterIdentity {
    /// Returns `None` until the id is known. Brokers before 0.10.1 have none.
    pub(crate) fn id(&self) -> Option<String> {
        self.0.lock().id.clone()
    }

    /// Sets the id, unless one is known.
    pub(crate) fn learn(&self, id: Option<&str>) {
        let mut known = self.0.lock();
        if known.id.is_none() {
            known.id = id.filter(|it| !it.is_empty()).map(str::to_owned);
        }
    }

    /// Records the brokers that a bootstrap server has listed.
    pub(crate) fn on_listed(&self, server: &BrokerAddress, listed: &[Broker]) {
        self.0.lock().listed.insert(server.clone(), listed.to_vec());
    }

    /// Returns whether `server` is a bootstrap server, and another name of the only one of the `listed` brokers.
    pub(crate) fn is_alias(&self, server: &Broker, listed: &[Broker]) -> bool {
        let known = self.0.lock();
        let of_server = known.listed.get(&server.address);
        server.is_bootstrap() && listed.len() == 1 && of_server.is_some_and(|it| it == listed)
    }

    /// Fails if the broker at `address` has reported another id. Warns once for each such broker.
    ///
    /// The error is a refused connection, because no broker of this cluster listens there.
    pub(crate) fn check(&self, address: &BrokerAddress, found: Option<&str>) -> Result<(), Error> {
        self.learn(found);
        let found = found.filter(|it| !it.is_empty());
        let Some((expected, found)) = self.id().zip(found).filter(|(ours, it)| ours != it) else {
            return Ok(());
        };
        let foreign = ForeignBroker {
            address: address.clone(),
            found: found.to_owned(),
            expected,
        };
        let warning = format!("not using {address}: {foreign}");
        if self.0.lock().reported.is_new(&warning) {
            warn!("{warning}");
        }
        Err(Error::Broker {
            address: address.clone(),
            doing: "connecting",
            source: io::Error::new(ErrorKind::ConnectionRefused, foreign),
        })
    }

    /// Changes to the cluster of `successor`, unless another thread has changed the id since its response.
    pub(crate) fn follow(&self, successor: &ForeignBroker) {
        let (old, new) = (&successor.expected, &successor.found);
        let mut known = self.0.lock();
        if known.id.as_ref() == Some(old) {
            known.id = Some(new.clone());
            known.reported = ReportedReasons::default();
            drop(known);
            warn!("no broker of cluster {old:?} responds; continuing in cluster {new:?}");
        }
    }
}

impl ForeignBroker {
    /// Returns the brokers of other clusters among `failures`. Empty if a broker that may be ours has rejected a login.
    pub(crate) fn among<'a>(failures: impl Iterator<Item = &'a Error> + Clone) -> Vec<Self> {
        if failures.clone().any(Error::is_rejection) {
            return Vec::new();
        }
        failures.filter_map(Self::of).collect()
    }

    /// Returns the broker that [`ClusterIdentity::check`] has refused with `error`.
    pub(crate) fn of(error: &Error) -> Option<Self> {
        let source: &io::Error = error.source()?.downcast_ref()?;
        source.get_ref()?.downcast_ref().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_id_is_foreign() {
        let (identity, address) = (ClusterIdentity::default(), BrokerAddress::new("b", 1));
        for id in [None, Some(""), Some("home"), None, Some(""), Some("home")] {
            identity.check(&address, id).unwrap();
        }
        let error = identity.check(&address, Some("other")).unwrap_err();
        assert!(error.is_retriable());
        assert!(error.chain().contains(r#"belongs to cluster "other""#));
        assert_eq!(ForeignBroker::of(&error).unwrap().found, "other");
    }

    #[test]
    fn a_late_response_does_not_change_the_id_again() {
        let (identity, address) = (ClusterIdentity::default(), BrokerAddress::new("b", 1));
        identity.learn(Some("old"));
        let refused = |id| ForeignBroker::of(&identity.check(&address, Some(id)).unwrap_err());
        for successor in [refused("new"), refused("other")] {
            identity.follow(&successor.unwrap());
        }
        assert_eq!(identity.id().as_deref(), Some("new"));
    }
}
