//! Streams that wait for an acknowledgement or a seek.

use crate::configuration::ConsumedOn;
use crate::monitoring::IncompleteReason;
use crate::stream::{SEEK_WAIT, WARNING_WAIT};
use crate::tests::kit::*;
use crate::tests::simulator::spawn;
use crate::{Message, StreamError};

#[test]
fn a_job_that_holds_a_batch_warns_once_and_succeeds() {
    simulate(|| {
        for (limit, cause) in [(3, "after the loop"), (2, "ack.max.pending")] {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = join(with_acks(&cluster, limit).stop_at_end(true));
            let batch = both(&mut stream);
            let reader = spawn(move || stream.next().is_none());
            sleep(WARNING_WAIT + seconds(1));
            let text = events(&connector).pop().unwrap().to_string();
            for part in [cause, "2 missing", "next_batch", "stop.wait.ms"] {
                assert!(text.contains(part), "{text}");
            }
            let slow = text.find("only slow").unwrap();
            assert!(Some(slow) < text.find("batch"), "{text}");
            sleep(2 * SEEK_WAIT.max(WARNING_WAIT));
            batch.iter().for_each(Message::ack);
            assert!(reader.join().unwrap());
            assert_no_warning(&connector);
        }
    });
}

#[test]
fn each_acknowledgement_delays_the_warning() {
    simulate(|| {
        for limit in [1, 3] {
            let cluster = start(modern(), 1);
            let (connector, stream) = join(with_acks(&cluster, limit).stop_at_end(true));
            let mut due = now();
            for message in stream {
                due += WARNING_WAIT - seconds(1);
                spawn(move || {
                    sleep(due - now());
                    message.unwrap().ack();
                });
            }
            assert_no_warning(&connector);
        }
    });
}

#[test]
fn a_job_succeeds_if_a_seek_repeats_its_dropped_messages() {
    simulate(|| {
        for limit in [2, 3] {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = join(with_acks(&cluster, limit).stop_at_end(true));
            for _ in 0..2 {
                drop(both(&mut stream));
                let batch = stream.next_batch(SEEK_WAIT - seconds(1));
                assert!(batch.unwrap().unwrap().is_empty());
                connector.seek(&orders(0), 0).unwrap();
            }
            both(&mut stream).iter().for_each(Message::ack);
            assert!(stream.next().is_none());
        }
    });
}

#[test]
fn a_short_stop_wait_limits_the_wait_for_a_seek() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = with_acks(&cluster, 9).stop_at_end(true);
        let (_, mut stream) = join(config.stop_wait(millis(700)));
        drop(both(&mut stream));
        both(&mut stream).iter().for_each(Message::ack);
        let reasons = stream
            .by_ref()
            .map(|it| it.unwrap_err().incomplete_reason());
        let (reasons, took) = timed(|| Vec::from_iter(reasons));
        assert_eq!(reasons, [Some(IncompleteReason::Abandoned)]);
        assert!((millis(700)..seconds(1)).contains(&took), "{took:?}");
    });
}

#[test]
fn a_blocked_stream_returns_one_error_until_a_seek() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (connector, mut stream) = join(with_acks(&cluster, 2));
        for _ in 0..2 {
            drop(both(&mut stream));
            let (error, took) = timed(|| stream.next().unwrap().unwrap_err());
            let offsets = vec![(orders(0), 0)];
            assert_eq!(
                (error, took.as_secs()),
                (StreamError::Blocked { offsets }, 10)
            );
            let batch = stream.next_batch(SEEK_WAIT + seconds(1));
            assert!(batch.unwrap().unwrap().is_empty());
            connector.seek(&orders(0), 0).unwrap();
        }
    });
}

pub(super) fn with_acks(cluster: &EmbeddedCluster, limit: usize) -> ConsumerConfigBuilder {
    config(cluster)
        .consumed_on(ConsumedOn::Ack)
        .ack_max_pending(limit)
}

/// Reads the two messages of a partition.
fn both(stream: &mut MessageStream) -> [Message; 2] {
    [0, 1].map(|_| stream.next().unwrap().unwrap())
}
