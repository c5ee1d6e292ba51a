//! Programs that end with `stop_before`.

use std::assert_matches;

use parking_lot::Mutex;

use crate::configuration::ConsumedOn;
use crate::protocol::NewMessage;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulated::streams::readers::{Outcome, READERS, Reader, committed};
use crate::{Error, Message};

#[test]
fn each_reader_commits_exactly_the_messages_before_it() {
    for &reader in READERS {
        for (is_job, consumed_on) in [(false, "drop"), (true, "drop"), (false, "next")] {
            println!("{reader:?}, job: {is_job}, consumed.on={consumed_on}");
            simulate(move || {
                // A batch has messages of all three partitions, and the quota ends in the second.
                let cluster = cluster_with_orders(3, 4);
                let config = config(&cluster).stop_at_end(is_job);
                let (connector, stream) = join(config.set("consumed.on", consumed_on));
                let rows = Mutex::new(Vec::new());
                let store = |batch: &[Message]| -> Outcome {
                    for message in batch {
                        if rows.lock().len() == 5 {
                            return connector.stop_before(message);
                        }
                        rows.lock().push((message.partition(), message.offset()));
                    }
                    Ok(())
                };
                assert_eq!(warnings_of(|| reader.run(stream, store).unwrap()), "");
                for partition in 0..3 {
                    let is_stored = |offset: &i64| rows.lock().contains(&(partition, *offset));
                    let first_missing = (0..).find(|it| !is_stored(it));
                    assert_eq!(stored(&cluster, partition).or(Some(0)), first_missing);
                }
            });
        }
    }
}

#[test]
fn a_break_from_a_loop_over_messages_is_silent() {
    in_each_kind_of_group(|_, config| {
        let (connector, stream) = join(config.clone());
        let log = warnings_of(|| {
            for message in stream.map(Result::unwrap) {
                if message.offset() == 1 {
                    connector.stop_before(&message).unwrap();
                    break;
                }
            }
            connector.shutdown();
        });
        assert_eq!(log, "");
        assert_eq!(take(&mut join(config).1, 1), ["1"]);
    });
}

// Such a program would get the same batch in each run.
#[test]
fn a_break_from_a_loop_over_batches_warns() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let log = warnings_of(|| {
            let (connector, mut stream) = join(config(&cluster));
            let batch = stream.next_batch(10).unwrap().unwrap();
            connector.stop_before(&batch[5]).unwrap();
            drop((batch, stream));
            connector.shutdown();
        });
        assert!(log.contains("repeats orders/0 from offset 0"), "{log}");
    });
}

#[test]
fn a_handler_that_fails_afterwards_fails_its_call() {
    for &reader in READERS.iter().filter(|it| it.is_handler()) {
        println!("{reader:?}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 50);
            let (connector, stream) = join(config(&cluster));
            let store = |batch: &[Message]| -> Outcome {
                if batch[0].offset() != 20 {
                    return Ok(());
                }
                connector.stop_before(batch.last().unwrap())?;
                Err(Error::SessionExpired)
            };
            assert_matches!(reader.run(stream, store), Err(Error::SessionExpired));
            assert_eq!(stored(&cluster, 0), Some(20));
        });
    }
}

#[test]
fn a_pool_starts_earlier_waiting_messages_but_no_later_one() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 0);
        let keys = [b"a", b"a", b"b", b"b", b"a"].map(|key| NewMessage {
            key: Some(key),
            ..NewMessage::default()
        });
        cluster.produce_messages(TOPIC, 0, keys).unwrap();
        let (connector, stream) = join(config(&cluster));
        let rows = Mutex::new(Vec::new());
        let store = |batch: &[Message]| -> Outcome {
            if batch[0].offset() == 2 {
                sleep(millis(100));
                return connector.stop_before(&batch[0]);
            }
            sleep(millis(200));
            rows.lock().push(batch[0].offset());
            Ok(())
        };
        Reader::Concurrent.run(stream, store).unwrap();
        assert_eq!(*rows.lock(), [0, 1]);
        assert_eq!(stored(&cluster, 0), Some(2));
    });
}

#[test]
fn a_handler_from_before_a_recovery_still_holds_the_commit() {
    simulate(|| {
        let cluster = start(modern().version(BrokerVersion::V2_3), 1);
        let (connector, mut stream) = join(config(&cluster));
        let is_first = Mutex::new(true);
        let handler = |message: &Message| -> Outcome {
            if message.offset() == 1 && std::mem::take(&mut *is_first.lock()) {
                // The member recovers after five seconds, and another handler then finishes the same message.
                sleep(seconds(1));
                cluster.sessions.with(|it| it.disconnect(0, 0, 5000));
                sleep(seconds(7));
                connector.stop_before(message)?;
            }
            Ok(())
        };
        stream.process_concurrently(2, handler).unwrap();
        assert_eq!(connector.stats().sessions_lost, 1);
        assert_eq!(stored(&cluster, 0), Some(1));
    });
}

#[test]
fn a_manual_commit_must_follow_the_call() {
    type Ending = fn(&ConsumerConnector, &mut MessageStream, &Message);
    #[rustfmt::skip]
    let rows: [(&str, Ending, usize); 3] = [
        ("stop_before first", |it, stream, at| { it.stop_before(at).unwrap(); stream.commit().unwrap(); }, 5),
        ("commit first", |it, stream, at| { stream.commit().unwrap(); it.stop_before(at).unwrap() }, 12),
        ("an explicit offset", |it, stream, at| {
            it.stop_before(at).unwrap();
            it.commit_offsets_for([(at.topic_partition().clone(), 4)]).unwrap();
            stream.commit().unwrap();
        }, 5),
    ];
    for (label, end, expected) in rows {
        println!("{label}");
        simulate(move || {
            let cluster = cluster_with_orders(3, 4);
            let (connector, mut stream) = join(config(&cluster).auto_commit_enable(false));
            let batch = stream.next_batch(12).unwrap().unwrap();
            let log = warnings_of(|| {
                end(&connector, &mut stream, &batch[5]);
                assert!(stream.next().is_none());
            });
            assert_eq!((log.as_str(), committed(&cluster, 3)), ("", expected));
        });
    }
}

#[test]
fn consumed_on_return_can_lose_the_message() {
    for (consumed_on, expected) in [(ConsumedOn::Drop, 0), (ConsumedOn::Return, 1)] {
        println!("{consumed_on:?}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let config = config(&cluster).auto_commit_enable(false);
            let (connector, mut stream) = join(config.consumed_on(consumed_on));
            let message = next(&mut stream).unwrap();
            // By default, this call does not cover the current message.
            connector.commit_offsets().unwrap();
            connector.stop_before(&message).unwrap();
            assert!(stream.next().is_none());
            assert_eq!(committed(&cluster, 1), expected);
        });
    }
}

#[test]
fn a_later_seek_chooses_the_next_start() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let (connector, mut stream) = join(config(&cluster));
        connector.stop_before(&next(&mut stream).unwrap()).unwrap();
        connector.seek(&orders(0), 7).unwrap();
        assert!(stream.next().is_none());
        assert_eq!(stored(&cluster, 0), Some(7));
    });
}
