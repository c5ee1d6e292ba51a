//! Limits the number of headers in a line of any format.

/// Maximum number of headers in a line. Each needs much more memory than its text.
pub(super) const MAX_HEADERS: usize = 10_000;

pub(super) fn too_many_headers() -> String {
    format!("the line exceeds the limit of {MAX_HEADERS} headers")
}
