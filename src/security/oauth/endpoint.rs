//! Sends one POST to a token endpoint.
//!
//! A complete client such as ureq logs each byte at the level `trace`, including the secret and the token.

use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use std::{fmt, io};

use http::Uri;
use rustls::Stream;
use zeroize::Zeroizing;

use crate::config::invalid;
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::keys::TOKEN_URL;
use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::http_response::HttpResponse;
use crate::security::properties::Properties;
use crate::security::secret::Secret;
use crate::security::tls_settings::TlsSettings;

/// The limit for a response with its headers.
const LARGEST_RESPONSE: usize = 256 * 1024;

/// The prefix of the endpoint's TLS settings. It distinguishes them from the keys for brokers in errors.
const TLS_PREFIX: &str = "the JAAS option ssl";

/// The options that would let any holder of a trusted certificate receive the client secret.
const NAME_OPTIONS: [&str; 2] = ["endpoint.identification.algorithm", "hostnameVerification"];

/// The address of a token endpoint, with its own TLS settings.
pub(super) struct HttpEndpoint {
    /// The host without brackets.
    host: String,
    port: u16,
    /// The host and port as in the URL.
    authority: String,
    uri: Uri,
    tls: Option<TlsSettings>,
    connect_timeout: Duration,
    read_timeout: Duration,
}

impl HttpEndpoint {
    /// Checks the settings. Errors never quote `url`, which can contain a secret.
    pub(super) fn load(
        url: &str,
        properties: &Properties,
        jaas: Option<&JaasLogin>,
    ) -> Result<Self, Error> {
        let forms = "is neither https://HOST/PATH nor file:PATH; on loopback, http://localhost:PORT/PATH works too";
        let malformed = || invalid(TOKEN_URL, forms);
        let uri: Uri = url.parse().map_err(|_| malformed())?;
        let authority = uri.authority().ok_or_else(malformed)?;
        if authority.as_str().contains('@') {
            let reason = "must not contain a user; set the client id and the client secret";
            return Err(invalid(TOKEN_URL, reason));
        }
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        if host.is_empty() || (authority.port().is_none() && authority.as_str() != authority.host())
        {
            return Err(malformed());
        }
        let (tls, default_port) = match uri.scheme_str() {
            Some("https") => (Some(tls_settings(jaas)?), 443),
            Some("http") if is_loopback(&host) => (None, 80),
            Some("http") => {
                let reason = "would send the client secret unencrypted to another host; use https";
                return Err(invalid(TOKEN_URL, reason));
            }
            _ => return Err(malformed()),
        };
        Ok(Self {
            host,
            port: authority.port_u16().unwrap_or(default_port),
            authority: authority.to_string(),
            uri,
            tls,
            connect_timeout: properties.millis("sasl.login.connect.timeout.ms", 10_000)?,
            read_timeout: properties.millis("sasl.login.read.timeout.ms", 10_000)?,
        })
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        self.tls
            .iter()
            .flat_map(|tls| tls.warnings.clone())
            .collect()
    }

    /// Sends `form` with Basic authentication, over a new connection.
    pub(super) fn post(&self, basic: &Secret, form: &str) -> Result<HttpResponse, TokenFailure> {
        let query = self.uri.query().map(|query| format!("?{query}"));
        let request = Zeroizing::new(format!(
            "POST {}{} HTTP/1.1\r\nHost: {}\r\nAuthorization: Basic {}\r\nAccept: application/json\r\n\
             Cache-Control: no-cache\r\nConnection: close\r\nUser-Agent: kafka-zk-consumer\r\n\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{form}",
            self.uri.path(),
            query.unwrap_or_default(),
            self.authority,
            basic.expose(),
            form.len(),
        ));
        let temporary =
            |error| TokenFailure::Temporary(format!("no response from {self}: {error}"));
        let permanent =
            |reason| TokenFailure::Permanent(format!("no TLS connection to {self}: {reason}"));
        let mut socket = EndpointSocket {
            socket: self.connect().map_err(temporary)?,
            deadline: Instant::now() + self.read_timeout,
        };
        let Some(tls) = &self.tls else {
            return exchange(&mut socket, &request).map_err(temporary);
        };
        let mut connection = tls.connection(&self.host).map_err(permanent)?;
        let response = exchange(&mut Stream::new(&mut connection, &mut socket), &request);
        let is_negotiated = connection.negotiated_cipher_suite().is_some();
        response.map_err(
            |error| match error.get_ref().and_then(|it| it.downcast_ref()) {
                Some(error) => permanent(tls.explain(error, is_negotiated)),
                None => temporary(error),
            },
        )
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let mut result = Err(io::Error::new(ErrorKind::NotFound, "host has no address"));
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            result = result.or_else(|_| TcpStream::connect_timeout(&address, self.connect_timeout));
        }
        result
    }
}

/// Omits the query, which can contain a secret.
impl fmt::Display for HttpEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the token endpoint {}{}",
            self.authority,
            self.uri.path()
        )
    }
}

/// As in Java, reads the options `ssl.*` of the JAAS login, because the cluster's CA rarely signs the endpoint.
fn tls_settings(jaas: Option<&JaasLogin>) -> Result<TlsSettings, Error> {
    let options = jaas.into_iter().flat_map(|jaas| jaas.options_after("ssl."));
    // Java also verifies the name of an endpoint in every case.
    let options = options.filter(|(name, _)| !NAME_OPTIONS.contains(name));
    let options = options.map(|(name, value)| (format!("{TLS_PREFIX}.{name}"), Secret::new(value)));
    TlsSettings::load(&options.collect(), TLS_PREFIX).map_err(|error| match error {
        Error::InvalidConfig { key, reason } => invalid(
            jaas.map_or("sasl.jaas.config", |jaas| jaas.key),
            format!("{key}: {reason}"),
        ),
        error => error,
    })
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn exchange(stream: &mut (impl Read + Write), request: &str) -> io::Result<HttpResponse> {
    stream.write_all(request.as_bytes())?;
    stream.flush()?;
    let mut bytes = Zeroizing::new(vec![0; LARGEST_RESPONSE]);
    let mut length = 0;
    while let Some(room @ [_, ..]) = bytes.get_mut(length..) {
        let read = match stream.read(room) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            // Many servers omit the closing alert of TLS. A truncated body is not valid JSON.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            read => read?,
        };
        length += read;
        let received = bytes.get(..length).unwrap_or_default();
        match HttpResponse::parse(received, read == 0).map_err(io::Error::other)? {
            Some(response) => return Ok(response),
            None if read == 0 => return Err(io::Error::other("connection closed too early")),
            None => {}
        }
    }
    Err(io::Error::other("the response is too large"))
}

/// A socket with one deadline, so that a slow endpoint cannot prevent further requests.
struct EndpointSocket {
    socket: TcpStream,
    deadline: Instant,
}

impl EndpointSocket {
    fn within_deadline(
        &self,
        call: impl FnOnce(&TcpStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let late = || io::Error::new(ErrorKind::TimedOut, "sasl.login.read.timeout.ms has passed");
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(late());
        }
        self.socket.set_read_timeout(Some(remaining))?;
        self.socket.set_write_timeout(Some(remaining))?;
        call(&self.socket).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => late(),
            _ => error,
        })
    }
}

impl Read for EndpointSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.within_deadline(|mut socket| socket.read(buffer))
    }
}

impl Write for EndpointSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.within_deadline(|mut socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
