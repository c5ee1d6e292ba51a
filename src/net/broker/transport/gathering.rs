//! The pause in which TLS records gather in the socket.
//!
//! A broker sends one record at a time, and waking for each would cost more CPU time than decrypting it. But during a
//! pause the kernel delays its TCP acknowledgements, so a broker that fills its send buffer must wait for us. No fixed
//! time suits both a slow and a fast broker, so the pause follows the bytes that it gathers.

use std::time::Duration;

/// The bytes that a pause should gather. A broker's send buffer has 100 KiB by default.
const TARGET_BYTES: usize = 64 * 1024;

/// The most that a pause can delay a response.
const LONGEST: Duration = Duration::from_micros(200);

const STEP: Duration = Duration::from_micros(5);

/// Chooses the pauses of one connection. The first one is zero.
#[derive(Default)]
pub(super) struct Gathering {
    pause: Duration,
}

impl Gathering {
    pub(super) fn pause(&self) -> Duration {
        self.pause
    }

    /// Adapts the pause to the `bytes` of the read that has followed it.
    pub(super) fn on_read(&mut self, bytes: usize) {
        self.pause = if bytes > TARGET_BYTES {
            self.pause.saturating_sub(STEP)
        } else {
            LONGEST.min(self.pause + STEP)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_follows_the_speed_of_the_broker() {
        let mut gathering = Gathering::default();
        for (label, bytes_per_microsecond, expected_micros) in [
            ("a slow broker", 100, 200..=200),
            ("a fast broker", 1_000, 60..=70),
            ("a broker that needs no pause", 100_000, 0..=5),
            ("a slow broker again", 500, 130..=135),
        ] {
            let micros = |it: &Gathering| usize::try_from(it.pause().as_micros()).unwrap();
            for _ in 0..50 {
                gathering.on_read(bytes_per_microsecond * micros(&gathering));
            }
            let micros = micros(&gathering);
            assert!(expected_micros.contains(&micros), "{label}: {micros}");
        }
    }
}
