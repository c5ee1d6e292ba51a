//! `process_batches` reads until the stream ends.

use std::assert_matches;

use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::{BatchLimits, Error, StreamError};

#[test]
fn a_job_gets_all_its_messages_in_full_batches() {
    let no_wait = BatchLimits {
        messages: Some(20),
        ..Duration::ZERO.into()
    };
    let rows: [(BatchLimits, &[usize]); 3] = [
        (8.into(), &[8, 8, 4]),
        (0.into(), &[1; 20]),
        (no_wait, &[20]),
    ];
    for (limits, expected) in rows {
        println!("{limits:?}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 20);
            let (_connector, mut stream) = join(config(&cluster).stop_at_end(true));
            assert_eq!(sizes(&mut stream, limits).unwrap(), expected);
            assert_eq!(stored(&cluster, 0), Some(20));
        });
    }
}

#[test]
fn a_batch_that_does_not_fill_comes_after_a_second() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 3);
        let (_connector, mut stream) = join(config(&cluster));
        let (began, mut size) = (now(), 0);
        let _ = stream.process_batches(500, |batch| {
            size = batch.len();
            Err(Error::Closed)
        });
        assert_eq!(size, 3);
        assert!((seconds(1)..seconds(2)).contains(&(now() - began)));
    });
}

#[test]
fn a_service_passes_its_timeouts() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 3);
        let (connector, mut stream) = join(config(&cluster).consumer_timeout(Some(millis(100))));
        connector.stop_after(seconds(10)).unwrap();
        let reader = spawn(move || sizes(&mut stream, 500.into()).unwrap());
        sleep(seconds(5));
        cluster.produce(TOPIC, 0, ["3", "4"]).unwrap();
        assert_eq!(reader.join().unwrap(), [3, 2]);
        assert_eq!(stored(&cluster, 0), Some(5));
    });
}

#[test]
fn a_failed_handler_ends_the_call_before_its_batch() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 20);
        let (_connector, mut stream) = join(config(&cluster));
        // The loop passes a timeout of the stream, but must not mistake the handler's error for one.
        let result = stream.process_batches(8, |batch| match batch[0].offset() {
            0 => Ok(()),
            _ => Err(StreamError::Timeout),
        });
        assert_matches!(result, Err(StreamError::Timeout));
        drop(stream);
        assert_eq!(stored(&cluster, 0), Some(8));
    });
}

#[test]
fn a_bad_message_ends_the_call_unless_it_is_skipped() {
    for (rule, committed) in [("fail", 1), ("skip", 3)] {
        println!("{rule}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 3);
            cluster.corrupt(TOPIC, 0, 1).unwrap();
            let config = config(&cluster).stop_at_end(true);
            let (_connector, mut stream) = join(config.set("on.bad.message", rule));
            let result = sizes(&mut stream, 500.into());
            assert_eq!(result.is_ok(), rule == "skip", "{result:?}");
            drop(stream);
            assert_eq!(stored(&cluster, 0), Some(committed));
        });
    }
}

#[test]
fn only_a_service_with_manual_commits_gets_one_warning() {
    for (is_job, warnings) in [(false, 1), (true, 0)] {
        println!("job: {is_job}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 3);
            let config = config(&cluster).auto_commit_enable(false);
            let (_connector, mut stream) = join(config.stop_at_end(is_job));
            let log = warnings_of(|| {
                for _ in 0..2 {
                    let _ = stream.process_batches(1, |_| Err(Error::Closed));
                }
            });
            let count = log.matches("process_batches never commits").count();
            assert_eq!(count, warnings, "{log}");
        });
    }
}

/// Returns the size of each batch.
fn sizes(stream: &mut MessageStream, limits: BatchLimits) -> Result<Vec<usize>, StreamError> {
    let mut sizes = Vec::new();
    let handler = |batch: &[crate::Message]| {
        sizes.push(batch.len());
        Ok(())
    };
    stream.process_batches(limits, handler).map(|()| sizes)
}
