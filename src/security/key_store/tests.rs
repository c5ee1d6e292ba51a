//! Tests of encryptions, chains and trust, with the stores in `tests/fixtures/security/stores`.

use std::assert_matches;
use std::fs;

use rustls::SignatureScheme::{ECDSA_NISTP256_SHA256, RSA_PSS_SHA256};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::CertificateDer;
use x509_cert::der::Encode;

use super::{Certificate, ClientKeys, KeyStore, StoreError, StoreFormat, to_pem};
use crate::support::security_fixture;
use crate::tests::mutated_bytes::Sample;

const PASSWORD: &str = "changeit";

/// Each holds the key of `client` and its chain.
const ENCRYPTED: [&str; 10] = [
    "rc2-3des.p12",
    "rc2-128-2des.p12",
    "clear.p12",
    "no-mac.p12",
    "md5-mac.p12",
    "pkcs12-3des.pem",
    "pbes2-3des.pem",
    "pbes2-aes192.pem",
    "openssl-3des.pem",
    "openssl-aes.pem",
];

#[test]
fn each_encryption_opens_only_with_its_password() {
    for name in ENCRYPTED {
        let chain = sent(&keys(name), &[]);
        assert_eq!(names(&chain), ["client", "middle", "ca"], "{name}");
        assert_eq!(store(name).is_unverified, name.ends_with("-mac.p12"));
        let wrong = open(&bytes(name), "changeIt");
        assert_matches!(wrong, Err(StoreError::Password), "{name}");
    }
}

#[test]
fn a_pem_key_with_headers_needs_no_line_breaks() {
    let mut text = bytes("openssl-3des.pem");
    text.retain(|byte| *byte != b'\n');
    assert_eq!(sent(&open(&text, PASSWORD).unwrap(), &[]).len(), 3);
}

#[test]
fn pem_can_start_with_the_first_byte_of_pkcs12() {
    let text = [b"0 s:CN = ca\n".to_vec(), bytes("ca.pem")].concat();
    assert_eq!(
        names(&StoreFormat::read(&text, None).unwrap().trusted),
        ["ca"]
    );
}

#[test]
fn a_recommended_command_writes_to_a_new_file() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["ca.pem", "ca-2.pem", "client.pem", "new.p12"] {
        fs::write(folder.path().join(name), "").unwrap();
    }
    for (error, name, key, expected) in [
        (StoreError::Malformed, "ca.pem", "truststore", "> ca-3.pem`"),
        (
            StoreError::Malformed,
            "client.pem",
            "",
            "-out client-2.pem`",
        ),
        (StoreError::Jceks, "new.p12", "", "-destkeystore new-2.p12 "),
    ] {
        println!("error {error:?}, name {name:?}, key {key:?}");
        let text = error.describe(folder.path().join(name).to_str().unwrap(), key);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_recommended_command_quotes_the_path() {
    let text = StoreError::Malformed.describe("a $(b).jks", "truststore");
    assert!(text.contains("-keystore 'a $(b).jks' >"), "{text}");
}

#[test]
fn a_ca_can_be_der_or_utf16() {
    let expected = store("ca.pem").trusted;
    let text = String::from_utf8(bytes("ca.pem")).unwrap();
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let units = [u16::to_le_bytes, u16::to_be_bytes];
    let files = units.map(|unit| text.encode_utf16().flat_map(unit).collect());
    for file in files.into_iter().chain([expected[0].to_vec()]) {
        assert_eq!(StoreFormat::read(&file, None).unwrap().trusted, expected);
    }
}

#[test]
fn the_mac_detects_a_modified_certificate() {
    let mut modified = bytes("clear.p12");
    let name = modified.windows(6).position(|it| it == b"middle").unwrap();
    modified[name] = b'f';
    assert_matches!(open(&modified, PASSWORD), Err(StoreError::Password));
    // As in Java.
    assert!(StoreFormat::read(&modified, None).is_ok());
}

#[test]
fn former_certificates_stay_out_of_the_chain() {
    let expected = sent(&keys("clear.p12"), &[]);
    for name in ["renewed.jks", "renewed.p12", "renewed.pem"] {
        assert_eq!(sent(&keys(name), &[]), expected, "{name}");
    }
}

#[test]
fn the_authorities_of_the_server_select_the_key() {
    let all = store("three-keys.pem").trusted;
    let subject = |name: &str| {
        let place = names(&all).iter().position(|it| it == name).unwrap();
        Certificate::read(&all[place])
            .unwrap()
            .subject
            .to_der()
            .unwrap()
    };
    for name in ["two-keys.jks", "two-keys.p12", "three-keys.pem"] {
        let keys = keys(name);
        for (authority, expected) in [
            ("ca", &["client", "middle", "ca"][..]),
            ("middle", &["client", "middle", "ca"]),
            ("other", &["another", "other"]),
        ] {
            let chain = sent(&keys, &[&subject("localhost"), &subject(authority)]);
            assert_eq!(names(&chain), expected, "{name}");
        }
    }
}

#[test]
fn an_expired_key_or_one_of_the_wrong_type_comes_last() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::default();
    parameters.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let text = [
        to_pem("PRIVATE KEY", &key.serialize_der()).into_bytes(),
        to_pem("CERTIFICATE", parameters.self_signed(&key).unwrap().der()).into_bytes(),
        fs::read(security_fixture("test-client.pem")).unwrap(),
        bytes("server.pem"),
    ];
    let keys = open(&text.concat(), "").unwrap();
    for (scheme, name) in [
        (ECDSA_NISTP256_SHA256, "localhost"),
        (RSA_PSS_SHA256, "consumer"),
    ] {
        assert_eq!(names(&keys.resolve(&[], &[scheme]).unwrap().cert)[0], name);
    }
}

#[test]
fn the_issuers_in_the_chain_of_a_key_are_not_trusted() {
    for (name, entries, of_keys) in [
        ("rc2-3des.p12", &[][..], &["client"][..]),
        ("renewed.jks", &["client", "middle"], &["client"]),
        ("renewed.p12", &["client", "middle"], &["client"]),
        ("trust-rc2.p12", &["ca"], &[]),
        ("trust-openssl.p12", &["ca"], &[]),
    ] {
        let store = store(name);
        let mut trusted = names(&store.trusted);
        trusted.sort();
        assert_eq!(trusted, entries, "{name}");
        assert_eq!(names(store.key_certificates()), of_keys, "{name}");
    }
}

/// Returns stores and certificates for the test with mutated bytes.
pub(crate) fn samples() -> Vec<Sample> {
    let stores = ENCRYPTED.iter().chain(&["renewed.jks", "renewed.pem"]);
    let stores = stores.map(|&name| Sample {
        decoder: "key store",
        name: name.into(),
        bytes: bytes(name),
        decode: Box::new(|bytes| {
            // Without a password, no checksum stops the reader early.
            for password in [Some(PASSWORD), None] {
                let store = StoreFormat::read(bytes, password);
                let _ = store.and_then(|store| ClientKeys::new(&store, PASSWORD));
            }
        }),
    });
    let certificates = crate::security::certificate_verifier::tests::samples();
    stores.chain(certificates).collect()
}

fn bytes(name: &str) -> Vec<u8> {
    fs::read(security_fixture(&format!("stores/test-{name}"))).unwrap()
}

pub(in crate::security) fn store(name: &str) -> KeyStore {
    StoreFormat::read(&bytes(name), Some(PASSWORD)).unwrap()
}

fn open(bytes: &[u8], password: &str) -> Result<ClientKeys, StoreError> {
    Ok(ClientKeys::new(&StoreFormat::read(bytes, Some(password))?, password)?.0)
}

fn keys(name: &str) -> ClientKeys {
    open(&bytes(name), PASSWORD).expect(name)
}

/// Returns the chain for a server that names these authorities.
fn sent(keys: &ClientKeys, authorities: &[&[u8]]) -> Vec<CertificateDer<'static>> {
    let key = keys.resolve(authorities, &[ECDSA_NISTP256_SHA256]);
    key.unwrap().cert.clone()
}

fn names<'a>(all: impl IntoIterator<Item = &'a CertificateDer<'static>>) -> Vec<String> {
    let name = |der: &CertificateDer<'_>| {
        Certificate::read(der)
            .unwrap()
            .common_names()
            .unwrap()
            .concat()
    };
    all.into_iter().map(name).collect()
}
