//! Remembers failures of coordinators, so that many groups do not each wait for the same broker.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::error::Error;

/// How long other groups get no retries after the same failure.
const MEMORY: Duration = Duration::from_secs(30);

/// The failures that have outlasted all retries, each with its group and time.
#[derive(Default)]
pub(super) struct Outages(BTreeMap<String, (String, Instant)>);

impl Outages {
    pub(super) fn record(&mut self, group: &str, error: &Error, now: Instant) {
        self.0.retain(|_, (_, at)| now < *at + MEMORY);
        if let Some(cause) = cause(error) {
            self.0.entry(cause).or_insert((group.to_owned(), now));
        }
    }

    /// Returns whether the retries of another group have just ended with the same failure.
    pub(super) fn contains(&self, group: &str, error: &Error, now: Instant) -> bool {
        let known = cause(error).and_then(|it| self.0.get(&it));
        known.is_some_and(|(first, at)| first != group && now < *at + MEMORY)
    }
}

fn cause(error: &Error) -> Option<String> {
    match error {
        Error::Broker { address, .. } => Some(address.to_string()),
        Error::Coordinator { code, .. } => Some(format!("{code:?}")),
        _ => None,
    }
}
