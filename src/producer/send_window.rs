//! Adapts the size of requests to the link and the brokers.

use std::time::Duration;

const MIN_BYTES: usize = 256 << 10;
const FIRST: usize = 512 << 10;
const MAX_BYTES: usize = 8 << 20;

/// Intended duration of a request, far below its timeout.
const TARGET: Duration = Duration::from_secs(1);

/// The maximum bytes in flight, to all leaders together.
///
/// A large window hides the round trip. On a slow link or over a quota, it would cause timeouts and so duplicates.
#[derive(Clone, Copy, Debug)]
pub(super) struct SendWindow {
    bytes: usize,
    has_lost: bool,
}

impl Default for SendWindow {
    fn default() -> Self {
        Self {
            bytes: FIRST,
            has_lost: false,
        }
    }
}

impl SendWindow {
    pub(super) fn bytes(self) -> usize {
        self.bytes
    }

    /// Returns the size of the window after `sent` bytes, if their responses arrive quickly.
    pub(super) fn bytes_after(self, sent: usize) -> usize {
        let growth = if self.has_lost { sent / 128 } else { 2 * sent };
        (sent + growth).clamp(self.bytes, MAX_BYTES)
    }

    /// Records that `sent` bytes took `time`, including the throttle time.
    pub(super) fn on_responses(&mut self, sent: usize, time: Duration) {
        let possible = sent as u128 * TARGET.as_micros() / time.as_micros().max(1);
        let possible = usize::try_from(possible).unwrap_or(usize::MAX);
        // Small requests take a round trip too, so their rate is not that of the link.
        let least = if time > TARGET { MIN_BYTES } else { self.bytes };
        self.bytes = possible.clamp(least, self.bytes_after(sent));
    }

    /// Records a lost request. A broker closes the connection if one exceeds `socket.request.max.bytes`.
    pub(super) fn on_loss(&mut self, sent: usize) {
        if sent > MIN_BYTES {
            self.bytes = (sent / 2).clamp(MIN_BYTES, self.bytes);
            self.has_lost = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the window after ten full requests with a round trip of 20 ms.
    fn settled(mut window: SendWindow, bytes_per_milli: usize) -> SendWindow {
        for _ in 0..10 {
            let millis = 20 + window.bytes / bytes_per_milli;
            window.on_responses(window.bytes, Duration::from_millis(millis as u64));
        }
        window
    }

    #[test]
    fn follows_the_speed_of_the_link() {
        let fast = settled(SendWindow::default(), 100_000);
        assert_eq!(fast.bytes(), MAX_BYTES);
        assert!((900_000..1_000_000).contains(&settled(fast, 1_000).bytes()));
        assert_eq!(settled(fast, 30).bytes(), MIN_BYTES);
    }

    #[test]
    fn small_requests_leave_it_unchanged() {
        let mut window = SendWindow::default();
        window.on_responses(100, Duration::ZERO);
        window.on_responses(100, Duration::from_millis(20));
        window.on_loss(100);
        assert_eq!(window.bytes(), FIRST);
    }

    #[test]
    fn halves_after_a_loss_and_then_grows_slowly() {
        let mut window = settled(SendWindow::default(), 100_000);
        window.on_loss(MAX_BYTES);
        assert_eq!(window.bytes(), MAX_BYTES / 2);
        let later = settled(window, 100_000).bytes();
        assert!((MAX_BYTES / 2 + 1..MAX_BYTES * 6 / 10).contains(&later));
    }
}
