//! Pauses the requests to the KDC after a failure to replace an expired ticket.
//!
//! With an expired ticket, each call of the GSSAPI library is a login at the KDC. If the password has changed, the
//! retries of all connections would lock the account within seconds. The library hides whether the KDC is down or
//! refuses the keytab, so both cause a pause.

use std::time::{Duration, Instant};

/// Below the lowest default of `stop.wait.ms`, so that a job outlasts a short outage of the KDC.
const SHORTEST: Duration = Duration::from_secs(5);
const LONGEST: Duration = Duration::from_secs(30);

/// The pause after the latest attempts. Each further failure doubles it.
#[derive(Debug)]
pub(super) struct TicketPause<E>(Option<Pause<E>>);

#[derive(Debug)]
struct Pause<E> {
    attempt: Attempt,
    error: E,
}

/// The permission to contact the KDC once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    start: Instant,
    /// The time from `start` until the next attempt, if this one fails.
    pause: Duration,
}

impl<E: Copy> TicketPause<E> {
    pub(super) const fn new() -> Self {
        Self(None)
    }

    /// Permits an attempt, or repeats the error of the last one during its pause.
    pub(super) fn begin(&mut self, now: Instant) -> Result<Attempt, E> {
        let Some(last) = &mut self.0 else {
            return Ok(Attempt {
                start: now,
                pause: SHORTEST,
            });
        };
        if now < last.attempt.start + last.attempt.pause {
            return Err(last.error);
        }
        // The next pause begins at once. Otherwise all waiting connections would contact the KDC during this attempt.
        last.attempt = Attempt {
            start: now,
            pause: LONGEST.min(last.attempt.pause * 2),
        };
        Ok(last.attempt)
    }

    /// Records the `error` of an attempt that could not replace the ticket. `None` ends the pauses.
    pub(super) fn finish(&mut self, attempt: Attempt, error: Option<E>) {
        // Attempts overlap if the KDC is slow. The failure of an old one must not shorten the pause of a newer one.
        let is_outdated = self
            .0
            .as_ref()
            .is_some_and(|it| attempt.start < it.attempt.start);
        if error.is_some() && is_outdated {
            return;
        }
        self.0 = error.map(|error| Pause { attempt, error });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_pause_for_5_10_20_and_then_30_seconds() {
        type Fails = fn(u64) -> bool;
        // A caller comes each second. The seconds in which an attempt fails, and those of the first attempts.
        let rows: [(&str, Fails, &[u64]); 4] = [
            ("no failure", |_| false, &[0, 1, 2, 3]),
            ("a stale keytab", |_| true, &[0, 5, 15, 35, 65, 95]),
            ("a short outage", |it| it < 7, &[0, 5, 15, 16, 17]),
            ("a second outage", |it| it != 15, &[0, 5, 15, 16, 21, 31]),
        ];
        for (label, fails, expected) in rows {
            let (mut pause, start) = (TicketPause::new(), Instant::now());
            let mut attempts = Vec::new();
            for second in 0..100 {
                match pause.begin(start + Duration::from_secs(second)) {
                    Ok(attempt) => {
                        attempts.push(second);
                        pause.finish(attempt, fails(second).then_some(second));
                    }
                    Err(error) => assert_eq!(Some(&error), attempts.last(), "{label}"),
                }
            }
            assert_eq!(&attempts[..expected.len()], expected, "{label}");
        }
    }

    #[test]
    fn a_late_failure_keeps_the_pause_of_a_newer_attempt() {
        let (mut pause, start) = (TicketPause::new(), Instant::now());
        let slow = pause.begin(start).unwrap();
        let newer = pause.begin(start + SHORTEST).unwrap();
        pause.finish(newer, Some("newer"));
        pause.finish(slow, Some("slow"));
        assert_eq!(pause.begin(start + SHORTEST).unwrap_err(), "newer");
    }

    #[test]
    fn only_one_caller_is_admitted_after_a_pause() {
        let (mut pause, start) = (TicketPause::new(), Instant::now());
        let first = pause.begin(start).unwrap();
        pause.finish(first, Some("expired"));

        let second = pause.begin(start + SHORTEST).unwrap();
        assert_eq!(pause.begin(start + SHORTEST).unwrap_err(), "expired");
        pause.finish(second, None);
        assert!(pause.begin(start + SHORTEST).is_ok());
    }
}
