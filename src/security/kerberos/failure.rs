//! Explains the errors of the GSSAPI library, and what to do about each.

use std::net::IpAddr;

use libgssapi::error::{Error as GssError, MajorFlags};

use crate::quoting::shell_word;
use crate::security::kerberos::login::{KerberosLogin, TicketSource};
use crate::security::tls_failure::printable;

// The codes of krb5.h, as offsets in its table. Those below 128 are the codes of RFC 4120.
const TABLE: u32 = 0x96c7_3a00;
const UNKNOWN_CLIENT: u32 = 6;
const UNKNOWN_SERVER: u32 = 7;
const NO_ENCRYPTION_TYPE: u32 = 14;
const CLIENT_REVOKED: u32 = 18;
const KEY_EXPIRED: u32 = 23;
const PREAUTHENTICATION_FAILED: u32 = 24;
const SERVICE_UNAVAILABLE: u32 = 29;
const BAD_INTEGRITY: u32 = 31;
const TICKET_EXPIRED: u32 = 32;
const TICKET_NOT_YET_VALID: u32 = 33;
const CLOCK_SKEW: u32 = 37;
const MALFORMED_CONFIG: u32 = 136;
const NOT_IN_CACHE: u32 = 141;
const CLOCK_SKEW_IN_RESPONSE: u32 = 148;
const UNKNOWN_REALM: u32 = 154;
const UNREACHABLE_KDC: u32 = 156;
const NO_USABLE_KEY: u32 = 210;
const UNRESOLVED_KDC: u32 = 220;
const NO_DEFAULT_REALM: u32 = 224;

/// `KG_CCACHE_NOMATCH`, which is in another table.
const CACHE_OF_OTHER_PRINCIPAL: u32 = 39_756_032;

/// By default, MIT Kerberos replaces the host in the server's principal by the result of DNS lookups.
pub(super) const WITHOUT_DNS: &str = "if DNS has another name for the host, set \
    dns_canonicalize_hostname = false and rdns = false in [libdefaults] of krb5.conf";

/// Returns why `login` has no ticket for `host`, and what to do.
pub(super) fn explain(error: &GssError, login: &KerberosLogin, host: &str) -> String {
    let (user, service, cause) = (login.user(), &login.service, cause(error));
    let advice = match (code(error), &login.source) {
        (UNKNOWN_SERVER, _) if cause.contains("krbtgt/") => {
            format!("map {host} to the server's realm in [domain_realm] of krb5.conf; {WITHOUT_DNS}")
        }
        (UNKNOWN_SERVER, _) if host.parse::<IpAddr>().is_ok() => {
            "replace the IP address by the host name of the server's principal, in the configuration or in \
             the broker's advertised.listeners".into()
        }
        (UNKNOWN_SERVER, _) => format!(
            "set {} to the first part of the server's principal, and use the host name in that principal; \
             {WITHOUT_DNS}",
            login.service_key
        ),
        (UNKNOWN_CLIENT, _) => "set principal in JAAS to one that the KDC knows".into(),
        (CLIENT_REVOKED | KEY_EXPIRED, _) => "unlock or renew the principal on the KDC".into(),
        (CLOCK_SKEW | CLOCK_SKEW_IN_RESPONSE | TICKET_NOT_YET_VALID, _) => {
            "synchronize the clocks of this host and the KDC".into()
        }
        (UNREACHABLE_KDC | UNRESOLVED_KDC | SERVICE_UNAVAILABLE, _) => {
            "check that the KDC runs, and its address in krb5.conf".into()
        }
        (UNKNOWN_REALM | NO_DEFAULT_REALM, _) => {
            "set java.security.krb5.conf to a file with the realm and its KDC".into()
        }
        (MALFORMED_CONFIG, _) => "correct the syntax of krb5.conf".into(),
        (NO_ENCRYPTION_TYPE, _) => "create AES keys for the client and the server".into(),
        (PREAUTHENTICATION_FAILED | BAD_INTEGRITY, TicketSource::Keytab(_)) => {
            "the key in the keytab is outdated; export the keytab again".into()
        }
        (NO_USABLE_KEY, TicketSource::Keytab(_)) if cause.contains("No key table entry") => {
            "the keytab lacks the key type that the KDC requires; export all types, or set \
             default_tkt_enctypes in krb5.conf to one that `klist -ke` lists".into()
        }
        _ if is_unreplaced(error, login) => {
            "the KDC has issued no new one; check that it runs, and that the keytab is current; \
             `kinit -k -t KEYTAB PRINCIPAL` shows the cause".into()
        }
        (_, TicketSource::Keytab(_)) if error.minor == CACHE_OF_OTHER_PRINCIPAL => {
            "set KRB5CCNAME to MEMORY:kzc, and use one principal in each process".into()
        }
        (NOT_IN_CACHE, TicketSource::Keytab(Some(path))) => format!(
            "the keytab has no key for this name and realm; set principal in JAAS to one that `klist -k {}` lists", shell_word(path)
        ),
        (_, TicketSource::Keytab(None)) => "set keyTab in JAAS".into(),
        (_, TicketSource::Keytab(_)) => {
            "check keyTab and principal in JAAS with `kinit -k -t`".into()
        }
        (_, TicketSource::Cache(_)) => format!(
            "run `kinit {}`, or {}",
            shell_word(login.principal.as_deref().unwrap_or("PRINCIPAL")),
            login.missing_keytab.as_ref().map_or_else(
                || "set useKeyTab=true and keyTab in JAAS".into(),
                |path| format!("correct keyTab in JAAS, because `{path}` is missing")
            )
        ),
    };
    format!("no Kerberos ticket of {user} for {service}/{host}: {cause}; {advice}")
}

/// Returns whether the error can end when the KDC is back.
pub(super) fn is_outage(error: &GssError, login: &KerberosLogin) -> bool {
    matches!(
        code(error),
        UNREACHABLE_KDC | UNRESOLVED_KDC | SERVICE_UNAVAILABLE
    ) || is_unreplaced(error, login)
}

/// Returns whether the library has failed to replace a ticket from a keytab. It hides whether the KDC is down or refuses.
pub(super) fn is_unreplaced(error: &GssError, login: &KerberosLogin) -> bool {
    is_expired(error) && matches!(login.source, TicketSource::Keytab(_))
}

/// Returns the text of Kerberos, without the general text of GSSAPI before it.
pub(super) fn cause(error: &GssError) -> String {
    let text = error.to_string();
    let details = text.strip_suffix(')').and_then(|it| it.split_once(" ("));
    printable(match details {
        Some((general, "Success" | "Unknown error")) => general,
        Some((_, details)) => details,
        None => &text,
    })
}

fn code(error: &GssError) -> u32 {
    error.minor.wrapping_sub(TABLE)
}

fn is_expired(error: &GssError) -> bool {
    code(error) == TICKET_EXPIRED
        || error.major.bits() == MajorFlags::GSS_S_CREDENTIALS_EXPIRED.bits()
}
