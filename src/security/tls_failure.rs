//! Explains each TLS error, and what to do about it.

use rustls::{AlertDescription as Alert, CertificateError, Error};

use crate::security::certificate_verifier::KeyError;
use crate::security::tls_settings::TlsSettings;

/// The starts of the identifiers of refused signature algorithms.
const WEAK_SIGNATURES: [(&[u8], &str); 5] = [
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x04", "MD5"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05", "SHA-1"),
    (b"\x06\x07\x2a\x86\x48\xce\x3d\x04\x01", "SHA-1"),
    (b"\x06\x07\x2a\x86\x48\xce\x38\x04\x03", "DSA"),
    (b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x02", "DSA"),
];

pub(super) fn explain(tls: &TlsSettings, error: &Error, is_negotiated: bool) -> String {
    let peer = peer(tls);
    let advice = tls.certificate_advice();
    let requires = format!("requires a client certificate that it trusts; {advice}");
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
            "no common cipher suite; the {peer} needs Java 8 or later, an RSA or EC key (not DSA) in a certificate \
             signed with SHA-256 or better, and a suite with ECDHE and GCM (not CBC)"
        ),
        Error::AlertReceived(Alert::ProtocolVersion) | Error::PeerIncompatible(_) => {
            format!("{error}; enable the same version, TLSv1.2 or TLSv1.3, on both sides")
        }
        _ => format!("{error}; check that the port uses TLS, and the log of the {peer}"),
    }
}

fn explain_certificate(tls: &TlsSettings, error: &CertificateError) -> String {
    use CertificateError::*;
    let prefix = tls.prefix;
    match error {
        UnknownIssuer | BadSignature => {
            let store = tls.trust_store.as_deref();
            let store = store.unwrap_or("the system's trust store");
            let or = if tls.trust_store_has_keys {
                ", or add the CA with `keytool -importcert`, because the chain of a key is not trusted"
            } else {
                ""
            };
            // Unlike Java, rustls cannot use an intermediate CA with a critical extension for policies. It accepts the
            // same CA in the trust store.
            format!(
                "certificate is not signed by a CA in {store}; set {prefix}.truststore.location{or}; \
                 if the root CA is trusted already, add the intermediate CA to the trust store"
            )
        }
        NotValidForNameContext {
            expected,
            presented,
        } => explain_name(tls, &expected.to_str(), presented),
        Expired | ExpiredContext { .. } => {
            "certificate has expired; renew it, or correct the clock of this host".into()
        }
        NotValidYet | NotValidYetContext { .. } => {
            "certificate is not valid yet; correct the clock of this host, or of the CA".into()
        }
        InvalidPurpose | InvalidPurposeContext { .. } => {
            "certificate is not for servers; renew it with the extended key usage serverAuth".into()
        }
        UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: id,
            ..
        }
        | UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id: id,
            ..
        } => {
            let known = WEAK_SIGNATURES.iter().find(|(it, _)| id.starts_with(it));
            format!(
                "certificate is signed with {}, which is not supported; sign it with SHA-256 and an RSA or EC key",
                known.map_or("a rare algorithm", |(_, name)| name)
            )
        }
        Other(cause) if cause.0.is::<KeyError>() => cause.to_string(),
        Other(cause) => explain_rule(tls, &cause.to_string()),
        _ => format!("certificate is invalid: {error}; renew it"),
    }
}

fn explain_name(tls: &TlsSettings, host: &str, presented: &[String]) -> String {
    // Each has the form `DnsName("host")` or `IpAddress(address)`.
    let names: Vec<&str> = presented
        .iter()
        .map(|name| name.split(['(', ')']).nth(1).unwrap_or(name))
        .map(|name| name.trim_matches('"'))
        .collect();
    let (names, prefix) = (printable(&names.join(", ")), tls.prefix);
    if !names.is_empty() {
        format!("certificate is valid for {names}, not for {host}; renew it with this name")
    } else if tls.trust_store.is_none() {
        format!(
            "certificate has no subject alternative names; {}",
            needs_store(tls)
        )
    } else {
        // The check cannot be disabled for a token endpoint.
        let or = matches!(prefix, "ssl" | "zookeeper.ssl").then(|| {
            format!(", or set {prefix}.endpoint.identification.algorithm to an empty value")
        });
        format!(
            "certificate has no subject alternative names, and its common name is not a DNS name; renew it for \
             {host}{}",
            or.unwrap_or_default()
        )
    }
}

/// Explains a cause whose type rustls does not export, by its name.
fn explain_rule(tls: &TlsSettings, name: &str) -> String {
    match name {
        "CaUsedAsEndEntity" => format!("{} uses a CA certificate; {}", peer(tls), needs_store(tls)),
        "UnsupportedCertVersion" => {
            format!(
                "certificate is older than X.509 version 3; {}",
                needs_store(tls)
            )
        }
        _ => format!("certificate is invalid: {name}; renew it"),
    }
}

fn needs_store(tls: &TlsSettings) -> String {
    format!(
        "this is only accepted with a CA from {}.truststore.location",
        tls.prefix
    )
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
