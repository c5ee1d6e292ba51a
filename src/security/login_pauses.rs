//! Limits the rate of failed logins, which could lock the account.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::security::login::Mechanism;
use crate::sync;

const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_mins(1);

/// A failed handshake or login, with its cause and what to do.
#[derive(Clone)]
pub(crate) enum Rejection {
    Tls(String),
    Login(Mechanism, String),
}

/// The pause before the next connection to each broker, which doubles with each rejected retry.
#[derive(Default)]
pub(crate) struct LoginPauses(Mutex<HashMap<BrokerAddress, LoginPause>>);

struct LoginPause {
    rejection: Rejection,
    start: Instant,
    length: Duration,
    /// The admitted retries that have not doubled the length yet.
    retries: u32,
}

impl LoginPauses {
    /// Repeats the last error during a pause. Admits only one caller after it.
    pub(crate) fn admit(&self, address: &BrokerAddress) -> Result<(), Error> {
        if let Some(pause) = self.0.lock().get_mut(address) {
            if sync::now() - pause.start < pause.length {
                return Err(pause.rejection.error(address));
            }
            pause.start = sync::now();
            pause.retries = pause.retries.saturating_add(1);
        }
        Ok(())
    }

    /// Starts a pause after a rejection.
    ///
    /// During a change of the password, a broker can reject many connections at once. Only a retry doubles the pause,
    /// because that one moment would otherwise delay the next login by a minute.
    pub(crate) fn start(&self, address: &BrokerAddress, rejection: Rejection) {
        let mut pauses = self.0.lock();
        let (length, retries) = match pauses.get(address) {
            None => (SHORTEST, 0),
            Some(last) if last.retries == 0 => (last.length, 0),
            Some(last) => (LONGEST.min(last.length * 2), last.retries - 1),
        };
        let start = sync::now();
        pauses.insert(
            address.clone(),
            LoginPause {
                rejection,
                start,
                length,
                retries,
            },
        );
    }

    pub(crate) fn reset(&self, address: &BrokerAddress) {
        self.0.lock().remove(address);
    }
}

impl Rejection {
    pub(crate) fn of(error: &Error) -> Option<Self> {
        match error {
            Error::Tls { reason, .. } => Some(Self::Tls(reason.clone())),
            Error::Authentication {
                mechanism, reason, ..
            } => Some(Self::Login(Mechanism::named(mechanism)?, reason.clone())),
            _ => None,
        }
    }

    pub(crate) fn error(&self, address: &BrokerAddress) -> Error {
        let address = address.clone();
        match self.clone() {
            Self::Tls(reason) => Error::Tls { address, reason },
            Self::Login(mechanism, reason) => Error::Authentication {
                address,
                mechanism: mechanism.name(),
                reason,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::simulator::{simulate, sleep};

    #[test]
    fn the_pause_doubles_up_to_a_minute_until_a_reset() {
        simulate(|| {
            let pauses = LoginPauses::default();
            for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
                reject(&pauses, 1);
                assert_eq!(seconds_until_admitted(&pauses), seconds);
            }
            pauses.admit(&address()).unwrap_err();
            pauses.reset(&address());
            pauses.admit(&address()).unwrap();
        });
    }

    #[test]
    fn simultaneous_rejections_count_once() {
        simulate(|| {
            let pauses = LoginPauses::default();
            reject(&pauses, 8);
            assert_eq!(seconds_until_admitted(&pauses), 1);
            reject(&pauses, 1);
            assert_eq!(seconds_until_admitted(&pauses), 2);
        });
    }

    /// A broker can delay its rejections for longer than the pause.
    #[test]
    fn overlapping_retries_each_double_the_pause() {
        simulate(|| {
            let pauses = LoginPauses::default();
            reject(&pauses, 1);
            for _ in 0..3 {
                assert_eq!(seconds_until_admitted(&pauses), 1);
            }
            reject(&pauses, 3);
            assert_eq!(seconds_until_admitted(&pauses), 8);
        });
    }

    fn address() -> BrokerAddress {
        BrokerAddress::new("h", 1)
    }

    fn reject(pauses: &LoginPauses, connections: usize) {
        for _ in 0..connections {
            pauses.start(&address(), Rejection::Tls(String::new()));
        }
    }

    fn seconds_until_admitted(pauses: &LoginPauses) -> u64 {
        let began = sync::now();
        while pauses.admit(&address()).is_err() {
            sleep(SHORTEST / 4);
        }
        (sync::now() - began).as_secs()
    }
}
