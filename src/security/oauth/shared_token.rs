//! The token that all connections of a client share.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::{Condvar, Mutex};

use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::schedule::{TokenSchedule, TokenStep};
use crate::security::oauth::settings::OauthLogin;
use crate::security::oauth::token::OauthToken;

/// The longest time to block without checking for a cancellation.
const SLICE: Duration = Duration::from_millis(20);

/// Provides the current token, and runs at most one request for the next one.
#[derive(Default)]
pub(crate) struct SharedToken {
    schedule: Mutex<TokenSchedule>,
    changed: Condvar,
}

impl SharedToken {
    /// Returns a token for one login. Waits at most until `deadline`.
    pub(crate) fn get(
        self: &Arc<Self>,
        login: &Arc<OauthLogin>,
        deadline: Instant,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<Arc<OauthToken>, TokenFailure> {
        let wait = Instant::now()..=deadline;
        loop {
            let mut schedule = self.schedule.lock();
            let step = schedule.next(&wait, Instant::now());
            if matches!(step, TokenStep::Wait) {
                self.changed.wait_for(&mut schedule, SLICE);
            }
            drop(schedule);
            match step {
                TokenStep::Use(token) => return Ok(token),
                TokenStep::Fail(failure) => return Err(failure),
                TokenStep::Request => self.start_request(login),
                TokenStep::Wait => {}
            }
            if Instant::now() >= deadline || is_cancelled() {
                let reason = format!("{} provided no token in time", login.source_name());
                return Err(TokenFailure::Temporary(reason));
            }
        }
    }

    /// Drops a token that a broker has rejected.
    pub(crate) fn refused(&self, token: &Arc<OauthToken>) {
        self.schedule.lock().on_rejection(token);
    }

    /// Uses a detached thread, because neither a callback nor the system's resolver can be cancelled.
    fn start_request(self: &Arc<Self>, login: &Arc<OauthLogin>) {
        let (shared, own_login) = (Arc::clone(self), Arc::clone(login));
        let started = thread::Builder::new()
            .name(String::from("oauth-token"))
            .spawn(move || shared.finish(&own_login, own_login.request()));
        if let Err(error) = started {
            let reason = format!("cannot start the thread oauth-token: {error}");
            self.finish(login, Err(TokenFailure::Temporary(reason)));
        }
    }

    fn finish(&self, login: &OauthLogin, result: Result<OauthToken, TokenFailure>) {
        match &result {
            Ok(_) => debug!("received a token from {}", login.source_name()),
            Err(failure) => warn!("no new token: {}", failure.reason()),
        }
        match result {
            Ok(token) => {
                let remaining = |time: SystemTime| time.duration_since(SystemTime::now());
                let life = token.expiry.map(|time| remaining(time).unwrap_or_default());
                let mut schedule = self.schedule.lock();
                schedule.on_token(token, life, login.reuses_tokens(), Instant::now());
            }
            Err(failure) => {
                let mut schedule = self.schedule.lock();
                schedule.on_failure(failure, &login.backoff, Instant::now());
            }
        }
        self.changed.notify_all();
    }
}
