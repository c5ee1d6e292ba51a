//! Formats messages as lines of JSON. The lines of [`ValueForm`] are a stored format.

use core::fmt::NumBuffer;
use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::ValueEnum;
use kafka_zk_consumer::protocol::{Headers, Timestamp};
use serde::{Deserialize, Serialize};

use crate::cli::commands::consume::json_syntax::is_embeddable;
use crate::cli::commands::consume::record::{Record, type_name};

/// The form of the value in a line that has every key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ValueForm {
    /// A string in value; other bytes than UTF-8 in value_base64
    Text,
    /// JSON of up to 100 levels in value_json; other values in value_base64
    Json,
    /// Each value in value_base64, as for Avro and Protobuf
    Base64,
}

impl ValueForm {
    /// Appends a message with its line end.
    ///
    /// Unused keys for base64 are empty, because DuckDB drops a column that is missing or null in the first files.
    pub(crate) fn append(self, record: &Record<'_>, line: &mut Vec<u8>) {
        append_origin(record, line);
        match record.timestamp {
            Some(timestamp) => append_timestamp(timestamp, line),
            None => line.extend_from_slice(b",\"timestamp\":null,\"timestamp_type\":null"),
        }
        append_headers(record.headers.clone(), append_both, line);
        append_both("key", record.key, line);
        match (self, record.value) {
            (Self::Text, value) => append_both("value", value, line),
            (Self::Json, Some(json)) if is_text(json) && is_embeddable(json) => {
                line.extend_from_slice(b",\"value_json\":");
                line.extend_from_slice(json);
                line.extend_from_slice(b",\"value_base64\":\"\"");
            }
            (Self::Json, value) => {
                line.extend_from_slice(b",\"value_json\":null");
                append_base64("value", value.unwrap_or_default(), line);
            }
            (Self::Base64, value) => append_base64("value", value.unwrap_or_default(), line),
        }
        line.extend_from_slice(match record.value {
            Some(_) => b",\"tombstone\":false}\n",
            None => b",\"tombstone\":true}\n",
        });
    }
}

/// Whether the last of the `lines` of a [`ValueForm`] has bytes in `value_base64`.
pub(crate) fn ends_with_base64(lines: &[u8]) -> bool {
    let rest = lines.strip_suffix(b"\",\"tombstone\":false}\n");
    rest.is_some_and(|it| !it.ends_with(b"\""))
}

/// Appends a message with its line end, and omits the keys that do not apply.
pub(super) fn append_short_line(record: &Record<'_>, line: &mut Vec<u8>) {
    append_origin(record, line);
    if let Some(timestamp) = record.timestamp {
        append_timestamp(timestamp, line);
    }
    if record.headers.len() > 0 {
        append_headers(record.headers.clone(), append_either, line);
    }
    append_either("key", record.key, line);
    append_either("value", record.value, line);
    line.extend_from_slice(b"}\n");
}

/// Starts a line. `kzc archive --verify` relies on the order of these keys.
#[inline(always)]
fn append_origin(record: &Record<'_>, line: &mut Vec<u8>) {
    line.extend_from_slice(b"{\"topic\":");
    append_string(record.topic.as_bytes(), line);
    append_number("partition", record.partition.into(), line);
    append_number("offset", record.offset, line);
}

#[inline(always)]
fn append_timestamp(timestamp: Timestamp, line: &mut Vec<u8>) {
    append_number("timestamp", timestamp.millis, line);
    line.extend_from_slice(b",\"timestamp_type\":\"");
    line.extend_from_slice(type_name(timestamp).as_bytes());
    line.push(b'"');
}

fn append_headers(
    headers: Headers<'_>,
    append_value: impl Fn(&str, Option<&[u8]>, &mut Vec<u8>),
    line: &mut Vec<u8>,
) {
    line.extend_from_slice(b",\"headers\":[");
    for (index, header) in headers.enumerate() {
        if index > 0 {
            line.push(b',');
        }
        line.extend_from_slice(b"{\"name\":");
        append_string(header.name.as_bytes(), line);
        append_value("value", header.value, line);
        line.push(b'}');
    }
    line.push(b']');
}

/// Appends null and UTF-8 as `name`, and other bytes as `<name>_base64`.
#[inline(always)]
fn append_either(name: &str, bytes: Option<&[u8]>, line: &mut Vec<u8>) {
    match bytes {
        Some(bytes) if !is_text(bytes) => append_base64(name, bytes, line),
        text => append_text(name, text, line),
    }
}

/// Like [`append_either`], but also appends the other key.
#[inline(always)]
fn append_both(name: &str, bytes: Option<&[u8]>, line: &mut Vec<u8>) {
    let (text, binary) = match bytes {
        Some(bytes) if !is_text(bytes) => (None, bytes),
        text => (text, [].as_slice()),
    };
    append_text(name, text, line);
    append_base64(name, binary, line);
}

#[inline(always)]
fn is_text(bytes: &[u8]) -> bool {
    bytes.is_ascii() || str::from_utf8(bytes).is_ok()
}

#[inline(always)]
fn append_number(name: &str, number: i64, line: &mut Vec<u8>) {
    append_name(name, "\":", line);
    line.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
}

#[inline(always)]
fn append_text(name: &str, text: Option<&[u8]>, line: &mut Vec<u8>) {
    append_name(name, "\":", line);
    match text {
        Some(text) => append_string(text, line),
        None => line.extend_from_slice(b"null"),
    }
}

#[inline(always)]
fn append_base64(name: &str, bytes: &[u8], line: &mut Vec<u8>) {
    append_name(name, "_base64\":\"", line);
    if !bytes.is_empty() {
        let start = line.len();
        line.resize(start + bytes.len().div_ceil(3) * 4, 0);
        let encoded =
            BASE64_STANDARD.encode_slice(bytes, line.get_mut(start..).unwrap_or_default());
        debug_assert_eq!(encoded, Ok(line.len() - start));
    }
    line.push(b'"');
}

#[inline(always)]
fn append_name(name: &str, end: &str, line: &mut Vec<u8>) {
    line.extend_from_slice(b",\"");
    line.extend_from_slice(name.as_bytes());
    line.extend_from_slice(end.as_bytes());
}

/// Number of bytes that are escaped at once. A `u8` can hold twice this number.
const CHUNK: usize = 120;

/// The text of each pair of bytes, in little-endian order. The highest byte is the length of the text.
static PAIRS: LazyLock<Vec<u64>> = LazyLock::new(|| (0..=u16::MAX).map(text_of_pair).collect());

/// Appends `text`, which is UTF-8, in quotes. The result equals that of `serde_json`.
///
/// Values are often JSON themselves, and `serde_json` needs a branch and two copies for each of their quotes.
fn append_string(text: &[u8], line: &mut Vec<u8>) {
    // Unlike `any`, this compiles to vector instructions.
    let has = |is_it: fn(u8) -> bool| text.iter().fold(false, |any, it| any | is_it(*it));
    let is_plain = !has(|it| (it < b' ') | (it == b'"') | (it == b'\\'));
    if !is_plain && has(|it| (it < b' ') & (it != b'\n') & (it != b'\r') & (it != b'\t')) {
        // Writing to a `Vec` cannot fail.
        let _ = serde_json::to_writer(line, &String::from_utf8_lossy(text));
        return;
    }
    line.push(b'"');
    if is_plain {
        line.extend_from_slice(text);
    } else {
        append_escaped(text, line);
    }
    line.push(b'"');
}

/// Appends text whose only control characters are tabs and line ends.
fn append_escaped(text: &[u8], line: &mut Vec<u8>) {
    let (pairs, last) = text.as_chunks();
    let (texts, mut escaped) = (PAIRS.as_slice(), [0; 256 + 8]);
    for chunk in pairs.chunks(CHUNK / 2) {
        let mut size = 0u8;
        for pair in chunk {
            let place = escaped.get_mut(usize::from(size)..);
            if let Some(text) = texts.get(usize::from(u16::from_le_bytes(*pair)))
                && let Some(place) = place.and_then(<[u8]>::first_chunk_mut)
            {
                *place = text.to_le_bytes();
                size = size.wrapping_add((text >> 56) as u8);
            }
        }
        line.extend_from_slice(escaped.get(..usize::from(size)).unwrap_or_default());
    }
    for byte in last {
        let (text, length) = text_of(*byte);
        line.extend(text.to_le_bytes().into_iter().take(length.into()));
    }
}

fn text_of_pair(pair: u16) -> u64 {
    let [(first, shift), (second, length)] = pair.to_le_bytes().map(text_of);
    first | second << (8 * shift) | u64::from(shift + length) << 56
}

/// Returns the text of a byte in little-endian order, and its length.
fn text_of(byte: u8) -> (u64, u8) {
    let letter = match byte {
        b'"' | b'\\' => byte,
        b'\n' => b'n',
        b'\r' => b'r',
        b'\t' => b't',
        _ => return (byte.into(), 1),
    };
    (u16::from_le_bytes([b'\\', letter]).into(), 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = r#"{"topic":"orders","partition":3,"offset":42,"timestamp":null,"timestamp_type":null,"headers":[],"#;

    /// Returns the line between its headers and its end.
    fn fields(values: ValueForm, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let record = Record {
            topic: "orders",
            partition: 3,
            offset: 42,
            timestamp: None,
            headers: Headers::default(),
            key,
            value,
        };
        let mut line = Vec::new();
        values.append(&record, &mut line);
        let end = format!(",\"tombstone\":{}}}\n", value.is_none());
        let line = String::from_utf8(line).unwrap();
        line.strip_circumfix(START, &end).unwrap().to_owned()
    }

    #[test]
    fn each_form_of_values_has_its_keys() {
        use ValueForm::{Base64, Json, Text};
        for (values, value, expected) in [
            (Text, None, r#""value":null,"value_base64":"""#),
            (Text, Some(&b""[..]), r#""value":"","value_base64":"""#),
            (Text, Some(b"[1]"), r#""value":"[1]","value_base64":"""#),
            (Text, Some(b"\xff"), r#""value":null,"value_base64":"/w==""#),
            (Json, None, r#""value_json":null,"value_base64":"""#),
            (Json, Some(b""), r#""value_json":null,"value_base64":"""#),
            (
                Json,
                Some(b"[ 1.0]"),
                r#""value_json":[ 1.0],"value_base64":"""#,
            ),
            (
                Json,
                Some(b"null"),
                r#""value_json":null,"value_base64":"bnVsbA==""#,
            ),
            (
                Json,
                Some(b"\"\xff\""),
                r#""value_json":null,"value_base64":"Iv8i""#,
            ),
            (Base64, None, r#""value_base64":"""#),
            (Base64, Some(b"[1]"), r#""value_base64":"WzFd""#),
        ] {
            println!("values {values:?}, value {value:?}");
            let expected = format!(r#""key":null,"key_base64":"",{expected}"#);
            assert_eq!(fields(values, None, value), expected);
        }
    }

    #[test]
    fn only_binary_keys_are_base64() {
        let line = |key| fields(ValueForm::Base64, Some(key), None);
        assert!(line(b"").starts_with(r#""key":"","key_base64":"","#));
        assert!(line(b"k").starts_with(r#""key":"k","key_base64":"","#));
        assert!(line(b"\xff").starts_with(r#""key":null,"key_base64":"/w==","#));
    }

    #[test]
    fn escapes_each_character_like_serde_json() {
        for character in ('\0'..='\u{100}').chain(['\u{2028}', '\u{1f600}']) {
            for count in [0, 1, 2, CHUNK - 1, CHUNK, 2 * CHUNK + 1] {
                let only = character.to_string().repeat(count);
                let among = format!("{}{character}\u{e9}", "x".repeat(count));
                let quoted = format!("\"{among}\n");
                for text in [only, among, quoted] {
                    let mut line = Vec::new();
                    append_string(text.as_bytes(), &mut line);
                    assert_eq!(line, serde_json::to_vec(&text).unwrap(), "{text:?}");
                }
            }
        }
    }
}
