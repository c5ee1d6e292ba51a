//! The tokens of the SASL mechanism GSSAPI (RFC 4752).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext};
use libgssapi::credential::{Cred, CredUsage};
use libgssapi::error::Error as GssError;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_KRB5_PRINCIPAL, OidSet};
use parking_lot::Mutex;

use crate::security::kerberos::failure::{WITHOUT_DNS, cause, explain, is_outage, is_unreplaced};
use crate::security::kerberos::login::KerberosLogin;
use crate::security::kerberos::ticket_pause::TicketPause;
use crate::security::login::{Exchange, SaslToken};
use crate::security::oauth::TokenFailure;

/// The bit for a connection that Kerberos neither signs nor encrypts. Kafka and ZooKeeper support no other.
const NO_SECURITY_LAYER: u8 = 1;

/// Before the first ticket of the process, an unreachable KDC probably means a wrong krb5.conf.
static HAS_HAD_TICKET: AtomicBool = AtomicBool::new(false);

/// A process has one Kerberos identity, so all its connections share the pause.
static PAUSE: Mutex<TicketPause<GssError>> = Mutex::new(TicketPause::new());

/// Takes the ticket for `host` from the cache, or else from the KDC. Returns the principal and its login.
pub(super) fn start_login(
    login: &KerberosLogin,
    host: &str,
) -> Result<(String, Box<dyn Exchange + Send>), TokenFailure> {
    let exchange = exchange_unless_paused(login, host).map_err(|error| {
        // The details of an error are only available in its thread, so a repeated error has its general text.
        let reason = explain(&error, login, host);
        if is_outage(&error, login) && HAS_HAD_TICKET.load(Ordering::Relaxed) {
            TokenFailure::Temporary(reason)
        } else {
            TokenFailure::Permanent(reason)
        }
    })?;
    HAS_HAD_TICKET.store(true, Ordering::Relaxed);
    Ok((exchange.principal.clone(), Box::new(exchange)))
}

/// Gets the ticket, or repeats the last error during a pause.
fn exchange_unless_paused(login: &KerberosLogin, host: &str) -> Result<KerberosExchange, GssError> {
    let attempt = PAUSE.lock().begin(Instant::now())?;
    let result = KerberosExchange::new(login, host);
    let unreplaced = result.as_ref().err().filter(|it| is_unreplaced(it, login));
    PAUSE.lock().finish(attempt, unreplaced.copied());
    result
}

/// One login with a ticket. Its steps do not contact the KDC.
struct KerberosExchange {
    context: ClientCtx,
    /// The ticket, until it is sent.
    first: Option<SaslToken>,
    has_sent_last: bool,
    principal: String,
    /// The server's principal, without its realm.
    server: String,
}

impl KerberosExchange {
    fn new(login: &KerberosLogin, host: &str) -> Result<Self, GssError> {
        let name = |name: &String| Name::new(name.as_bytes(), Some(GSS_NT_KRB5_PRINCIPAL));
        let principal = login.principal.as_ref().map(name).transpose()?;
        let mechanisms = OidSet::singleton(GSS_MECH_KRB5)?;
        let credential = Cred::acquire(
            principal.as_ref(),
            None,
            CredUsage::Initiate,
            Some(&mechanisms),
        )?;
        let service = format!("{}@{host}", login.service);
        let service = Name::new(service.as_bytes(), Some(GSS_NT_HOSTBASED_SERVICE))?;
        // Without delegation, which would let the server act as the client.
        let flags = CtxFlags::GSS_C_MUTUAL_FLAG
            | CtxFlags::GSS_C_SEQUENCE_FLAG
            | CtxFlags::GSS_C_INTEG_FLAG;
        let mut context = ClientCtx::new(
            Some(credential.clone()),
            service,
            flags,
            Some(GSS_MECH_KRB5),
        );
        let first = context.step(None, None)?.map(|it| it.to_vec().into());
        let principal = credential.name();
        Ok(Self {
            context,
            first,
            has_sent_last: false,
            principal: principal.map_or_else(|_| login.user().into(), |name| name.to_string()),
            server: format!("{}/{host}", login.service),
        })
    }

    /// Returns `None` if the server requires a security layer.
    fn respond(&mut self, received: &[u8]) -> Result<Option<Vec<u8>>, GssError> {
        if !self.context.is_complete() {
            let token = self.context.step(Some(received), None)?;
            return Ok(Some(token.as_deref().unwrap_or_default().to_vec()));
        }
        let offer = self.context.unwrap(received)?;
        if !matches!(*offer, [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0) {
            return Ok(None);
        }
        let choice = self.context.wrap(false, &[NO_SECURITY_LAYER, 0, 0, 0])?;
        self.has_sent_last = true;
        Ok(Some(choice.to_vec()))
    }
}

impl Exchange for KerberosExchange {
    fn step(&mut self, received: &[u8]) -> Result<Option<SaslToken>, String> {
        if self.first.is_some() || self.has_sent_last {
            return Ok(self.first.take());
        }
        match self.respond(received) {
            Ok(Some(token)) => Ok(Some(token.into())),
            Ok(None) => Err(
                "the server requires a SASL security layer; allow `auth` in its QOP, and use TLS"
                    .into(),
            ),
            Err(error) => Err(format!(
                "the server did not prove that it is {}: {}; check its address and its JAAS file",
                self.server,
                cause(&error)
            )),
        }
    }

    fn awaits_response(&self) -> bool {
        !self.has_sent_last
    }

    fn probable_cause(&self) -> String {
        format!(
            "check that the server has the current key of {}, that its clock differs from this host's by less \
             than 5 minutes, and that its rules map {} to a user; {WITHOUT_DNS}",
            self.server, self.principal
        )
    }
}
