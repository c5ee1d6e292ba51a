//! Which messages does a stream return, and where does it start and end?

#[cfg(feature = "async")]
mod async_batches;
#[cfg(feature = "async")]
mod async_failures;
#[cfg(feature = "async")]
mod async_streams;
mod batches;
mod chosen;
mod concurrent;
mod failed_programs;
mod positions;
mod tails;
