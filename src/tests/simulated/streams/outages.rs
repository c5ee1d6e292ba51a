//! Programs with `consumed.on=ack` that pause a partition, drop its messages, and seek after an outage.

use super::ack_waits::with_acks;
use super::calls::{BATCH_CALLS, Call, SINGLE_CALLS};
use crate::monitoring::IncompleteReason;
use crate::stream::SEEK_WAIT;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;
use crate::{Message, StreamError};

/// Longer than the wait for a seek and the default `stop.wait.ms` of `recover` together.
const OUTAGE: Duration = SEEK_WAIT.saturating_add(seconds(75));

#[test]
fn a_pause_outlasts_the_wait_for_a_seek() {
    for &call in BATCH_CALLS.iter().chain(SINGLE_CALLS) {
        // A job waits at its limit, or at its end.
        for (is_job, limit, delay) in [(false, 2, 0), (false, 2, 9), (true, 2, 9), (true, 3, 0)] {
            println!("is_job {is_job:?}, limit {limit:?}, delay {delay:?}");
            simulate(move || recover(call, is_job, limit, seconds(delay)));
        }
    }
}

#[test]
fn a_resume_without_a_seek_starts_the_wait_again() {
    for is_job in [false, true] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = join(with_acks(&cluster, 2).stop_at_end(is_job));
            take(&mut stream, 2);
            assert_waits(&mut stream, seconds(5));
            // No call of the stream sees this pause.
            connector.pause(&[orders(0)]).unwrap();
            sleep(OUTAGE);
            connector.resume(&[orders(0)]).unwrap();
            let (error, took) = timed(|| stream.next().unwrap().unwrap_err());
            assert_eq!(took.as_secs(), 10);
            if is_job {
                assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Abandoned));
            } else {
                let offsets = vec![(orders(0), 0)];
                assert_eq!(error, StreamError::Blocked { offsets });
            }
        });
    }
}

#[test]
fn one_paused_partition_of_two_blocked_ones_suffices() {
    for is_job in [false, true] {
        simulate(move || {
            let cluster = start(modern(), 2);
            let (connector, mut stream) = join(with_acks(&cluster, 4).stop_at_end(is_job));
            take(&mut stream, 4);
            connector.pause(&[orders(1)]).unwrap();
            assert_waits(&mut stream, OUTAGE);
            connector.resume(&[orders(1)]).unwrap();
            assert_waits(&mut stream, seconds(2));
            for partition in [0, 1] {
                connector.seek(&orders(partition), 0).unwrap();
            }
            (0..4).for_each(|_| stream.next().unwrap().unwrap().ack());
            assert!(!is_job || stream.next().is_none());
        });
    }
}

#[test]
fn pauses_of_another_partition_do_not_delay_the_error() {
    simulate(|| {
        let cluster = start(modern(), 1);
        cluster.add_partitions(TOPIC, 2).unwrap();
        let (connector, mut stream) = join(with_acks(&cluster, 2));
        take(&mut stream, 2);
        connector.pause(&[orders(1)]).unwrap();
        assert_waits(&mut stream, seconds(5));
        connector.resume(&[orders(1)]).unwrap();
        connector.pause(&[orders(1)]).unwrap();
        let (error, took) = timed(|| stream.next().unwrap().unwrap_err());
        let offsets = vec![(orders(0), 0)];
        assert_eq!(error, StreamError::Blocked { offsets });
        assert!(took <= seconds(5), "{took:?}");
    });
}

#[test]
fn an_explicit_stop_wait_limits_the_pause_of_a_job() {
    for (limit, wait) in [(2, 3), (2, 30), (3, 30)] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let config = with_acks(&cluster, limit).stop_at_end(true);
            let (connector, mut stream) = join(config.stop_wait(seconds(wait)));
            take(&mut stream, 2);
            connector.pause(&[orders(0)]).unwrap();
            let (error, took) = timed(|| stream.next().unwrap().unwrap_err());
            assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Abandoned));
            assert_eq!(took.as_secs(), wait);
        });
    }
}

/// Drops two messages, pauses before that or after a `delay`, and seeks after the outage. The stream keeps reading.
fn recover(call: Call, is_job: bool, limit: usize, delay: Duration) {
    let cluster = start(modern(), 1);
    // An explicit `stop.wait.ms` would limit the pause, so only a short session can shorten the test.
    let config = with_acks(&cluster, limit)
        .consumer_timeout(None)
        .session_timeout(seconds(6));
    assert!(SEEK_WAIT + config.clone().build().unwrap().stop_wait() < OUTAGE);
    let (connector, stream) = join(config.stop_at_end(is_job));
    let batches = call.repeat(stream, seconds(1).into());
    let mut messages =
        batches.flat_map(|it| it.unwrap_or_else(|error| panic!("{call:?}: {error}")));
    let failed = Vec::from_iter(messages.by_ref().take(2));
    if delay.is_zero() {
        connector.pause(&[orders(0)]).unwrap();
    }
    drop(failed);
    let handler = spawn(move || {
        sleep(delay);
        connector.pause(&[orders(0)]).unwrap();
        sleep(OUTAGE);
        connector.seek(&orders(0), 0).unwrap();
        connector.resume(&[orders(0)]).unwrap();
    });
    let repeated = messages.by_ref().take(2).inspect(Message::ack);
    assert_eq!(Vec::from_iter(repeated.map(|it| it.offset())), [0, 1]);
    assert!(!is_job || messages.next().is_none());
    handler.join().unwrap();
}

#[track_caller]
fn assert_waits(stream: &mut MessageStream, time: Duration) {
    assert!(stream.next_batch(time).unwrap().unwrap().is_empty());
}
