//! Tests over the whole layer.

mod groups;
pub(crate) mod hostile;
mod indexed_request;
mod indexed_response;
mod indexed_set;
mod layouts;
pub(crate) mod recorded;
mod vectors;
