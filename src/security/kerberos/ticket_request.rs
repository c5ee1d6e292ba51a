//! Gets a ticket in another thread, because calls to the KDC can be neither limited nor cancelled.

use std::time::{Duration, Instant};

use async_io::Timer;
use blocking::{Task, unblock};
use futures_lite::future;
use parking_lot::Mutex;

#[cfg(feature = "kerberos")]
use crate::security::kerberos::exchange::start_login;
use crate::security::kerberos::login::KerberosLogin;
use crate::security::login::Exchange;
use crate::security::oauth::TokenFailure;

/// How long a request waits for another one. A silent KDC must not delay logins whose ticket is in the cache.
const LOCK_WAIT: Duration = Duration::from_secs(1);

const CANCEL_CHECK: Duration = Duration::from_millis(50);

const SILENT_KDC: &str =
    "no Kerberos ticket in time; check that the KDC runs, and its address in krb5.conf";

/// Two threads that fill the cache of the process at the same time can remove each other's tickets.
static CACHE: Mutex<()> = Mutex::new(());

/// The client's principal with its realm, and a login that starts with its ticket.
type Ticketed = (String, Box<dyn Exchange + Send>);

/// A running request for a ticket. If it outlasts its caller, the next request finds the ticket in the cache.
pub(crate) struct TicketRequest(Task<Result<Ticketed, TokenFailure>>);

impl TicketRequest {
    /// Requests the ticket for the service of `login` on `host`.
    pub(crate) fn start(login: &KerberosLogin, host: &str) -> Self {
        let (login, host) = (login.clone(), host.to_owned());
        Self(unblock(move || {
            let _guard = CACHE.try_lock_for(LOCK_WAIT);
            start_login(&login, &host)
        }))
    }

    /// Waits for the ticket.
    pub(crate) async fn until(self, deadline: Instant) -> Result<Ticketed, TokenFailure> {
        let late = async {
            Timer::at(deadline).await;
            Err(TokenFailure::Temporary(SILENT_KDC.into()))
        };
        future::or(self.0, late).await
    }

    /// Like [`until`](Self::until), but blocks. Ends early when the caller `is_cancelled`.
    pub(crate) fn wait(
        self,
        deadline: Instant,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<Ticketed, TokenFailure> {
        let cancelled = async {
            while !is_cancelled() {
                Timer::after(CANCEL_CHECK).await;
            }
            Err(TokenFailure::Temporary("cancelled".into()))
        };
        future::block_on(future::or(self.until(deadline), cancelled))
    }
}

#[cfg(not(feature = "kerberos"))]
fn start_login(_: &KerberosLogin, _: &str) -> Result<Ticketed, TokenFailure> {
    let reason = crate::security::kerberos::login::MISSING_FEATURE;
    Err(TokenFailure::Permanent(reason.into()))
}
