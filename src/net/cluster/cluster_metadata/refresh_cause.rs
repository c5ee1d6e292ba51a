//! Describes a refresh for the log.

use std::fmt;
use std::time::Duration;

/// The view that a refresh replaces, and the reason. It is a copy, so that the logger runs without the cache's lock.
pub(super) struct RefreshCause {
    pub(super) version: u64,
    /// `None` for version 0, the empty view before the first response.
    pub(super) age: Option<Duration>,
    pub(super) text: &'static str,
}

impl fmt::Display for RefreshCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {}", self.version)?;
        if let Some(age) = self.age {
            write!(f, ", {} ms old", age.as_millis())?;
        }
        write!(f, ": {}", self.text)
    }
}
