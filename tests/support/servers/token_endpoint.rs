//! An identity provider on loopback, which signs tokens for the client `billing`.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;
use tempfile::TempDir;

use crate::support::LIMIT;

pub const CLIENT_SECRET: &str = "billing+secret";
pub const OAUTH_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";

/// Serves `POST /token` over HTTPS, with a certificate from its own CA.
pub struct TokenEndpoint {
    port: u16,
    provider: Arc<Provider>,
    folder: TempDir,
}

struct Provider {
    key: EcdsaKeyPair,
    life: Duration,
    is_stopped: AtomicBool,
    /// Responses that replace the next regular ones.
    script: Mutex<VecDeque<String>>,
    requests: Mutex<Vec<String>>,
    tokens: Mutex<Vec<String>>,
}

impl TokenEndpoint {
    /// Starts an endpoint whose tokens are valid for `life`.
    pub fn start(life: Duration) -> Self {
        Self::start_as("127.0.0.1", life)
    }

    /// Like [`start`](Self::start), with a certificate for `name`.
    pub fn start_as(name: &str, life: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (port, folder) = (
            listener.local_addr().unwrap().port(),
            TempDir::new().unwrap(),
        );
        let (tls, authority) = certificates(name);
        fs::write(folder.path().join("ca.pem"), authority).unwrap();
        let provider = Arc::new(Provider {
            key: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap(),
            life,
            is_stopped: AtomicBool::new(false),
            script: Mutex::default(),
            requests: Mutex::default(),
            tokens: Mutex::default(),
        });
        fs::write(folder.path().join("keys.json"), provider.public_keys()).unwrap();
        let served = Arc::clone(&provider);
        thread::spawn(move || {
            while let Ok((socket, _)) = listener.accept()
                && !served.is_stopped.load(Ordering::SeqCst)
            {
                socket.set_read_timeout(Some(LIMIT)).unwrap();
                let connection = ServerConnection::new(Arc::clone(&tls)).unwrap();
                // Some tests make the client reject the certificate.
                let _ = served.serve(&mut StreamOwned::new(connection, socket));
            }
        });
        Self {
            port,
            provider,
            folder,
        }
    }

    pub fn url(&self) -> String {
        format!("https://127.0.0.1:{}/token", self.port)
    }

    /// Returns a JAAS login that trusts the endpoint, with more `options`.
    pub fn jaas(&self, options: &str) -> String {
        format!(
            "{OAUTH_PACKAGE}.OAuthBearerLoginModule required clientId=\"billing\" clientSecret=\"{CLIENT_SECRET}\" \
             ssl.truststore.type=\"PEM\" ssl.truststore.location=\"{}\" {options};",
            self.file("ca.pem")
        )
    }

    /// Returns the path of `ca.pem`, or of `keys.json` with the key that verifies the tokens.
    pub fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Signs a token that is valid for `life`.
    pub fn sign(&self, audience: &str, life: Duration) -> String {
        self.provider.sign(audience, life)
    }

    /// Replaces the next responses.
    pub fn respond_with(&self, responses: &[&str]) {
        *self.provider.script.lock().unwrap() =
            responses.iter().map(|it| (*it).to_owned()).collect();
    }

    pub fn requests(&self) -> Vec<String> {
        self.provider.requests.lock().unwrap().clone()
    }

    /// Returns all tokens so far.
    pub fn tokens(&self) -> Vec<String> {
        self.provider.tokens.lock().unwrap().clone()
    }
}

impl Drop for TokenEndpoint {
    fn drop(&mut self) {
        self.provider.is_stopped.store(true, Ordering::SeqCst);
        // Wakes the thread.
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

impl Provider {
    fn serve(&self, stream: &mut (impl Read + Write)) -> io::Result<()> {
        let (mut reader, mut request) = (BufReader::new(&mut *stream), String::new());
        while reader.read_line(&mut request)? > 2 {}
        let length = request
            .lines()
            .find_map(|it| it.strip_prefix("Content-Length: "));
        let length = length.map_or(0, |length| length.parse().unwrap());
        reader.take(length).read_to_string(&mut request)?;
        let basic = STANDARD.encode(format!("billing:{CLIENT_SECRET}"));
        let is_known = request.contains(&format!("Authorization: Basic {basic}\r\n"));
        self.requests.lock().unwrap().push(request);
        let scripted = self.script.lock().unwrap().pop_front();
        let response = scripted.unwrap_or_else(|| {
            let (status, body) = if is_known {
                let token = self.sign("kafka", self.life);
                (
                    200,
                    json!({"access_token": token, "expires_in": self.life.as_secs()}),
                )
            } else {
                (401, json!({"error": "invalid_client"}))
            };
            let body = body.to_string();
            format!(
                "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
        });
        stream.write_all(response.as_bytes())?;
        stream.flush()
    }

    fn sign(&self, audience: &str, life: Duration) -> String {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        let (issued, expiry) = (now.as_secs(), (now + life).as_secs());
        let claims =
            json!({"iss": "test", "aud": audience, "sub": "billing", "iat": issued, "exp": expiry});
        let parts = [json!({"alg": "ES256", "kid": "1"}), claims];
        let text = parts
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = self
            .key
            .sign(&SystemRandom::new(), text.as_bytes())
            .unwrap();
        let token = format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature));
        self.tokens.lock().unwrap().push(token.clone());
        token
    }

    fn public_keys(&self) -> String {
        let point = self.key.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|it| URL_SAFE_NO_PAD.encode(it));
        json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "1", "use": "sig", "x": x, "y": y}]})
            .to_string()
    }
}

/// Returns the settings of the server, and its CA in PEM.
fn certificates(name: &str) -> (Arc<ServerConfig>, String) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority
        .distinguished_name
        .push(DnType::CommonName, "provider");
    let [authority_key, key] = [(); 2].map(|()| rcgen::KeyPair::generate().unwrap());
    let authority = CertifiedIssuer::self_signed(authority, authority_key).unwrap();
    let parameters = CertificateParams::new([name.into()]).unwrap();
    let chain = vec![
        parameters
            .signed_by(&key, &authority)
            .unwrap()
            .der()
            .clone(),
    ];
    let config = ServerConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()));
    let text = STANDARD.encode(authority.der());
    let pem = format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n");
    (Arc::new(config.unwrap()), pem)
}
