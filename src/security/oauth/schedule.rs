//! Decides when to use, replace and drop the token. Reads no clock.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::token::OauthToken;

/// The number of requests in a row for which a login without a token waits. A busy endpoint can get more.
const ATTEMPTS: u32 = 3;

/// The longest wait for a new token while the old one is valid. A longer one could delay a heartbeat too much.
const PATIENCE: Duration = Duration::from_secs(1);

/// The least remaining life with which a token is reused, unless that is more than half of its life.
const SHORTEST_SESSION: Duration = Duration::from_secs(2);

/// The current token, and the state of the request for the next one.
#[derive(Default)]
pub(super) struct TokenSchedule {
    current: Option<CachedToken>,
    /// The start of the running request.
    requested: Option<Instant>,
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
    replacement: Instant,
    /// `None` if it is unknown.
    expiry: Option<Instant>,
}

/// What a login does next.
#[derive(Debug)]
pub(super) enum TokenStep {
    Use(Arc<OauthToken>),
    /// Starts a request, whose result the schedule expects.
    Request,
    Wait,
    Fail(TokenFailure),
}

impl TokenSchedule {
    /// Returns the next step of a login that waits during `wait`.
    pub(super) fn next(&mut self, wait: &RangeInclusive<Instant>, now: Instant) -> TokenStep {
        let (start, deadline) = (*wait.start(), *wait.end());
        // The broker decides on a token that arrives expired, because the clock of this host can be wrong.
        if let Some(cached) = &self.current
            && (now < cached.replacement || cached.received >= start)
        {
            return TokenStep::Use(Arc::clone(&cached.token));
        }
        // A login that wakes after a short pause must still see its failure.
        let pausing = self.last_failure.as_ref().filter(|failed| {
            now < failed.pause.end || (failed.pause.start >= start && !failed.can_retry)
        });
        if self.requested.is_none() && pausing.is_none() {
            self.requested = Some(now);
            return TokenStep::Request;
        }
        if let Some(cached) = &self.current
            && cached.expiry.is_none_or(|expiry| now < expiry)
        {
            // The login needs the other half of the remaining time.
            let end = cached
                .expiry
                .map_or(deadline, |expiry| expiry.min(deadline));
            let is_worth_waiting = self.requested.is_some_and(|since| {
                now < since + PATIENCE.min(end.saturating_duration_since(since) / 2)
            });
            if !is_worth_waiting {
                return TokenStep::Use(Arc::clone(&cached.token));
            }
        }
        match pausing {
            Some(failed) if failed.can_retry && failed.pause.end < deadline => TokenStep::Wait,
            Some(failed) => TokenStep::Fail(failed.failure.clone()),
            None => TokenStep::Wait,
        }
    }

    /// Stores a token that is valid for `life`. Unless it `is_reusable`, the next login requests another one.
    pub(super) fn on_token(
        &mut self,
        token: OauthToken,
        life: Option<Duration>,
        is_reusable: bool,
        now: Instant,
    ) {
        // Connections must reconnect after the replacement. With the same token, each session would be shorter.
        let usable = life.filter(|_| is_reusable).unwrap_or_default();
        let reuse = usable - (usable / 5).max(SHORTEST_SESSION.min(usable / 2));
        *self = Self {
            current: Some(CachedToken {
                token: Arc::new(token),
                received: now,
                replacement: now.checked_add(reuse).unwrap_or(now),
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
        let awaits_endpoint =
            matches!(failure, TokenFailure::Busy(_)) && !time_left.is_zero() && !pause.is_zero();
        if awaits_endpoint {
            pause = pause.min(time_left);
        }
        let has_attempts =
            !matches!(failure, TokenFailure::Permanent(_)) && self.failures < ATTEMPTS;
        self.last_failure = Some(FailedRequest {
            failure,
            pause: now..now + pause,
            can_retry: awaits_endpoint || has_attempts,
        });
        self.requested = None;
    }

    /// Drops `token`, unless another one has replaced it.
    pub(super) fn on_rejection(&mut self, token: &Arc<OauthToken>) {
        self.current
            .take_if(|cached| Arc::ptr_eq(&cached.token, token));
    }
}
