//! Limits the requests that are in flight together.

use std::time::Duration;

const SMALLEST: usize = 16;
const FIRST: usize = 64;
const LARGEST: usize = 512;

/// How many requests to send before waiting for their responses.
///
/// A server handles the requests of a connection in order, so the `sync` that renews the lease waits for all of them.
/// The window follows the speed of the server, to keep that wait near an eighth of the session timeout.
pub(in crate::zk) struct Window {
    size: usize,
}

impl Window {
    pub(in crate::zk) fn new() -> Self {
        Self { size: FIRST }
    }

    pub(in crate::zk) fn size(&self) -> usize {
        self.size
    }

    /// Adapts the size to the `time` that the last responses took.
    pub(in crate::zk) fn adapt(&mut self, time: Duration, session_timeout: Duration) {
        if time > session_timeout / 8 {
            self.size = (self.size / 2).max(SMALLEST);
        } else if time < session_timeout / 16 {
            self.size = (self.size * 2).min(LARGEST);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size after 10 windows on a server that handles `rate` requests a second.
    fn settled(rate: f64) -> usize {
        let mut window = Window::new();
        for _ in 0..10 {
            let time = Duration::from_secs_f64(window.size() as f64 / rate);
            window.adapt(time, Duration::from_secs(6));
        }
        window.size()
    }

    #[test]
    fn the_size_follows_the_speed_of_the_server() {
        assert_eq!([1e5, 500.0, 50.0, 1.0].map(settled), [512, 256, 32, 16]);
    }
}
