//! Errors of decoding.

use std::io;

/// Why a frame could not be decoded, and at which field.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    /// The frame ends inside the field.
    #[error("{field} needs {needed} bytes, the frame has {left} left")]
    Truncated {
        field: &'static str,
        needed: usize,
        left: usize,
    },

    /// A length or count is negative, or larger than the rest of the frame.
    #[error("{field} claims a length of {length}, the frame has {left} bytes left")]
    Length {
        field: &'static str,
        length: i64,
        left: usize,
    },

    /// The size of a frame is less than its header or more than the limit.
    #[error("frame size {size} is not within {least} to {most}")]
    FrameSize {
        size: i32,
        least: usize,
        most: usize,
    },

    /// A message set is larger than a request before Fetch 3 allows.
    #[error("{field} has {size} bytes, the request allows {most}")]
    Oversized {
        field: &'static str,
        size: usize,
        most: usize,
    },

    /// A string is not UTF-8.
    #[error("{field} is not UTF-8: {text:?}")]
    Utf8 { field: &'static str, text: String },

    /// A value is unknown.
    #[error("{field} has the unknown value {value}")]
    Value { field: &'static str, value: i64 },

    /// The version is not supported.
    #[error("version {version} of {api} is not supported")]
    Version { api: &'static str, version: i16 },

    /// The stream failed, ended or timed out before the field was complete.
    #[error("stream failed in {field}")]
    Io {
        field: &'static str,
        source: io::Error,
    },
}

#[cfg(test)]
impl DecodeError {
    /// Whether the stream failed, not the decoding.
    pub(crate) fn is_io(&self) -> bool {
        matches!(self, Self::Io { .. })
    }

    /// The field at which decoding failed.
    pub(crate) fn field(&self) -> &'static str {
        match self {
            Self::Truncated { field, .. }
            | Self::Length { field, .. }
            | Self::Oversized { field, .. }
            | Self::Utf8 { field, .. }
            | Self::Value { field, .. }
            | Self::Io { field, .. } => field,
            Self::FrameSize { .. } => "size",
            Self::Version { .. } => "api_version",
        }
    }
}
