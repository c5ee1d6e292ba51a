//! When does a batch job succeed, and what does it read?
//!
//! - `leaving`: workers that end beside others
//! - `stop_waits`: jobs that reach `stop.wait.ms`, or must not reach it

mod leaving;
mod stop_waits;
