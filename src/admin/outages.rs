//! Remembers the failures that have outlasted all retries, so that the groups of one command share one wait.
//!
//! Say that 200 groups need a silent broker. The first group waits until its retries are used up, and the others then
//! fail without a request. After a quick failure, such as a refused connection, the others still get one attempt.
//!
//! The first group always gets its retries. So a caller with one group is not affected, and a caller that repeats its
//! calls notices when the broker responds again.

use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};

use crate::cluster::BrokerAddress;
use crate::error::{Error, ErrorCode};
use crate::quoting::encode_name;

/// How long an outage affects other groups.
const MEMORY: Duration = Duration::from_secs(30);

/// The recent outages.
#[derive(Default)]
pub(super) struct Outages(HashMap<Cause, Outage>);

/// The part of a failure that other groups can meet too.
#[derive(PartialEq, Eq, Hash)]
enum Cause {
    Broker(BrokerAddress),
    /// The search for a coordinator has failed, with this code if a broker has sent one.
    Coordinator(Option<ErrorCode>),
}

struct Outage {
    /// The group that has used up its retries.
    group: String,
    /// `None` after a quick failure.
    silence: Option<Silence>,
    expiry: Instant,
}

/// The fields of an [`Error::Broker`] that has taken seconds. Other groups get the same ones.
#[derive(Clone, Copy)]
struct Silence {
    doing: &'static str,
    kind: io::ErrorKind,
}

impl Outages {
    /// Records the last `error` of a call for `group`, which has lasted from `began` until `now`.
    pub(super) fn record(&mut self, group: &str, error: &Error, began: Instant, now: Instant) {
        let Some(cause) = cause(error) else { return };
        if self.contains(group, error, now) {
            return;
        }
        // The wait for one silent broker can outlast the memory of another. If that expired, the groups would wait
        // for both brokers in turn. So the time of a wait does not count.
        self.0.retain(|_, it| began < it.expiry);
        let expiry = now + MEMORY;
        for other in self.0.values_mut() {
            other.expiry = expiry.min(other.expiry + (now - began));
        }
        let outage = Outage {
            group: group.to_owned(),
            silence: silence(error),
            expiry,
        };
        self.0.insert(cause, outage);
    }

    /// Ends the outage of a broker that has responded.
    pub(super) fn end(&mut self, address: &BrokerAddress) {
        self.0.remove(&Cause::Broker(address.clone()));
    }

    pub(super) fn has_silent_broker(&self, now: Instant) -> bool {
        self.0
            .values()
            .any(|it| it.silence.is_some() && now < it.expiry)
    }

    /// Returns whether the retries of another group have just ended with the same failure.
    pub(super) fn contains(&self, group: &str, error: &Error, now: Instant) -> bool {
        cause(error).is_some_and(|it| self.of_other_group(group, &it, now).is_some())
    }

    /// Repeats the failure of another group that has just waited in vain for the broker at `address`.
    pub(super) fn check(
        &self,
        group: &str,
        address: &BrokerAddress,
        now: Instant,
    ) -> Result<(), Error> {
        if let Some(outage) = self.of_other_group(group, &Cause::Broker(address.clone()), now)
            && let Some(Silence { doing, kind }) = outage.silence
        {
            let first = encode_name(&outage.group);
            let reason = format!("not tried again, because it has not responded for group {first}");
            return Err(Error::Broker {
                address: address.clone(),
                doing,
                source: io::Error::new(kind, reason),
            });
        }
        Ok(())
    }

    fn of_other_group(&self, group: &str, cause: &Cause, now: Instant) -> Option<&Outage> {
        let outage = self.0.get(cause)?;
        (outage.group != group && now < outage.expiry).then_some(outage)
    }
}

/// Returns whether a broker has failed in a way that takes seconds each time.
pub(super) fn is_silence(error: &Error) -> bool {
    silence(error).is_some()
}

fn silence(error: &Error) -> Option<Silence> {
    let Error::Broker { doing, source, .. } = error else {
        return None;
    };
    let kind = source.kind();
    let is_slow = matches!(
        kind,
        io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable
    );
    is_slow.then_some(Silence { doing, kind })
}

fn cause(error: &Error) -> Option<Cause> {
    match error {
        Error::Broker { address, .. } => Some(Cause::Broker(address.clone())),
        Error::Coordinator { code, .. } => Some(Cause::Coordinator(*code)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_silent_broker_fails_other_groups_for_a_time() {
        let (start, [address, _]) = (crate::sync::now(), addresses());
        for (kind, group, after, is_tried) in [
            (io::ErrorKind::TimedOut, "b", MEMORY / 2, false),
            (io::ErrorKind::TimedOut, "b", MEMORY, true),
            (io::ErrorKind::TimedOut, "a", MEMORY / 2, true),
            (io::ErrorKind::ConnectionRefused, "b", MEMORY / 2, true),
        ] {
            println!("{kind:?} {group} {after:?}");
            let mut outages = Outages::default();
            outages.record("a", &failure(&address, kind), start, start);
            let result = outages.check(group, &address, start + after);
            assert_eq!(result.is_ok(), is_tried);
        }
    }

    #[test]
    fn the_wait_for_another_broker_ends_no_outage() {
        let (start, [one, other]) = (crate::sync::now(), addresses());
        let (mut outages, later) = (Outages::default(), start + 2 * MEMORY);
        outages.record("a", &failure(&one, io::ErrorKind::TimedOut), start, start);
        outages.record("b", &failure(&other, io::ErrorKind::TimedOut), start, later);
        assert!(outages.check("c", &one, later).is_err());
        assert!(outages.check("c", &one, later + MEMORY).is_ok());
    }

    fn addresses() -> [BrokerAddress; 2] {
        ["a:1", "b:1"].map(|it| it.parse().unwrap())
    }

    fn failure(address: &BrokerAddress, kind: io::ErrorKind) -> Error {
        Error::Broker {
            address: address.clone(),
            doing: "connecting",
            source: kind.into(),
        }
    }
}
