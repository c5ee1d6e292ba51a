//! Which messages does a stream return, and where does it start and end?

mod batches;
mod chosen;
mod gaps;
mod positions;
