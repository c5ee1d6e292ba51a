//! The cause and cure of each TLS error.

use rustls::{AlertDescription as Alert, CertificateError, Error};

use crate::security::tls_settings::TlsSettings;

pub(super) fn explain(tls: &TlsSettings, error: &Error, is_negotiated: bool) -> String {
    let (prefix, peer) = (tls.prefix, peer(tls));
    let requires =
        format!("requires a client certificate that it trusts; set {prefix}.keystore.location");
    match error {
        Error::InvalidCertificate(error) => explain_certificate(tls, error),
        Error::AlertReceived(
            Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::CertificateRequired
            | Alert::CertificateExpired
            | Alert::UnknownCA,
        ) => format!("{peer} {requires}"),
        // Brokers up to 2.8 send a corrupted alert.
        Error::AlertReceived(Alert::HandshakeFailure)
        | Error::InappropriateHandshakeMessage { .. }
        | Error::InappropriateMessage { .. }
        | Error::DecryptError
        | Error::InvalidMessage(_)
            if is_negotiated =>
        {
            format!("{peer} probably {requires}")
        }
        Error::AlertReceived(Alert::HandshakeFailure) => format!(
            "no common cipher suite; the {peer} needs Java 8 or later, and an RSA or EC key"
        ),
        Error::AlertReceived(Alert::ProtocolVersion) | Error::PeerIncompatible(_) => {
            format!("{error}; enable the same version, TLSv1.2 or TLSv1.3, on both sides")
        }
        _ => format!("{error}; check that the port uses TLS, and the log of the {peer}"),
    }
}

fn explain_certificate(tls: &TlsSettings, error: &CertificateError) -> String {
    let (prefix, peer) = (tls.prefix, peer(tls));
    // rustls does not export the type of these causes.
    let is = |cause| format!("{error:?}").contains(cause);
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            let store = tls
                .trust_store
                .as_deref()
                .unwrap_or("the system's trust store");
            format!(
                "certificate is not signed by a CA in {store}; set {prefix}.truststore.location"
            )
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            let or = if prefix == "ssl" {
                ", or set ssl.endpoint.identification.algorithm to an empty value"
            } else {
                ""
            };
            format!(
                "certificate has no subject alternative names, and its common name is ignored; renew it{or}"
            )
        }
        CertificateError::NotValidForNameContext {
            expected,
            presented,
        } => {
            // Each has the form `DnsName("host")` or `IpAddress(address)`.
            let names: Vec<&str> = presented
                .iter()
                .map(|name| {
                    name.split(['(', ')'])
                        .nth(1)
                        .unwrap_or(name)
                        .trim_matches('"')
                })
                .collect();
            let (names, host) = (printable(&names.join(", ")), expected.to_str());
            format!("certificate is valid for {names}, not for {host}; renew it with this name")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "certificate has expired; renew it, or correct the clock of this host".into()
        }
        _ if is("CaUsedAsEndEntity") => format!(
            "{peer} uses a CA certificate; sign a separate certificate for the {peer} with this CA"
        ),
        _ if is("UnsupportedCertVersion") => {
            "certificate is older than X.509 version 3; renew it with subject alternative names"
                .into()
        }
        _ => format!("certificate is invalid: {error}; renew it"),
    }
}

fn peer(tls: &TlsSettings) -> &'static str {
    if tls.prefix == "ssl" {
        "broker"
    } else {
        "server"
    }
}

/// Limits a text of a peer to one line of 200 characters.
pub(crate) fn printable(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(200).collect()
}
