//! Logs in to ZooKeeper between the start of a session and its first request.
//!
//! The Kerberos login of zookeeper-client would pass the client's ticket-granting ticket to the server, ignore the
//! configured principal, and block the thread of the session while it waits for the KDC.

use std::io;
use std::io::ErrorKind;
use std::ops::Range;

use futures_lite::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::security::Exchange;

const SASL_OPERATION: i32 = 102;
const MAX_FRAME: usize = 64 << 10;

/// The id follows the protocol version and the timeout.
const SESSION_ID: Range<usize> = 8..16;

const IGNORED: &str = "the server accepted the connection but not the Kerberos login; check the section Server of \
                       its JAAS file, its key, and its clock";

/// Why a login failed and what to do, inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct FailedLogin(pub(super) String);

/// Passes on the client's request for a session. Holds back the response until the login is complete.
pub(super) async fn log_in(
    client: &mut (impl AsyncRead + AsyncWrite + Unpin),
    server: &mut (impl AsyncRead + AsyncWrite + Unpin),
    exchange: &mut (dyn Exchange + Send),
) -> io::Result<()> {
    send(server, &receive(client).await?).await?;
    let response = receive(server).await?;
    // zookeeper-client accepts every session whose id is not 0, even with an invalid timeout.
    if response.get(SESSION_ID) != Some(&[0; 8]) {
        exchange_tokens(server, exchange).await?;
    }
    send(client, &response).await
}

async fn exchange_tokens(
    server: &mut (impl AsyncRead + AsyncWrite + Unpin),
    exchange: &mut (dyn Exchange + Send),
) -> io::Result<()> {
    let failed = |reason| io::Error::other(FailedLogin(reason));
    let mut received = Vec::new();
    while let Some(token) = exchange.step(&received).map_err(failed)? {
        let header = [0, SASL_OPERATION, length(&token)?].map(i32::to_be_bytes);
        send(server, &[header.as_flattened(), &token].concat()).await?;
        let response = match receive(server).await {
            // Servers 3.4 reject a login this way.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                let cause = exchange.probable_cause();
                return Err(failed(format!(
                    "connection closed during the Kerberos login; {cause}"
                )));
            }
            response => response?,
        };
        // The fields are the xid, the zxid, the error, and the token with its length.
        if integer(&response, 12) != Some(0) {
            let cause = exchange.probable_cause();
            return Err(failed(format!(
                "the server rejected the Kerberos login; {cause}"
            )));
        }
        received = response.get(20..).unwrap_or_default().to_vec();
        if received.is_empty() && exchange.awaits_response() {
            return Err(failed(IGNORED.into()));
        }
    }
    Ok(())
}

async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
    if length > MAX_FRAME {
        return Err(ErrorKind::InvalidData.into());
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), body: &[u8]) -> io::Result<()> {
    let frame = [&length(body)?.to_be_bytes(), body].concat();
    stream.write_all(&frame).await?;
    stream.flush().await
}

fn length(bytes: &[u8]) -> io::Result<i32> {
    i32::try_from(bytes.len()).map_err(io::Error::other)
}

fn integer(frame: &[u8], position: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*frame.get(position..)?.first_chunk()?))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::io::{Cursor, Read, Write};

    use futures_lite::future::block_on;
    use futures_lite::io::{AssertAsync, BufWriter};

    use super::*;
    use crate::security::SaslToken;
    use crate::tests::mutated_bytes::Sample;

    const SESSION: &[u8] = b"\0\0\0\x10\0\0\0\0\0\0\x17\x70\0\0\0\0\0\0\0\x01";
    const EXPIRED: &[u8] = b"\0\0\0\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

    #[test]
    fn the_client_gets_its_session_after_the_last_token() {
        let (result, to_client, to_server) = run(&accepted());
        result.unwrap();
        assert_eq!(to_client, SESSION);
        let request = |token| [b"\0\0\0\x0d\0\0\0\0\0\0\0\x66\0\0\0\x01", &[token][..]].concat();
        assert_eq!(
            to_server,
            [b"\0\0\0\x01c".to_vec(), request(1), request(0)].concat()
        );
    }

    #[test]
    fn an_expired_session_is_passed_on_without_a_login() {
        let (result, to_client, to_server) = run(EXPIRED);
        result.unwrap();
        assert_eq!((&*to_client, &*to_server), (EXPIRED, &b"\0\0\0\x01c"[..]));
    }

    #[test]
    fn a_session_with_an_invalid_timeout_needs_a_login() {
        for timeout in [0, -1].map(i32::to_be_bytes) {
            let (result, to_client, _) = run(&[&SESSION[..8], &timeout, &SESSION[12..]].concat());
            assert!(result.is_err() && to_client.is_empty());
        }
    }

    #[test]
    fn the_client_gets_no_session_after_a_failed_login() {
        for (responses, expected) in [
            (vec![], "closed during the Kerberos login; cause"),
            (response(-115, b""), "rejected the Kerberos login; cause"),
            (response(0, b""), "but not the Kerberos login"),
            (vec![0, 1, 0, 1], "invalid data"),
        ] {
            let (result, to_client, _) = run(&[SESSION, &responses].concat());
            let error = result.unwrap_err().to_string();
            assert!(error.contains(expected) && to_client.is_empty(), "{error}");
        }
    }

    #[test]
    fn a_frame_does_not_stay_in_the_buffer_of_tls() {
        let mut stream = BufWriter::new(Vec::new());
        block_on(send(&mut stream, b"c")).unwrap();
        assert_eq!(stream.get_ref(), b"\0\0\0\x01c");
    }

    pub(crate) fn samples() -> Vec<Sample> {
        vec![Sample {
            decoder: "login to ZooKeeper",
            name: "two tokens".into(),
            bytes: accepted(),
            decode: Box::new(|bytes| drop(run(bytes))),
        }]
    }

    fn accepted() -> Vec<u8> {
        [SESSION, &response(0, b"proof"), &response(0, b"")].concat()
    }

    fn response(error: i32, token: &[u8]) -> Vec<u8> {
        let length = length(token).unwrap();
        let header = [20 + length, 0, 0, 0, error, length].map(i32::to_be_bytes);
        [header.as_flattened(), token].concat()
    }

    /// Returns the result, and the bytes that the client and the server receive.
    fn run(from_server: &[u8]) -> (io::Result<()>, Vec<u8>, Vec<u8>) {
        let peer =
            |bytes: &[u8]| AssertAsync::new(ScriptedPeer(Cursor::new(bytes.to_vec()), Vec::new()));
        let (mut client, mut server) = (peer(b"\0\0\0\x01c"), peer(from_server));
        let result = block_on(log_in(&mut client, &mut server, &mut TokensLeft(2)));
        (result, client.into_inner().1, server.into_inner().1)
    }

    struct TokensLeft(u8);

    impl Exchange for TokensLeft {
        fn step(&mut self, _: &[u8]) -> Result<Option<SaslToken>, String> {
            Ok(self.0.checked_sub(1).map(|left| {
                self.0 = left;
                vec![left].into()
            }))
        }

        fn awaits_response(&self) -> bool {
            self.0 > 0
        }

        fn probable_cause(&self) -> String {
            "cause".into()
        }
    }

    /// The bytes that a peer sends, and the bytes that it has received.
    struct ScriptedPeer(Cursor<Vec<u8>>, Vec<u8>);

    impl Read for ScriptedPeer {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            Read::read(&mut self.0, buffer)
        }
    }

    impl Write for ScriptedPeer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            Write::write(&mut self.1, bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
}
