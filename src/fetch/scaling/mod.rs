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
//!
//! `ScalingRule` gives a broker up to three further fetchers, and a member up to 16, when all of this holds:
//!
//! - The fastest TCP handshake took at least 1 ms, or the fastest response 10 ms, as through a local proxy.
//! - The broker does not throttle the member.
//! - The fetcher is busy with large responses of at least 64 KiB a second, and the streams wait for them.
//! - Several partitions have a backlog, for which one connection would need more than a second.
//!
//! The rule decides between two responses, so the first one of such a backlog is limited to 3 MiB, from Kafka 0.10.1
//! on.
//!
//! The further fetchers end when one connection could have carried their load for two seconds, at a throttle time, or
//! when one of them fails. After an attempt without gain, the next one follows after 10 s, and that pause doubles up to
//! ten minutes.
//!
//! If the broker rejects one of their connections, the member continues with one fetcher, and retries after five
//! minutes or more. It also ends the further fetchers when it cannot open a connection that it needs.

mod backlog;
mod further_fetchers;
mod load_meter;
mod scaling_rule;

pub(crate) use further_fetchers::FurtherFetchers;
pub(crate) use load_meter::{LoadMeter, ScalingRules};
