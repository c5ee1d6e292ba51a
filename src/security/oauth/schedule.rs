//! Decides when to use, replace and drop the OAuth token that all logins share. Reads no clock.
//!
//! Only a login starts a request. With a token that arrives at 0 s and lives for 100 s, a login does this:
//!
//! - until 80 s: it uses the token.
//! - until 100 s: it requests a new token, but uses the old one if the request fails or takes over 1 s.
//! - later: it requests a new token, and fails without one.
//!
//! One request runs at a time, and a pause follows each failed one.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::token::OauthToken;

/// The number of requests in a row for which a login without a token waits. A busy endpoint can get more.
const ATTEMPTS: u32 = 3;

/// The longest wait for a new token while the old one is valid. A longer one could delay a heartbeat too much.
const MAX_REPLACEMENT_WAIT: Duration = Duration::from_secs(1);

/// The least remaining life with which a token is reused, unless that is more than half of its life.
const SHORTEST_SESSION: Duration = Duration::from_secs(2);

/// The current token, and the state of the request for the next one.
#[derive(Default)]
pub(super) struct TokenSchedule {
    current: Option<CachedToken>,
    /// The start of the running request.
    request_start: Option<Instant>,
    last_failure: Option<FailedRequest>,
    /// The number of failures since the last token, and the time of the first.
    failures: u32,
    failing_since: Option<Instant>,
}

struct FailedRequest {
    failure: TokenFailure,
    /// From the failure to the next request.
    pause: Range<Instant>,
    /// Whether a login without a token waits for the next request.
    can_retry: bool,
}

struct CachedToken {
    token: Arc<OauthToken>,
    received: Instant,
    /// From this time on, a login requests a new token.
    replace_at: Instant,
    /// `None` if it is unknown.
    expiry: Option<Instant>,
}

/// What a login does next.
#[derive(Debug)]
pub(super) enum TokenStep {
    Use(Arc<OauthToken>),
    /// Starts a request, which must end with a call of `on_token` or `on_failure`.
    Request,
    Wait,
    Fail(TokenFailure),
}

impl TokenSchedule {
    /// Returns the next step of a login, whose `wait` lasts from its start to its deadline.
    pub(super) fn next(&mut self, wait: &RangeInclusive<Instant>, now: Instant) -> TokenStep {
        let (start, deadline) = (*wait.start(), *wait.end());
        // A login uses a token that arrives during its wait even if it seems expired, because our clock can be wrong.
        if let Some(cached) = &self.current
            && (now < cached.replace_at || cached.received >= start)
        {
            return TokenStep::Use(Arc::clone(&cached.token));
        }
        let last_failure = self.last_failure.as_ref();
        let blocking_failure = last_failure.filter(|it| it.blocks_request(start, now));
        if self.request_start.is_none() && blocking_failure.is_none() {
            self.request_start = Some(now);
            return TokenStep::Request;
        }
        // A request is running or has failed, so fall back on the old token while it is valid.
        if let Some(cached) = &self.current
            && cached.expiry.is_none_or(|expiry| now < expiry)
            && !self.is_worth_waiting(cached, deadline, now)
        {
            return TokenStep::Use(Arc::clone(&cached.token));
        }
        match blocking_failure {
            Some(failed) if failed.can_retry && failed.pause.end < deadline => TokenStep::Wait,
            Some(failed) => TokenStep::Fail(failed.failure.clone()),
            None => TokenStep::Wait,
        }
    }

    /// Returns whether a login should wait for a running request, although the `old` token is valid.
    fn is_worth_waiting(&self, old: &CachedToken, deadline: Instant, now: Instant) -> bool {
        let Some(request_start) = self.request_start else {
            return false;
        };
        let end = old.expiry.map_or(deadline, |expiry| expiry.min(deadline));
        // If no token arrives, the login needs the other half of the time to use the old one.
        let half = end.saturating_duration_since(request_start) / 2;
        now < request_start + MAX_REPLACEMENT_WAIT.min(half)
    }

    /// Stores a token that is valid for `life`. Unless it `is_reusable`, the next login requests another one.
    pub(super) fn on_token(
        &mut self,
        token: OauthToken,
        life: Option<Duration>,
        is_reusable: bool,
        now: Instant,
    ) {
        let reuse = match life {
            Some(life) if is_reusable => life - replacement_margin(life),
            _ => Duration::ZERO,
        };
        *self = Self {
            current: Some(CachedToken {
                token: Arc::new(token),
                received: now,
                replace_at: now.checked_add(reuse).unwrap_or(now),
                expiry: life.and_then(|life| now.checked_add(life)),
            }),
            ..Self::default()
        };
    }

    /// Starts a pause, which doubles within `backoff` with each failure.
    ///
    /// As in Java, the end of `backoff` is also the time for which logins retry a busy endpoint. It counts from the
    /// first failure in a row, so that a long outage does not delay each login.
    pub(super) fn on_failure(
        &mut self,
        failure: TokenFailure,
        backoff: &RangeInclusive<Duration>,
        now: Instant,
    ) {
        let factor = 2_u32.saturating_pow(self.failures);
        let mut pause = backoff.start().saturating_mul(factor).min(*backoff.end());
        self.failures = self.failures.saturating_add(1);
        let since = *self.failing_since.get_or_insert(now);
        let time_left = backoff.end().saturating_sub(now - since);
        // Without a pause, the retries would flood an endpoint that is already overloaded.
        let retries_while_busy =
            matches!(failure, TokenFailure::Busy(_)) && !time_left.is_zero() && !pause.is_zero();
        if retries_while_busy {
            pause = pause.min(time_left);
        }
        let has_attempts =
            !matches!(failure, TokenFailure::Permanent(_)) && self.failures < ATTEMPTS;
        self.last_failure = Some(FailedRequest {
            failure,
            pause: now..now + pause,
            can_retry: retries_while_busy || has_attempts,
        });
        self.request_start = None;
    }

    /// Drops a `token` that a broker has rejected, unless another one has replaced it.
    pub(super) fn on_rejection(&mut self, token: &Arc<OauthToken>) {
        self.current
            .take_if(|cached| Arc::ptr_eq(&cached.token, token));
    }
}

impl FailedRequest {
    /// Returns whether this failure keeps a login from starting a request.
    fn blocks_request(&self, login_start: Instant, now: Instant) -> bool {
        // A short pause can end before the waiting login wakes. That login must still see a final failure.
        let is_final_for_login = self.pause.start >= login_start && !self.can_retry;
        now < self.pause.end || is_final_for_login
    }
}

/// Returns how long before its expiry a token is replaced: 20 s of a life of 100 s, 2 s of 6 s, and 1 s of 2 s.
///
/// A connection logs in again shortly before its token expires. Without the margin, it would get the same token again,
/// and repeat its login at ever shorter intervals.
fn replacement_margin(life: Duration) -> Duration {
    let min_margin = SHORTEST_SESSION.min(life / 2);
    (life / 5).max(min_margin)
}
