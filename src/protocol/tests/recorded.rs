//! The recorded frames and message sets under tests/fixtures/vectors.

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use serde_json::Value;

use crate::protocol::RequestHeader;

/// One entry of the index and the content of its files.
pub(super) struct Vector {
    pub(super) entry: Value,
    request: Vec<u8>,
    response: Vec<u8>,
    set: Vec<u8>,
}

pub(super) fn all() -> &'static [Vector] {
    static VECTORS: LazyLock<Vec<Vector>> = LazyLock::new(|| {
        let index: Value = serde_json::from_str(&read("index.json")).unwrap();
        let vectors = index["vectors"].as_array().unwrap();
        vectors.iter().map(Vector::load).collect()
    });
    &VECTORS
}

impl Vector {
    fn load(entry: &Value) -> Self {
        let bytes = |file: &str| from_hex(&entry[file].as_str().map(read).unwrap_or_default());
        Self {
            request: bytes("request_file"),
            response: bytes("response_file"),
            set: bytes("file"),
            entry: entry.clone(),
        }
    }

    pub(super) fn name(&self) -> &str {
        self.entry["name"].as_str().unwrap()
    }

    pub(super) fn is_exchange(&self) -> bool {
        self.entry["kind"] == "exchange"
    }

    /// Whether it contains frames, not a message set.
    pub(super) fn has_frames(&self) -> bool {
        self.entry["kind"] != "record_set"
    }

    /// Whether `log_identity` checks it, with the private types of later versions.
    pub(super) fn is_about_log_identity(&self) -> bool {
        let layout = ["api_key", "api_version"].map(|field| self.entry[field].as_i64());
        self.entry["source"] == "kafka-4.4.0"
            && matches!(layout, [Some(3), Some(6..)] | [Some(8 | 9 | 23), Some(3..)])
    }

    /// The API key and version of the response to a request with this header.
    pub(super) fn layout(&self, header: Option<&RequestHeader>) -> (i16, i16) {
        let number = |value: &Value| value.as_i64().map(|it| i16::try_from(it).unwrap());
        let (key, version) = match header {
            Some(header) => (Some(header.api_key), Some(header.api_version)),
            None => (
                number(&self.entry["api_key"]),
                number(&self.entry["api_version"]),
            ),
        };
        match &self.entry["response_layout"] {
            // Only the second of two requests has a response.
            Value::Array(layout) if layout[0] == "Metadata" => (3, number(&layout[1]).unwrap()),
            _ => {
                let layout = number(&self.entry["response_layout_version"]);
                (key.unwrap(), layout.or(version).unwrap())
            }
        }
    }

    /// The request frames without their size prefixes.
    pub(super) fn requests(&self) -> Vec<Vec<u8>> {
        frames(&self.request)
    }

    /// The response frames without their size prefixes.
    pub(super) fn responses(&self) -> Vec<Vec<u8>> {
        frames(&self.response)
    }

    /// The recorded message set.
    pub(super) fn message_set(&self) -> Vec<u8> {
        self.set.clone()
    }

    /// The expected content of each response.
    pub(super) fn expected(&self) -> Vec<Value> {
        match &self.entry["expected"] {
            Value::Array(frames) => frames.clone(),
            Value::Null => Vec::new(),
            frame => vec![frame.clone()],
        }
    }
}

/// The bytes of a recorded frame with its size prefix. `side` is `request` or `response`.
pub(crate) fn frame(name: &str, side: &str) -> Vec<u8> {
    from_hex(&read(&format!("{name}.{side}.hex")))
}

/// Decodes hexadecimal text. Ignores line ends.
pub(crate) fn from_hex(hex: &str) -> Vec<u8> {
    let digits: Vec<u8> = hex.bytes().filter(u8::is_ascii_hexdigit).collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16);
    digits.chunks(2).map(|pair| byte(pair).unwrap()).collect()
}

fn read(file: &str) -> String {
    let mut path = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    path.extend(["tests", "fixtures", "vectors", file]);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn frames(mut bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    while let Some((size, rest)) = bytes.split_first_chunk() {
        let (frame, rest) = rest.split_at(u32::from_be_bytes(*size).try_into().unwrap());
        frames.push(frame.to_vec());
        bytes = rest;
    }
    assert!(bytes.is_empty());
    frames
}
