//! Writes numbered requests to a transport, and reads their responses.

use std::io::{self, BufRead, BufReader, ErrorKind};
use std::time::{Duration, Instant};

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker::distance::Distance;
use crate::net::broker::transport::{
    DeadlineSocket, REQUIRES_TLS, ReceiveError, Transport, is_closed, open_frame,
};
use crate::protocol::{
    ApiVersionsRequest, DecodeError, MetadataRequest, Reader, Request, request_frame,
};
use crate::sync;

/// The largest response to any request except Fetch. Metadata needs about 100 bytes per partition of the cluster.
pub(super) const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;

/// The most bytes to skip after a decoded response. With more left, reconnecting is cheaper.
const MAX_SKIPPED: usize = 64 * 1024;

/// The size of the read buffer. Larger reads bypass it.
const READ_BUFFER_BYTES: usize = 8 * 1024;

/// How long the first response on a connection may take before a warning.
const WARN_AFTER: Duration = Duration::from_secs(3);

/// The operation in the error for a lost response.
pub(super) const RECEIVING: &str = "waiting for the response";

pub(super) const MAY_REQUIRE_LOGIN: &str =
    "if this listener requires a login, set security.protocol to SASL_PLAINTEXT or SASL_SSL";

/// The requests of one socket. After a failure it is unusable, because the start of the next response is unknown.
pub(super) struct RequestStream {
    address: BrokerAddress,
    reader: BufReader<Transport>,
    correlation_id: i32,
    /// When the last request began.
    pub(super) sent: Instant,
    pub(super) distance: Distance,
    pub(super) has_responded: bool,
    /// Whether the client has logged in, or the broker has served a request that would need a login.
    pub(super) is_admitted: bool,
    /// Whether a part of the last response is unread.
    pub(super) has_unread_body: bool,
}

/// Returns the frame of `request`, in the memory of `buffer`.
pub(super) fn encode<Q: Request>(
    request: &Q,
    version: i16,
    client_id: &str,
    buffer: Vec<u8>,
) -> Result<Vec<u8>, Error> {
    request_frame(request, version, 0, Some(client_id), buffer).map_err(|source| Error::Request {
        api: Q::API,
        source: Box::new(source),
    })
}

impl RequestStream {
    /// Sends a frame from [`encode`] with the next correlation id.
    pub(super) fn send(&mut self, frame: &mut [u8]) -> Result<(), Error> {
        if self.has_unread_body {
            return Err(self.lost(RECEIVING, ErrorKind::InvalidData.into()));
        }
        self.correlation_id = self.next_id();
        // It follows the size, the API key and the version.
        if let Some(id) = frame.get_mut(8..12) {
            id.copy_from_slice(&self.correlation_id.to_be_bytes());
        }
        self.sent = sync::now();
        self.transport()
            .write_all(frame)
            .map_err(|source| self.lost("sending", source))
    }

    /// Waits for the response to the last request. Returns its body, for [`read`](Self::read).
    pub(super) fn begin_response<Q: Request>(
        &mut self,
        max_bytes: usize,
    ) -> Result<Reader<'static>, Error> {
        // Other requests can make the broker delay the response.
        let is_greeting = matches!(Q::API, MetadataRequest::API | ApiVersionsRequest::API);
        let warning = sync::now() + WARN_AFTER;
        if is_greeting
            && !self.has_responded
            && warning < self.socket().limits().0
            && !self.responds_by(warning)?
        {
            warn!(
                "{} accepts connections but has not responded for {} s; \
                 if this persists, check that a Kafka broker runs there and is not suspended, overloaded or at max.connections",
                self.address,
                WARN_AFTER.as_secs()
            );
        }
        let body =
            open_frame(&mut self.reader, self.correlation_id, max_bytes).map(Reader::suspend);
        let body = body.map_err(|error| self.failed(Q::API, error))?;
        self.distance.response = self.distance.response.min(sync::now() - self.sent);
        self.has_unread_body = true;
        Ok(body)
    }

    /// Reads the next fields of `body` with `decode`.
    pub(super) fn read<Q: Request, T>(
        &mut self,
        body: &mut Reader<'static>,
        decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        let result = body.resume(&mut self.reader, decode);
        result.map_err(|error| self.failed(Q::API, error.into()))
    }

    pub(super) fn end_response<Q: Request>(&mut self, body: &mut Reader<'static>) {
        self.has_unread_body = body.remaining() > MAX_SKIPPED
            || body.resume(&mut self.reader, |it| it.skip_rest()).is_err();
        self.has_responded = true;
        self.is_admitted |= Q::KEY != ApiVersionsRequest::KEY;
    }

    pub(super) fn new(address: BrokerAddress, transport: Transport, handshake: Duration) -> Self {
        Self {
            address,
            reader: BufReader::with_capacity(READ_BUFFER_BYTES, transport),
            correlation_id: -1,
            sent: sync::now(),
            distance: Distance {
                handshake,
                response: Duration::MAX,
            },
            has_responded: false,
            is_admitted: false,
            has_unread_body: false,
        }
    }

    // Refinements and helpers.

    pub(super) fn transport(&mut self) -> &mut Transport {
        self.reader.get_mut()
    }

    pub(super) fn socket(&mut self) -> &mut DeadlineSocket {
        self.transport().socket()
    }

    /// Whether the broker has closed the connection, or sent unexpected bytes. Does not block.
    pub(super) fn is_stale(&mut self) -> bool {
        !self.reader.buffer().is_empty() || self.transport().is_stale()
    }

    /// Sends all `frames` without waiting for a response. Call `expect_next` before each response after the first.
    pub(super) fn send_all(&mut self, frames: &mut [Vec<u8>]) -> Result<(), Error> {
        let first = self.next_id();
        frames.iter_mut().try_for_each(|frame| self.send(frame))?;
        self.correlation_id = first;
        Ok(())
    }

    /// Expects the response to the next frame of [`send_all`](Self::send_all).
    pub(super) fn expect_next(&mut self) {
        self.correlation_id = self.next_id();
    }

    fn next_id(&self) -> i32 {
        self.correlation_id.checked_add(1).unwrap_or(0)
    }

    /// Returns whether the response begins by `time`. The stream stays usable if it does not.
    pub(super) fn responds_by(&mut self, time: Instant) -> Result<bool, Error> {
        self.socket().interim = Some(time);
        let first_byte = self.reader.fill_buf().map(|_| true);
        self.socket().interim = None;
        match first_byte {
            Err(error) if error.kind() == ErrorKind::TimedOut && time <= sync::now() => Ok(false),
            result => result.map_err(|source| self.lost(RECEIVING, source)),
        }
    }

    /// Reads the response to the last request with `decode`, while it arrives.
    pub(super) fn receive<Q: Request, T>(
        &mut self,
        max_bytes: usize,
        decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        let mut body = self.begin_response::<Q>(max_bytes)?;
        let response = self.read::<Q, _>(&mut body, decode)?;
        self.end_response::<Q>(&mut body);
        Ok(response)
    }

    fn failed(&self, api: &'static str, error: ReceiveError) -> Error {
        let (address, reason) = (self.address.clone(), REQUIRES_TLS.into());
        match error {
            ReceiveError::Socket(source) => self.lost(RECEIVING, source),
            ReceiveError::TlsAlert => Error::Tls { address, reason },
            ReceiveError::Invalid(source) => Error::Response {
                address,
                api,
                source,
            },
        }
    }

    fn lost(&self, doing: &'static str, mut source: io::Error) -> Error {
        if doing == RECEIVING && is_closed(&source) && !self.is_admitted {
            let reason = format!("connection closed without a response; {MAY_REQUIRE_LOGIN}");
            source = io::Error::new(source.kind(), reason);
        }
        Error::Broker {
            address: self.address.clone(),
            doing,
            source,
        }
    }
}
