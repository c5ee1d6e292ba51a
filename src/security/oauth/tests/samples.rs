//! Responses of token endpoints and a JWT, for the test with mutated bytes.

use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::security::oauth::OauthToken;
use crate::security::oauth::client_credentials::token_of;
use crate::security::oauth::http_response::HttpResponse;
use crate::tests::mutated_bytes::Sample;

pub(super) const SIZED: &str =
    "HTTP/1.1 200 OK\r\ncontent-length: 36\r\n\r\n{\"access_token\":\"a\",\"expires_in\":60}";
pub(super) const CHUNKED: &str = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
     14;a=b\r\n{\"access_token\":\"a\",\r\n10\r\n\"expires_in\":60}\r\n0\r\n\r\n";
const CLAIMS: &str = r#"{"sub":"a","scope":["b"],"exp":1800000000.5}"#;

pub(crate) fn samples() -> Vec<Sample> {
    let token = jwt(CLAIMS.as_bytes());
    let unsized_body =
        format!("HTTP/1.0 200 OK\r\n\r\n{{\"access_token\":\"{token}\",\"expires_in\":\"3600\"}}");
    let rejection = "HTTP/1.1 401 Unauthorized\r\n\r\n{\"error\":\"invalid_client\"}";
    let sample = |decoder, text: &str, decode: fn(&[u8])| Sample {
        decoder,
        name: text.escape_debug().to_string(),
        bytes: text.into(),
        decode: Box::new(decode),
    };
    let responses = [SIZED, CHUNKED, &unsized_body, rejection];
    let mut samples =
        Vec::from(responses.map(|text| sample("token response", text, read_response)));
    samples.push(sample("JWT", &token, |bytes| {
        read_token(&String::from_utf8_lossy(bytes))
    }));
    samples.push(sample("JWT claims", CLAIMS, |bytes| {
        read_token(&jwt(bytes))
    }));
    samples
}

fn jwt(claims: &[u8]) -> String {
    format!("e30.{}.c2lnbmF0dXJl", URL_SAFE_NO_PAD.encode(claims))
}

fn read_response(bytes: &[u8]) {
    if let Ok(Some(response)) = HttpResponse::parse(bytes, true) {
        let _ = token_of(&response, "the endpoint", SystemTime::now());
    }
}

fn read_token(text: &str) {
    let token = OauthToken::new(text);
    token.hide_in(text);
    if token.check().is_ok() {
        assert_eq!(token.message().iter().filter(|byte| **byte == 1).count(), 3);
    }
}
