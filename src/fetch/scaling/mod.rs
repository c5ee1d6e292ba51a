//! Gives a distant broker further fetchers during a backlog, unless `num.consumer.fetchers` is set.
//!
//! In one round trip, a connection carries at most the broker's send buffer, even for a large request.
//!
//! ```text
//!  Fetcher ---> LoadMeter ---> ScalingRule <--- FurtherFetchers <--- LeaderFinder
//! ```
//!
//! - `scaling_rule`: when a broker needs further fetchers, and when they end
//! - `load_meter`: passes the responses of a fetcher to that rule
//! - `backlog`: the messages that remain to be fetched
//! - `further_fetchers`: opens the connections, owns the threads, and moves partitions

mod backlog;
mod further_fetchers;
mod load_meter;
mod scaling_rule;

pub(crate) use further_fetchers::FurtherFetchers;
pub(crate) use load_meter::{LoadMeter, ScalingRules};
