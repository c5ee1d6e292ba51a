//! Limits the rate of failed logins, which could lock the account.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::security::login::Mechanism;
use crate::sync;

const SHORTEST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(60);

/// A failed handshake or login, with its cause and cure.
#[derive(Clone)]
pub(crate) enum Rejection {
    Tls(String),
    Login(Mechanism, String),
}

/// The pause before the next connection to each broker, which doubles with each rejection.
#[derive(Default)]
pub(crate) struct LoginPauses(Mutex<HashMap<BrokerAddress, LoginPause>>);

struct LoginPause {
    rejection: Rejection,
    start: Instant,
    length: Duration,
}

impl LoginPauses {
    /// Repeats the last error during a pause. Admits only one caller after it.
    pub(crate) fn admit(&self, address: &BrokerAddress) -> Result<(), Error> {
        if let Some(pause) = self.0.lock().get_mut(address) {
            if sync::now() - pause.start < pause.length {
                return Err(pause.rejection.error(address));
            }
            pause.start = sync::now();
        }
        Ok(())
    }

    pub(crate) fn start(&self, address: &BrokerAddress, rejection: Rejection) {
        let mut pauses = self.0.lock();
        let length = pauses
            .get(address)
            .map_or(SHORTEST, |last| LONGEST.min(last.length * 2));
        let start = sync::now();
        pauses.insert(
            address.clone(),
            LoginPause {
                rejection,
                start,
                length,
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

    #[test]
    fn the_pause_doubles_up_to_a_minute_until_a_reset() {
        let (pauses, address) = (LoginPauses::default(), BrokerAddress::new("h", 1));
        for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
            pauses.start(&address, Rejection::Tls(String::new()));
            assert_eq!(pauses.0.lock()[&address].length.as_secs(), seconds);
        }
        pauses.admit(&address).unwrap_err();
        pauses.reset(&address);
        pauses.admit(&address).unwrap();
    }
}
