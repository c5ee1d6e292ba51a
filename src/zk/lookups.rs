//! Resolves the names of the servers. One name can have the addresses of several servers.
//!
//! If the first name server is silent, each lookup takes 5 s, which is longer than an attempt to connect. So a late
//! lookup keeps running while we try the other hosts, and the next attempt at its host uses the result.
//!
//! One lost packet also delays a lookup by 5 s, which is longer than the lease. So an attempt that finds no result
//! starts another lookup, and uses the first result.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use async_channel::{Receiver, Sender};
use async_io::Timer;
use futures_lite::future;

use crate::cluster::resolver::{self, LookupResult};
use crate::cluster::{BrokerAddress, address_order};
use crate::zk::error::OpenError;

/// The lookups since the last connection.
#[derive(Default)]
pub(super) struct Lookups {
    /// For each host with late lookups, a channel that holds their first result.
    late: BTreeMap<BrokerAddress, (Sender<LookupResult>, Receiver<LookupResult>)>,
    last_addresses: BTreeMap<BrokerAddress, Vec<SocketAddr>>,
}

impl Lookups {
    /// Returns the addresses in the order in which to try them. Each result serves once, because a server can move.
    pub(super) async fn resolve(
        &mut self,
        server: &BrokerAddress,
        deadline: Instant,
    ) -> Result<Vec<SocketAddr>, OpenError> {
        let lookup = async {
            let result = self.look_up(server).await;
            result.map_err(|error| OpenError::Diagnosed(error.to_string()))
        };
        let late = async {
            Timer::at(deadline).await;
            Err(OpenError::LateLookup)
        };
        let mut addresses = future::or(lookup, late).await?;
        if addresses.is_empty() {
            return Err(OpenError::Diagnosed("host has no address".into()));
        }
        address_order::sort(&mut addresses);
        self.last_addresses
            .insert(server.clone(), addresses.clone());
        Ok(addresses)
    }

    /// Returns the addresses that were tried last. The diagnosis of a failure has no time for another slow lookup.
    pub(super) fn last_addresses(&self, server: &BrokerAddress) -> &[SocketAddr] {
        self.last_addresses.get(server).map_or(&[], Vec::as_slice)
    }

    /// Waits for a late or a new lookup of `server`. If the caller stops waiting, their channel stays in `late`.
    async fn look_up(&mut self, server: &BrokerAddress) -> LookupResult {
        if let Some(addresses) = resolver::without_lookup(server) {
            return Ok(addresses);
        }
        let channel = self.late.entry(server.clone());
        let (sender, results) = channel.or_insert_with(|| async_channel::bounded(1)).clone();
        if results.is_empty() {
            resolver::start(server, move |result| drop(sender.try_send(result)))?;
        }
        let result = results.recv().await;
        self.late.remove(server);
        result.map_err(io::Error::other)?
    }
}
