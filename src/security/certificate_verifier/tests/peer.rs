//! Servers and CAs with new certificates, and a handshake in memory.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SigningKey};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{Connection, ServerConfig, ServerConnection};
use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::{Decode, Encode};

use crate::security::key_store::Certificate;
use crate::security::properties::Properties;
use crate::security::{TlsSettings, provider, to_pem};
use Form::*;

pub(super) const HOST: &str = "kafka.test";

/// The forms that the rules of the web reject.
pub(super) const FORMS: [Form; 5] = [Version1, CommonName, Authority, SelfSigned, Pinned];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Form {
    Modern,
    Version1,
    CommonName,
    Authority,
    /// As `openssl req -x509` writes it.
    SelfSigned,
    /// Trusted without its issuer.
    Pinned,
}

impl Form {
    /// Returns the content of the trust store for a server of this form.
    pub(super) fn trusted(self, server: &Peer, root: &Peer) -> CertificateDer<'static> {
        match self {
            SelfSigned | Pinned => server.chain[0].clone(),
            _ => root.chain[0].clone(),
        }
    }
}

pub(super) struct Peer {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: KeyPair,
    parameters: CertificateParams,
}

impl Peer {
    pub(super) fn authority(
        name: &str,
        issuer: Option<&Self>,
        change: impl Fn(&mut CertificateParams),
    ) -> Self {
        let mut parameters = parameters(name);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut parameters);
        Self::new(parameters, issuer)
    }

    pub(super) fn server(
        form: Form,
        issuer: &Self,
        change: impl Fn(&mut CertificateParams),
    ) -> Self {
        let mut parameters = parameters(HOST);
        if !matches!(form, Version1 | CommonName) {
            parameters.subject_alt_names = CertificateParams::new([HOST.into()])
                .unwrap()
                .subject_alt_names;
        }
        parameters.is_ca = match form {
            Authority | SelfSigned => IsCa::Ca(BasicConstraints::Unconstrained),
            _ => IsCa::ExplicitNoCa,
        };
        change(&mut parameters);
        let mut server = Self::new(parameters, (form != SelfSigned).then_some(issuer));
        if form == Version1 {
            server.chain[0] = version_1(&server.chain[0], &issuer.key);
        }
        server
    }

    pub(super) fn of_fixtures(chain: Vec<CertificateDer<'static>>, key_file: &str) -> Self {
        Self {
            chain,
            key: KeyPair::try_from(&PrivateKeyDer::from_pem_file(key_file).unwrap()).unwrap(),
            parameters: CertificateParams::default(),
        }
    }

    /// Connects to this server with TLS 1.2 and 1.3. Returns the client's error, which is empty after a success.
    pub(super) fn connect(
        &self,
        host: &str,
        trusted: CertificateDer<'_>,
        more: &[(&str, &str)],
    ) -> String {
        let pem = to_pem("CERTIFICATE", &trusted);
        let pairs = more.iter().copied().chain([("ssl.ca.pem", pem.as_str())]);
        let all = pairs
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        let tls = TlsSettings::load(&Properties::select(&all).unwrap(), "ssl").unwrap();
        let key = PrivateKeyDer::Pkcs8(self.key.serialize_der().into());
        let key = provider().key_provider.load_private_key(key).unwrap();
        let [old, new] = [&TLS12, &TLS13].map(|version| {
            let certified = CertifiedKey::new(self.chain.clone(), Arc::clone(&key));
            let config = ServerConfig::builder_with_provider(provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
            let server = ServerConnection::new(config.into()).unwrap();
            let result = handshake(tls.connection(host).unwrap().into(), server.into());
            result.map_or_else(|error| tls.explain(&error, true), |()| String::new())
        });
        assert_eq!(old, new);
        new
    }

    fn new(parameters: CertificateParams, issuer: Option<&Self>) -> Self {
        let key = KeyPair::generate().unwrap();
        let signer = issuer.map_or((&parameters, &key), |it| (&it.parameters, &it.key));
        let own = parameters.signed_by(&key, &Issuer::from_params(signer.0, signer.1));
        let mut chain = vec![own.unwrap().der().clone()];
        chain.extend(issuer.iter().flat_map(|it| it.chain.clone()));
        Self {
            chain,
            key,
            parameters,
        }
    }
}

pub(super) fn parameters(common_name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters
        .distinguished_name
        .push(DnType::CommonName, common_name);
    parameters
}

/// Removes version and extensions, and signs the rest again.
fn version_1(der: &[u8], issuer: &KeyPair) -> CertificateDer<'static> {
    let certificate = Certificate::read(der).unwrap();
    let signed = certificate.common_fields.to_der().unwrap();
    let signature = issuer.sign(&signed).unwrap();
    let signature = BitStringRef::from_bytes(&signature)
        .unwrap()
        .to_der()
        .unwrap();
    let [signed, signature] = [&signed, &signature].map(|it| AnyRef::from_der(it).unwrap());
    [signed, certificate.algorithm, signature]
        .to_der()
        .unwrap()
        .into()
}

fn handshake(mut client: Connection, mut server: Connection) -> Result<(), rustls::Error> {
    while client.is_handshaking() {
        transfer(&mut client, &mut server).unwrap();
        transfer(&mut server, &mut client)?;
    }
    Ok(())
}

fn transfer(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
    let mut records = Vec::new();
    from.write_tls(&mut records).unwrap();
    let mut rest = records.as_slice();
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}
