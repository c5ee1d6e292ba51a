//! Tests over the whole layer.
//!
//! - `recorded`: loads the recorded frames and their index
//! - `vectors`: compares each frame with the index
//! - `indexed_request`: builds the requests of the index
//! - `indexed_response`: describes responses like the index
//! - `indexed_set`: compares message sets with the index
//! - `layouts`: versions without recorded frames
//! - `groups`: the requests of broker-coordinated groups
//! - `fetch_by_id`: Fetch 13
//! - `log_identity`: the versions that add topic ids and leader epochs
//! - `hostile`: invalid bytes
//! - `written_samples`: valid bytes for the decoders without recorded frames

mod fetch_by_id;
mod groups;
pub(crate) mod hostile;
mod indexed_request;
mod indexed_response;
mod indexed_set;
mod layouts;
mod log_identity;
pub(crate) mod recorded;
mod vectors;
pub(crate) mod written_samples;
