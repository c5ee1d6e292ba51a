//! Finds the status and the body of a response in HTTP/1.1.

use httparse::{EMPTY_HEADER, Status};
use zeroize::Zeroizing;

const MAX_HEADERS: usize = 128;
const MALFORMED: &str = "the response is not valid HTTP";

/// A complete response.
pub(super) struct HttpResponse {
    pub(super) status: u16,
    pub(super) body: Zeroizing<Vec<u8>>,
}

impl HttpResponse {
    /// Parses the bytes so far. Returns `None` if more are needed. `has_ended` means that none follow.
    pub(super) fn parse(mut bytes: &[u8], has_ended: bool) -> Result<Option<Self>, &'static str> {
        loop {
            let mut headers = [EMPTY_HEADER; MAX_HEADERS];
            let mut head = httparse::Response::new(&mut headers);
            let Status::Complete(length) = head.parse(bytes).map_err(|_| MALFORMED)? else {
                return Ok(None);
            };
            bytes = bytes.get(length..).ok_or(MALFORMED)?;
            let status = head.code.ok_or(MALFORMED)?;
            // An interim response precedes the final one.
            if status < 200 {
                continue;
            }
            let header = |name| {
                let found = head
                    .headers
                    .iter()
                    .find(|it| it.name.eq_ignore_ascii_case(name));
                found.map(|header| String::from_utf8_lossy(header.value))
            };
            let body = match (header("transfer-encoding"), header("content-length")) {
                (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => chunks(bytes)?,
                (Some(_), _) => return Err("the response has an unsupported transfer encoding"),
                (None, Some(length)) => {
                    let length: usize = length.parse().map_err(|_| MALFORMED)?;
                    bytes.get(..length).map(<[u8]>::to_vec)
                }
                (None, None) => has_ended.then(|| bytes.to_vec()),
            };
            let body = body.map(Zeroizing::new);
            return Ok(body.map(|body| Self { status, body }));
        }
    }
}

/// Joins the chunks of a body. Returns `None` before the last one.
fn chunks(mut bytes: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
    let mut parts = Vec::new();
    loop {
        let Status::Complete((start, size)) =
            httparse::parse_chunk_size(bytes).map_err(|_| MALFORMED)?
        else {
            return Ok(None);
        };
        if size == 0 {
            return Ok(Some(parts.concat()));
        }
        let size = usize::try_from(size).map_err(|_| MALFORMED)?;
        match bytes.get(start..).and_then(|it| it.split_at_checked(size)) {
            Some((part, [b'\r', b'\n', rest @ ..])) => {
                parts.push(part);
                bytes = rest;
            }
            None | Some((_, [] | [b'\r'])) => return Ok(None),
            Some(_) => return Err(MALFORMED),
        }
    }
}
