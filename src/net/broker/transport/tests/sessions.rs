//! TLS sessions with a server in memory, whose records arrive in pieces of random sizes.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;
use std::{fs, io, iter};

use rustls::version::{TLS12, TLS13};
use rustls::{
    AlertDescription, CertificateError, Error, HandshakeKind, ServerConfig, ServerConnection,
};
use tempfile::NamedTempFile;

use super::CORRUPTED_RECORD;
use super::script::Certificate::{OfStranger, Valid};
use super::script::{TRUSTED, authority, server_config};
use crate::config::SecurityProtocol;
use crate::net::broker::transport::deadline_socket::closed_by_broker;
use crate::net::broker::transport::tls_session::TlsSession;
use crate::security::{Security, to_pem};
use crate::support::{Random, from_environment, random_seed, search_depth};

/// The most bytes of one request, response or read. It exceeds the buffer of a session.
const MAX_BYTES: usize = 1 << 18;

/// The last record of a run is a closure, an alert, incomplete or corrupted.
#[test]
fn random_splits_keep_all_data_and_report_the_end() {
    let (security, _file) = trusting_client();
    let servers = [&TLS12, &TLS13].map(|version| server_config(Valid, version, false));
    let mut random = Random::new(0);
    let data = Vec::from_iter((0..MAX_BYTES / 4).flat_map(|_| random.number().to_le_bytes()));
    let (first, rounds) = (random_seed(), from_environment("KZC_RANDOM_ROUNDS"));
    for seed in first..first + rounds.unwrap_or(search_depth(48)) {
        println!("KZC_RANDOM_SEED={seed}");
        let mut random = Random::new(!seed);
        let mut server = random.choice(&servers).unwrap().clone();
        // Small records also split the messages of the handshake.
        server.max_fragment_size = random.is_one_in(2).then(|| 64 + random.below(2000));
        let mut link = TlsLink::open(&security, &server, seed).unwrap();
        for _ in 0..30 {
            let bytes = &data[random.below(MAX_BYTES)..][..size(&mut random)];
            match random.below(8) {
                0 => link.request(bytes),
                // TLS 1.2 has no key updates.
                1 => drop(link.server.refresh_traffic_keys()),
                2 => link.client.process().unwrap(),
                3 | 4 => link.respond(bytes),
                _ => drop(link.read().map_err(assert_timeout)),
            }
        }
        link.request(b"last");
        link.check_end(random.below(4));
    }
}

#[test]
fn resumes_a_session_until_the_server_is_renewed() {
    for version in [&TLS12, &TLS13] {
        let (security, _file) = trusting_client();
        let kind = |server: &ServerConfig| {
            TlsLink::open(&security, server, 0).map(|link| link.server.handshake_kind().unwrap())
        };
        for server in [(); 2].map(|()| server_config(Valid, version, false)) {
            assert_eq!(kind(&server), Ok(HandshakeKind::Full));
            assert_eq!(kind(&server), Ok(HandshakeKind::Resumed));
            assert_eq!(kind(&server), Ok(HandshakeKind::Resumed));
        }
        let stranger = server_config(OfStranger, version, false);
        assert_eq!(kind(&stranger), Err(CertificateError::UnknownIssuer.into()));
    }
}

/// The server would resume the session, and then show no certificate.
#[test]
fn a_session_does_not_outlive_its_trust_store() {
    for version in [&TLS12, &TLS13] {
        let (security, file) = trusting_client();
        let server = server_config(Valid, version, false);
        TlsLink::open(&security, &server, 0).unwrap();
        fs::write(&file, to_pem("CERTIFICATE", authority("next").der())).unwrap();
        security.reload();
        let error = TlsLink::open(&security, &server, 0).err();
        assert_eq!(error, Some(CertificateError::UnknownIssuer.into()));
    }
}

struct TlsLink {
    client: TlsSession,
    server: ServerConnection,
    wire: SplittingWire,
    /// The server's data that the client has not returned yet.
    expected: VecDeque<u8>,
}

impl TlsLink {
    /// Runs the handshake, and receives the tickets.
    fn open(security: &Security, server: &ServerConfig, seed: u64) -> Result<Self, Error> {
        let credentials = security.credentials();
        let tls = credentials.tls.as_ref().unwrap();
        let mut link = Self {
            client: TlsSession::new(tls.unbuffered_connection("kafka").unwrap()),
            server: ServerConnection::new(Arc::new(server.clone())).unwrap(),
            wire: SplittingWire {
                bytes: VecDeque::new(),
                random: Random::new(seed),
                is_closed: false,
            },
            expected: VecDeque::new(),
        };
        link.server.set_buffer_limit(None);
        loop {
            link.client.process().map_err(|it| cause(it).unwrap())?;
            link.flush_client();
            if !link.client.is_handshaking() && link.wire.bytes.is_empty() {
                return Ok(link);
            }
            let received = link.client.receive(&mut link.wire);
            received.map(drop).unwrap_or_else(assert_timeout);
        }
    }

    fn request(&mut self, bytes: &[u8]) {
        self.client.send(bytes).unwrap();
        assert!(self.flush_client() == bytes, "wrong request");
    }

    fn respond(&mut self, bytes: &[u8]) {
        self.expected.extend(bytes);
        let records = self.records_of(bytes);
        self.wire.bytes.extend(&records);
    }

    /// Returns the data that the server has received.
    fn flush_client(&mut self) -> Vec<u8> {
        let (records, mut data) = (self.client.take_unsent(), Vec::new());
        let mut records = &records[..];
        while !records.is_empty() {
            self.server.read_tls(&mut records).unwrap();
            let state = self.server.process_new_packets().unwrap();
            let mut more = vec![0; state.plaintext_bytes_to_read()];
            self.server.reader().read_exact(&mut more).unwrap();
            data.extend(&more);
        }
        self.respond(&[]);
        data
    }

    /// Returns all waiting records of the server, with those of `bytes` at the end.
    fn records_of(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.server.writer().write_all(bytes).unwrap();
        let mut records = Vec::new();
        while self.server.wants_write() {
            self.server.write_tls(&mut records).unwrap();
        }
        records
    }

    fn read(&mut self) -> io::Result<()> {
        let mut buffer = vec![0; size(&mut self.wire.random)];
        let count = loop {
            match self.client.decrypt(&mut buffer)? {
                0 => _ = self.client.receive(&mut self.wire)?,
                count => break count,
            }
        };
        let mut expected = vec![0; count];
        self.expected
            .read_exact(&mut expected)
            .expect("no more data");
        assert!(buffer[..count] == expected, "wrong data");
        Ok(())
    }

    /// Ends the connection in one of four ways. The client must return all earlier data, and then only the error.
    fn check_end(mut self, way: usize) {
        let (records, expected) = match way {
            0 => {
                self.server.send_close_notify();
                let ignored = CORRUPTED_RECORD.to_vec();
                ([self.records_of(&[]), ignored].concat(), None)
            }
            1 => {
                self.server.read_tls(&mut &*CORRUPTED_RECORD).unwrap();
                self.server.process_new_packets().unwrap_err();
                let mut alert = Vec::new();
                self.server.write_tls(&mut alert).unwrap();
                let error = Error::AlertReceived(AlertDescription::BadRecordMac);
                (alert, Some(error))
            }
            2 => {
                let mut record = self.records_of(b"incomplete");
                record.truncate(self.wire.random.below(record.len()));
                (record, None)
            }
            _ => {
                let mut record = self.records_of(b"corrupted");
                let position = 5 + self.wire.random.below(record.len() - 5);
                record[position] ^= 1;
                record.extend(self.records_of(b"valid"));
                (record, Some(Error::DecryptError))
            }
        };
        self.wire.bytes.extend(&records);
        self.wire.is_closed = true;
        let errors = iter::repeat_with(|| self.read()).filter_map(Result::err);
        for error in errors.filter(|it| it.kind() != ErrorKind::TimedOut).take(3) {
            assert_eq!(error.kind() == ErrorKind::UnexpectedEof, expected.is_none());
            assert_eq!(cause(error), expected);
        }
        assert_eq!(self.expected.len(), 0, "data before the end is missing");
        assert_eq!(self.client.send(b"late").is_ok(), way == 2);
    }
}

/// Returns a random part of its bytes in each read, or times out.
struct SplittingWire {
    bytes: VecDeque<u8>,
    random: Random,
    is_closed: bool,
}

impl Read for SplittingWire {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes.is_empty() && self.is_closed {
            return Err(closed_by_broker());
        }
        if self.bytes.is_empty() || self.random.is_one_in(10) {
            return Err(ErrorKind::TimedOut.into());
        }
        // Large reads would hardly split a handshake.
        let most = size(&mut self.random).min(1 + self.random.below(2 * self.bytes.len()));
        let count = buffer.len().min(most);
        self.bytes.read(&mut buffer[..count])
    }
}

/// Returns a size from 1 to [`MAX_BYTES`]. All magnitudes are equally likely.
fn size(random: &mut Random) -> usize {
    let most = MAX_BYTES >> random.below(19);
    1 + random.below(most)
}

pub(super) fn trusting_client() -> (Security, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, to_pem("CERTIFICATE", TRUSTED.der())).unwrap();
    let path = file.path().display().to_string();
    let properties = [("ssl.truststore.location".into(), path)].into();
    let security = Security::new(
        SecurityProtocol::Ssl,
        &properties,
        None,
        crate::config::PipeCache::default(),
    );
    (security.unwrap(), file)
}

fn cause(error: io::Error) -> Option<Error> {
    error.downcast().ok()
}

fn assert_timeout(error: io::Error) {
    assert_eq!(error.kind(), ErrorKind::TimedOut, "{error}");
}
