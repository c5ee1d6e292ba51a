//! When does a batch job succeed, and what does it read?
//!
//! - `stop_waits`: jobs that reach `stop.wait.ms`, or must not reach it

mod stop_waits;
