//! The life of tokens, on a simulated clock.

use std::assert_matches;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::security::oauth::TokenFailure::{Busy, Permanent, Temporary};
use crate::security::oauth::schedule::TokenStep::{Fail, Request, Use, Wait};
use crate::security::oauth::schedule::{TokenSchedule, TokenStep};
use crate::security::oauth::{OauthToken, TokenFailure};

#[test]
fn a_token_is_replaced_after_80_percent_of_its_life() {
    let mut schedule = holding(Some(100));
    assert_matches!(login(&mut schedule, 79), Use(_));
    assert_matches!(login(&mut schedule, 80), Request);
    assert_matches!(login(&mut schedule, 80), Wait);
}

#[test]
fn a_short_token_is_replaced_two_seconds_before_its_end() {
    let mut schedule = holding(Some(5));
    assert_matches!(login(&mut schedule, 2), Use(_));
    assert_matches!(login(&mut schedule, 3), Request);
}

#[test]
fn the_old_token_serves_while_a_request_hangs() {
    let mut schedule = holding(Some(100));
    assert_matches!(login(&mut schedule, 80), Request);
    assert_matches!(login(&mut schedule, 81), Use(_));
    assert_matches!(login(&mut schedule, 100), Wait);
}

#[test]
fn the_old_token_serves_after_failures_until_it_expires() {
    let mut schedule = holding(Some(100));
    for (time, pause) in [(80, 2), (82, 4), (86, 8), (94, 8)] {
        assert_matches!(login(&mut schedule, time), Request);
        fail(&mut schedule, Temporary(String::new()), time);
        let step = login(&mut schedule, (time + pause - 1).min(99));
        assert_matches!(step, Use(_));
    }
    assert_matches!(login(&mut schedule, 100), Fail(_));
    assert_matches!(login(&mut schedule, 102), Request);
}

#[test]
fn an_expired_or_undated_token_serves_only_waiting_logins() {
    for life in [Some(0), None] {
        let mut schedule = holding(life);
        assert_matches!(schedule.next(&(at(0)..=at(30)), at(1)), Use(_));
        assert_matches!(login(&mut schedule, 1), Request);
    }
}

#[test]
fn a_login_that_wakes_after_the_pause_sees_its_failure() {
    let mut schedule = TokenSchedule::default();
    assert_matches!(login(&mut schedule, 0), Request);
    fail(&mut schedule, Permanent(String::new()), 1);
    assert_matches!(schedule.next(&(at(0)..=at(30)), at(9)), Fail(_));
    assert_matches!(login(&mut schedule, 9), Request);
}

#[test]
fn only_a_busy_endpoint_is_retried_for_the_longest_backoff() {
    let busy = || Busy(String::new());
    for (label, failure, backoff, deadline, expected) in [
        ("busy", busy(), 1..=20, 30, &[0, 1, 3, 7, 15, 20][..]),
        ("early deadline", busy(), 1..=20, 10, &[0, 1, 3, 7]),
        ("short backoff", busy(), 1..=1, 30, &[0, 1, 2]),
        ("no pause", busy(), 0..=20, 30, &[0, 0, 0]),
        ("refused", Temporary(String::new()), 1..=20, 30, &[0, 1, 3]),
        ("wrong secret", Permanent(String::new()), 1..=20, 30, &[0]),
    ] {
        let backoff = Duration::from_secs(*backoff.start())..=Duration::from_secs(*backoff.end());
        let (mut schedule, mut time, mut requests) = (TokenSchedule::default(), 0, Vec::new());
        while requests.len() <= expected.len() {
            match schedule.next(&(at(0)..=at(deadline)), at(time)) {
                Request => {
                    requests.push(time);
                    schedule.on_failure(failure.clone(), &backoff, at(time));
                }
                Wait => time += 1,
                Use(_) | Fail(_) => break,
            }
        }
        assert_eq!(requests, expected, "{label}");
        assert_eq!(Some(&time), expected.last(), "{label}");
    }
}

#[test]
fn only_a_token_restarts_the_wait_for_a_busy_endpoint() {
    let mut schedule = TokenSchedule::default();
    for start in [0, 100] {
        for (time, waits) in [(0, true), (2, true), (6, true), (8, false), (16, false)] {
            assert_matches!(login(&mut schedule, start + time), Request);
            fail(&mut schedule, Busy(String::new()), start + time);
            let step = login(&mut schedule, start + time);
            assert_eq!(matches!(step, Wait), waits, "at {start} + {time} s");
        }
        let life = Some(Duration::from_secs(10));
        schedule.on_token(OauthToken::new("a"), life, true, at(start + 30));
    }
}

#[test]
fn a_login_with_a_valid_token_ignores_a_busy_endpoint() {
    let mut schedule = holding(Some(100));
    assert_matches!(login(&mut schedule, 80), Request);
    fail(&mut schedule, Busy(String::new()), 80);
    assert_matches!(login(&mut schedule, 80), Use(_));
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
