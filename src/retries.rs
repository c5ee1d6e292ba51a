//! Repeats the requests with which a scan or a command of `kzc` begins.
//!
//! The connector's own lookups fail at once, because programs skip dead partitions or fall back to another start. A
//! caller that must outlast a leader election or the start of a broker repeats them here.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::sync;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// One time limit and one warning for the retries of any number of requests.
///
/// Only failed attempts and pauses use up the time. If the brokers omit a partition, a listing of topics can wait for
/// all of `stop.wait.ms`, and then succeed. If that counted, the next request would get no retry during an election.
pub struct Retries<'a> {
    limit: Duration,
    key: Option<&'static str>,
    wait: Box<dyn Fn(Duration) -> bool + 'a>,
    remaining: Cell<Duration>,
    has_paused: Cell<bool>,
}

impl<'a> Retries<'a> {
    /// Allows retries for `limit`. The warning names the `key` that sets this limit.
    ///
    /// `wait` sleeps for a pause, and returns `false` if the caller must stop.
    pub fn new(
        limit: Duration,
        key: Option<&'static str>,
        wait: impl Fn(Duration) -> bool + 'a,
    ) -> Self {
        Self {
            limit,
            key,
            wait: Box::new(wait),
            remaining: Cell::new(limit),
            has_paused: Cell::new(false),
        }
    }

    /// Repeats `request` after retriable errors.
    ///
    /// # Errors
    ///
    /// The error of the last attempt.
    pub fn run<T>(&self, request: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        self.run_while(request, |result| {
            result.as_ref().err().filter(|it| it.is_retriable())
        })
    }

    /// Repeats `request` while `error_to_retry` finds an error in its result. Returns the last result.
    pub fn run_while<R>(
        &self,
        mut request: impl FnMut() -> R,
        error_to_retry: impl Fn(&R) -> Option<&Error>,
    ) -> R {
        // The last attempt needs no test of its result, and that test can send further requests.
        while !self.remaining.get().is_zero() {
            let began = sync::now();
            let result = request();
            let Some(error) = error_to_retry(&result) else {
                return result;
            };
            self.use_time_since(began);
            if self.remaining.get().is_zero() || !self.pause_after(error) {
                return result;
            }
        }
        request()
    }

    /// Warns of the first error, and pauses before the next attempt. Returns `false` if the caller must stop.
    pub fn pause_after(&self, error: &Error) -> bool {
        if !self.has_paused.replace(true) {
            let millis = self.limit.as_millis();
            let key = self.key.map(|it| format!(" ({it})")).unwrap_or_default();
            warn!("{}; retrying for {millis} ms{key}", error.chain());
        }
        let began = sync::now();
        let may_continue = (self.wait)(PAUSE.min(self.remaining.get()));
        self.use_time_since(began);
        may_continue
    }

    fn use_time_since(&self, began: Instant) {
        let used = sync::now() - began;
        self.remaining
            .set(self.remaining.get().saturating_sub(used));
    }
}

#[cfg(all(test, feature = "embedded"))]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::tests::kit::{seconds, simulate, sleep, timed};
    use crate::tests::logged_warnings::warnings_of;

    const LIMIT: Duration = Duration::from_secs(10);

    fn retries() -> Retries<'static> {
        Retries::new(LIMIT, Some("stop.wait.ms"), |time| {
            sleep(time);
            true
        })
    }

    fn fail() -> Result<(), Error> {
        Err(Error::SessionExpired)
    }

    #[test]
    fn failures_share_the_limit_and_a_slow_success_uses_none() {
        simulate(|| {
            let retries = retries();
            let slow = |result| {
                sleep(seconds(4));
                result
            };
            let warnings = warnings_of(|| {
                retries.run(|| slow(Ok(()))).unwrap();
                let mut results = [fail(), Ok(())].into_iter();
                retries.run(|| slow(results.next().unwrap())).unwrap();
                let (result, took) = timed(|| retries.run(fail));
                assert_matches!(result, Err(Error::SessionExpired));
                assert!(
                    took.abs_diff(LIMIT - seconds(4) - PAUSE) < PAUSE / 2,
                    "{took:?}"
                );
            });
            assert_eq!(
                warnings.trim(),
                "session expired; retrying for 10000 ms (stop.wait.ms)"
            );
        });
    }

    #[test]
    fn a_final_error_a_stop_or_no_time_allows_one_attempt() {
        for (label, limit, may_continue, is_retriable) in [
            ("final error", LIMIT, true, false),
            ("stop", LIMIT, false, true),
            ("no time", Duration::ZERO, true, true),
        ] {
            let mut attempts = 0;
            let result = Retries::new(limit, None, |_| may_continue).run(|| {
                attempts += 1;
                if is_retriable {
                    fail()
                } else {
                    Err(Error::Closed)
                }
            });
            assert_eq!((result.is_err(), attempts), (true, 1), "{label}");
        }
    }
}
