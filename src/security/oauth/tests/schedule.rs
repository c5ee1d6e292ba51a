//! The life of tokens, on a simulated clock.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::security::oauth::TokenFailure::{Permanent, Temporary};
use crate::security::oauth::schedule::TokenStep::{Fail, Request, Use, Wait};
use crate::security::oauth::schedule::{TokenSchedule, TokenStep};
use crate::security::oauth::{OauthToken, TokenFailure};

#[test]
fn a_token_is_replaced_after_80_percent_of_its_life() {
    let mut schedule = holding(Some(100));
    assert!(matches!(login(&mut schedule, 79), Use(_)));
    assert!(matches!(login(&mut schedule, 80), Request));
    assert!(matches!(login(&mut schedule, 80), Wait));
}

#[test]
fn a_short_token_is_replaced_two_seconds_before_its_end() {
    let mut schedule = holding(Some(5));
    assert!(matches!(login(&mut schedule, 2), Use(_)));
    assert!(matches!(login(&mut schedule, 3), Request));
}

#[test]
fn the_old_token_serves_while_a_request_hangs() {
    let mut schedule = holding(Some(100));
    assert!(matches!(login(&mut schedule, 80), Request));
    assert!(matches!(login(&mut schedule, 81), Use(_)));
    assert!(matches!(login(&mut schedule, 100), Wait));
}

#[test]
fn the_old_token_serves_after_failures_until_it_expires() {
    let mut schedule = holding(Some(100));
    for (time, pause) in [(80, 2), (82, 4), (86, 8), (94, 8)] {
        assert!(matches!(login(&mut schedule, time), Request));
        fail(&mut schedule, Temporary(String::new()), time);
        let step = login(&mut schedule, (time + pause - 1).min(99));
        assert!(matches!(step, Use(_)));
    }
    assert!(matches!(login(&mut schedule, 100), Fail(_)));
    assert!(matches!(login(&mut schedule, 102), Request));
}

#[test]
fn an_expired_or_undated_token_serves_only_waiting_logins() {
    for life in [Some(0), None] {
        let mut schedule = holding(life);
        assert!(matches!(schedule.next(&(at(0)..=at(30)), at(1)), Use(_)));
        assert!(matches!(login(&mut schedule, 1), Request));
    }
}

#[test]
fn a_login_that_wakes_after_the_pause_sees_its_failure() {
    let mut schedule = TokenSchedule::default();
    assert!(matches!(login(&mut schedule, 0), Request));
    fail(&mut schedule, Permanent(String::new()), 1);
    assert!(matches!(schedule.next(&(at(0)..=at(30)), at(9)), Fail(_)));
    assert!(matches!(login(&mut schedule, 9), Request));
}

fn at(seconds: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_secs(seconds)
}

fn holding(life: Option<u64>) -> TokenSchedule {
    let mut schedule = TokenSchedule::default();
    schedule.on_token(
        OauthToken::new("a"),
        life.map(Duration::from_secs),
        true,
        at(0),
    );
    schedule
}

fn login(schedule: &mut TokenSchedule, time: u64) -> TokenStep {
    schedule.next(&(at(time)..=at(time + 30)), at(time))
}

fn fail(schedule: &mut TokenSchedule, failure: TokenFailure, time: u64) {
    let backoff = Duration::from_secs(2)..=Duration::from_secs(8);
    schedule.on_failure(failure, &backoff, at(time));
}
