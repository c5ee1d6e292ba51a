//! Converts bytes into keys and values.

use std::error::Error;

#[deprecated = "decode `Message::key` and `Message::value` directly"]
pub type DecoderError = Box<dyn Error + Send + Sync>;

/// Converts a key or value that is not null (`kafka.serializer.Decoder`). A closure is a decoder too.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
pub trait Decoder<T> {
    fn decode(&mut self, bytes: &[u8]) -> Result<T, DecoderError>;
}

impl<T, F> Decoder<T> for F
where
    F: FnMut(&[u8]) -> Result<T, DecoderError>,
{
    fn decode(&mut self, bytes: &[u8]) -> Result<T, DecoderError> {
        self(bytes)
    }
}

/// Copies the bytes.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
#[derive(Clone, Copy, Debug, Default)]
pub struct BytesDecoder;

impl Decoder<Vec<u8>> for BytesDecoder {
    fn decode(&mut self, bytes: &[u8]) -> Result<Vec<u8>, DecoderError> {
        Ok(bytes.to_vec())
    }
}

/// Reads UTF-8.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
#[derive(Clone, Copy, Debug)]
pub struct StringDecoder {
    is_strict: bool,
}

impl StringDecoder {
    /// Fails for invalid UTF-8.
    pub fn strict() -> Self {
        Self { is_strict: true }
    }

    /// Replaces invalid UTF-8 by U+FFFD.
    pub fn lossy() -> Self {
        Self { is_strict: false }
    }
}

impl Decoder<String> for StringDecoder {
    fn decode(&mut self, bytes: &[u8]) -> Result<String, DecoderError> {
        if self.is_strict {
            let text = std::str::from_utf8(bytes)?;
            return Ok(text.to_owned());
        }
        Ok(String::from_utf8_lossy(bytes).into_owned())
    }
}

/// Reads two bytes, the most significant first.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
#[derive(Clone, Copy, Debug, Default)]
pub struct ShortDecoder;

impl Decoder<i16> for ShortDecoder {
    fn decode(&mut self, bytes: &[u8]) -> Result<i16, DecoderError> {
        exactly(bytes).map(i16::from_be_bytes)
    }
}

/// Reads four bytes, the most significant first.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
#[derive(Clone, Copy, Debug, Default)]
pub struct IntegerDecoder;

impl Decoder<i32> for IntegerDecoder {
    fn decode(&mut self, bytes: &[u8]) -> Result<i32, DecoderError> {
        exactly(bytes).map(i32::from_be_bytes)
    }
}

/// Reads eight bytes, the most significant first.
#[deprecated = "decode `Message::key` and `Message::value` directly"]
#[derive(Clone, Copy, Debug, Default)]
pub struct LongDecoder;

impl Decoder<i64> for LongDecoder {
    fn decode(&mut self, bytes: &[u8]) -> Result<i64, DecoderError> {
        exactly(bytes).map(i64::from_be_bytes)
    }
}

fn exactly<const N: usize>(bytes: &[u8]) -> Result<[u8; N], DecoderError> {
    bytes
        .try_into()
        .map_err(|_| format!("{} bytes instead of {N}", bytes.len()).into())
}
