//! A broker that serves one connection step by step, and then closes it.

use std::io;
use std::io::{Read, Write};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use crossbeam_channel::Sender;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig, ServerConnection, Stream, SupportedProtocolVersion};

use crate::cluster::BrokerAddress;
use crate::config::ConsumerConfig;
use crate::error::ErrorCode;
use crate::net::broker::canceller::Canceller;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::{ProtocolVersion, SimpleConsumerOptions};
use crate::protocol::sasl::{SaslAuthenticateResponse, SaslHandshakeResponse};
use crate::protocol::{
    ApiVersion, ApiVersionsResponse, Reader, RequestHeader, Response, response_frame,
};
use crate::runtime::{sleep, spawn};
use crate::security::{provider, to_pem};
use crate::tests::simulator::{TcpListener, TcpStream};

pub(super) static TRUSTED: LazyLock<CertifiedIssuer<'static, KeyPair>> =
    LazyLock::new(|| authority("trusted"));

#[derive(Clone, Debug)]
pub(super) enum Step {
    Tls(Certificate),
    /// Requires a client certificate.
    MutualTls,
    /// Sends its first TLS 1.2 messages again instead of an alert, as brokers up to 2.8 do.
    RepeatedHello,
    ExpectSni(Option<&'static str>),
    /// Responds to ApiVersions with this version of the SASL requests.
    Versions(i16),
    Mechanisms(Option<ErrorCode>),
    Reject(&'static str),
    /// Responds to SaslAuthenticate with this token and without an error.
    Token(&'static str),
    /// Accepts the login with this lifetime in milliseconds.
    Lifetime(i64),
    Receive,
    /// Sends bytes without TLS.
    Send(&'static [u8]),
    Delay(Duration),
    /// Waits until the test receives.
    Meet(Sender<()>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Certificate {
    Valid,
    WrongName,
    OfStranger,
    Expired,
}

/// Starts a broker that advertises `host`, and returns a channel to it.
pub(super) fn channel(
    host: &str,
    protocol: &str,
    properties: &[(&str, &str)],
    steps: Vec<Step>,
    canceller: Canceller,
) -> RequestChannel {
    channel_at(&serve(steps), host, protocol, properties, canceller)
}

/// Starts a broker, and returns its address.
pub(super) fn serve(steps: Vec<Step>) -> BrokerAddress {
    let (listener, port) = TcpListener::on_free_port();
    let address = BrokerAddress::new("127.0.0.1", port);
    spawn(move || {
        let mut broker = ScriptedBroker {
            socket: listener.accept()?.0,
            tls: None,
        };
        broker.socket.set_nodelay(true)?;
        steps.into_iter().try_for_each(|step| broker.run(step))
    });
    address
}

/// Returns a channel to the broker at `address`, which advertises `host`.
pub(super) fn channel_at(
    address: &BrokerAddress,
    host: &str,
    protocol: &str,
    properties: &[(&str, &str)],
    canceller: Canceller,
) -> RequestChannel {
    let mut config = ConsumerConfig::builder()
        .zookeeper_connect("unused")
        .group_id("g")
        .set("security.protocol", protocol)
        .set("broker.address.map", format!("{host}:1={address}"))
        .properties(properties.iter().copied());
    if protocol.ends_with("SSL") {
        config = config.set("ssl.ca.pem", to_pem("CERTIFICATE", TRUSTED.der()));
    }
    if protocol.starts_with("SASL") && config.get("sasl.mechanism").is_none() {
        config = config
            .set("sasl.mechanism", "PLAIN")
            .set("sasl.username", "alice")
            .set("sasl.password", "secret");
    }
    let options = SimpleConsumerOptions::of(&config.build().unwrap());
    let options = options.with_version(ProtocolVersion::V0_10);
    RequestChannel::new(BrokerAddress::new(host, 1), options, canceller)
}

struct ScriptedBroker {
    socket: TcpStream,
    tls: Option<ServerConnection>,
}

impl ScriptedBroker {
    fn run(&mut self, step: Step) -> io::Result<()> {
        match step {
            Step::Tls(certificate) => self.accept(server(certificate, &TLS13, false))?,
            Step::MutualTls => self.accept(server(Certificate::Valid, &TLS13, true))?,
            Step::RepeatedHello => {
                let (mut tls, mut hello) = (server(Certificate::Valid, &TLS12, true), Vec::new());
                tls.read_tls(&mut self.socket)?;
                tls.process_new_packets().unwrap();
                tls.write_tls(&mut hello)?;
                self.socket.write_all(&hello.repeat(2))?;
            }
            Step::ExpectSni(name) => assert_eq!(self.tls.as_ref().unwrap().server_name(), name),
            Step::Versions(max_version) => self.respond(&ApiVersionsResponse {
                api_versions: [17, 36]
                    .map(|api_key| ApiVersion {
                        api_key,
                        min_version: 0,
                        max_version,
                    })
                    .into(),
                ..ApiVersionsResponse::default()
            })?,
            Step::Mechanisms(error) => self.respond(&SaslHandshakeResponse {
                error,
                mechanisms: ["GSSAPI", "SCRAM-SHA-256", "SCRAM-SHA-512"]
                    .map(String::from)
                    .into(),
            })?,
            Step::Reject(message) => self.respond(&SaslAuthenticateResponse {
                error: Some(ErrorCode::SaslAuthenticationFailed),
                message: Some(message.into()),
                token: "".into(),
                session_lifetime_ms: 0,
            })?,
            Step::Token(token) => self.respond(&SaslAuthenticateResponse {
                error: None,
                message: None,
                token: token.into(),
                session_lifetime_ms: 0,
            })?,
            Step::Lifetime(session_lifetime_ms) => self.respond(&SaslAuthenticateResponse {
                error: None,
                message: None,
                token: "".into(),
                session_lifetime_ms,
            })?,
            Step::Receive => drop(self.receive()?),
            Step::Send(bytes) => self.socket.write_all(bytes)?,
            Step::Delay(time) => sleep(time),
            Step::Meet(test) => test.send(()).map_err(io::Error::other)?,
        }
        Ok(())
    }

    fn accept(&mut self, tls: ServerConnection) -> io::Result<()> {
        self.tls.insert(tls).complete_io(&mut self.socket).map(drop)
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = [0; 8192];
        let length = match &mut self.tls {
            Some(tls) => Stream::new(tls, &mut self.socket).read(&mut bytes)?,
            None => self.socket.read(&mut bytes)?,
        };
        Ok(bytes[..length].to_vec())
    }

    fn respond(&mut self, response: &impl Response) -> io::Result<()> {
        let request = self.receive()?;
        let header = RequestHeader::decode(&mut Reader::new(&request[4..])).unwrap();
        let frame = response_frame(
            response,
            header.api_version,
            header.correlation_id,
            Vec::new(),
        )
        .unwrap();
        match &mut self.tls {
            Some(tls) => Stream::new(tls, &mut self.socket).write_all(&frame),
            None => self.socket.write_all(&frame),
        }
    }
}

fn server(
    kind: Certificate,
    version: &'static SupportedProtocolVersion,
    is_mutual: bool,
) -> ServerConnection {
    ServerConnection::new(Arc::new(server_config(kind, version, is_mutual))).unwrap()
}

pub(super) fn server_config(
    kind: Certificate,
    version: &'static SupportedProtocolVersion,
    is_mutual: bool,
) -> ServerConfig {
    let names = match kind {
        Certificate::Valid => vec!["kafka".into(), "kafka_1".into()],
        _ => vec!["elsewhere".into()],
    };
    let (mut parameters, key) = (
        CertificateParams::new(names).unwrap(),
        KeyPair::generate().unwrap(),
    );
    parameters
        .distinguished_name
        .push(DnType::CommonName, "kafka");
    if kind == Certificate::Expired {
        parameters.not_after = date_time_ymd(2001, 1, 1);
    }
    let issuer = if kind == Certificate::OfStranger {
        &authority("stranger")
    } else {
        &*TRUSTED
    };
    let chain = vec![parameters.signed_by(&key, issuer).unwrap().der().clone()];
    let mut roots = RootCertStore::empty();
    roots.add(TRUSTED.der().clone()).unwrap();
    let verifier = if is_mutual {
        WebPkiClientVerifier::builder_with_provider(roots.into(), provider())
            .build()
            .unwrap()
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[version])
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .unwrap()
}

pub(super) fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap()
}
