//! Batches of a job that cannot become full.

use super::calls::BATCH_CALLS;
use crate::BatchLimits;
use crate::monitoring::IncompleteReason;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;

const STOP_WAIT: Duration = seconds(3);

#[test]
fn an_unreachable_leader_ends_the_batch_and_then_the_job() {
    for &call in BATCH_CALLS {
        for wait in [Duration::MAX, seconds(600)] {
            simulate(move || {
                let cluster = start(modern().brokers(2), 2);
                cluster.produce(TOPIC, 0, ["2", "3", "4"]).unwrap();
                cluster.disturb(1, ConnectionFault::Refuse).unwrap();
                let (connector, stream) = join(job(config(&cluster)));
                let mut batches = call.repeat(stream, filled(3, wait));
                assert_eq!(batches.next().unwrap().unwrap().len(), 3);

                let (rest, took) = timed(|| batches.next().unwrap().unwrap().len());
                assert_eq!((rest, took.as_secs()), (2, 3), "{call:?}");
                let (error, took) = timed(|| batches.next().unwrap().unwrap_err());
                assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Stalled));
                assert!(took < 2 * STOP_WAIT, "{call:?}: {took:?}");
                assert!(batches.next().is_none());
                assert_eq!(connector.stats().partitions[0].committed, Some(5));
            });
        }
    }
}

#[test]
fn a_batch_that_grows_slowly_outlasts_the_stop_wait() {
    for &call in BATCH_CALLS {
        simulate(move || {
            let cluster = start(modern(), 4);
            // Nothing is fetched before the pause.
            network(|it| it.round_trip = millis(10));
            let (connector, stream) = join(job(config(&cluster)));
            connector.pause(&[1, 2, 3].map(orders)).unwrap();
            let resumer = spawn(move || {
                for partition in 1..4 {
                    sleep(seconds(2));
                    connector.resume(&[orders(partition)]).unwrap();
                }
            });
            let batches = call.repeat(stream, filled(9, Duration::MAX));
            let sizes = Vec::from_iter(batches.map(|it| it.unwrap().len()));
            assert_eq!(sizes, [8], "{call:?}");
            resumer.join().unwrap();
        });
    }
}

#[test]
fn the_stop_wait_does_not_end_a_batch_outside_a_job() {
    for &call in BATCH_CALLS {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (_, stream) = join(config(&cluster).stop_wait(STOP_WAIT));
            let mut batches = call.repeat(stream, filled(3, seconds(8)));
            let (batch, took) = timed(|| batches.next().unwrap().unwrap());
            assert_eq!((batch.len(), took.as_secs()), (2, 8), "{call:?}");
        });
    }
}

fn job(config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    config.stop_at_end(true).stop_wait(STOP_WAIT)
}

fn filled(messages: usize, wait: Duration) -> BatchLimits {
    BatchLimits {
        messages: Some(messages),
        fill: true,
        ..wait.into()
    }
}
