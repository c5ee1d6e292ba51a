//! Programs that retry during an outage, and call `try_give_up` between their attempts.

use std::assert_matches;

use log::Level;
use parking_lot::Mutex;

use crate::monitoring::IncompleteReason;
use crate::protocol::NewMessage;
use crate::tests::kit::*;
use crate::tests::logged_warnings::{log_of, warnings_of};
use crate::tests::simulated::streams::readers::{Outcome, READERS, Reader, committed};
use crate::{Error, Message, StreamError};

const PAUSE: Duration = millis(200);

#[test]
fn a_shutdown_ends_each_reader_before_its_failing_message() {
    for &reader in READERS {
        for is_job in [false, true] {
            println!("{reader:?}, job: {is_job}");
            simulate(move || {
                let cluster = cluster_with_orders(1, 50);
                let (connector, stream) = join(config(&cluster).stop_at_end(is_job));
                let store = |batch: &[Message]| -> Outcome {
                    if batch[0].offset() != 20 {
                        return Ok(());
                    }
                    let handle = connector.clone();
                    spawn(move || handle.shutdown());
                    let result = retry_in_vain(batch);
                    if reader.is_handler() { result } else { Ok(()) }
                };
                let log = warnings_of(|| {
                    let (result, took) = timed(|| reader.run(stream, store));
                    assert!(took < seconds(2), "{took:?}");
                    match result {
                        Err(Error::Stream(error)) if is_job => {
                            assert_eq!(error.incomplete_reason(), Some(IncompleteReason::ShutDown));
                        }
                        result => assert!(result.is_ok() && !is_job, "{result:?}"),
                    }
                });
                assert_eq!((log.as_str(), stored(&cluster, 0)), ("", Some(20)));
            });
        }
    }
}

#[test]
fn a_batch_comes_again_in_a_partition_that_stays() {
    type Call = fn(&mut MessageStream);
    #[rustfmt::skip]
    let rows: [(&str, Call); 4] = [
        ("a handler's error", |it| assert_eq!(it.process_batch(8, retry_in_vain).unwrap(), Some(0))),
        ("a handler's Ok", |it| {
            let handler = |batch: &[Message]| -> Outcome { retry_in_vain(batch).or(Ok(())) };
            assert_eq!(it.process_batch(8, handler).unwrap(), Some(0));
        }),
        ("put_back", |it| {
            let batch = it.next_batch(8).unwrap().unwrap();
            retry_in_vain(&batch).unwrap_err();
            it.put_back(&batch);
        }),
        ("a loop that forgets put_back", |it| _ = retry_in_vain(&it.next_batch(8).unwrap().unwrap())),
    ];
    for (label, call) in rows {
        // The other member takes the first or the last partition of the batch.
        for (other, staying) in [("a", 1), ("z", 0)] {
            println!("{label}, {other}");
            simulate(move || {
                let cluster = cluster_with_orders(2, 4);
                let (connector, mut stream) = join(named(config(&cluster), "m"));
                let config = named(config(&cluster), other);
                let joining = spawn(move || {
                    sleep(seconds(5));
                    timed(|| join(config))
                });
                call(&mut stream);
                assert_eq!(take(&mut stream, 4), values(staying, 0..4));
                let ((_other, mut moved), took) = joining.join().unwrap();
                assert!(took < seconds(1), "{took:?}");
                assert_eq!(take(&mut moved, 4), values(1 - staying, 0..4));
                assert_no_warning(&connector);
            });
        }
    }
}

#[test]
fn any_message_of_a_batch_gives_up_the_earlier_ones_too() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let (connector, mut stream) = join(config(&cluster));
        take(&mut stream, 2);
        let batch = stream.next_batch(5).unwrap().unwrap();
        connector.stop().unwrap();
        assert!(batch[3].try_give_up());
        drop(batch);
        stream.commit().unwrap();
        assert_eq!(stored(&cluster, 0), Some(2));
    });
}

#[test]
fn an_explicit_commit_stops_at_the_message() {
    for commits in [true, false] {
        println!("automatic commits: {commits}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let (connector, stream) = join(config(&cluster).auto_commit_enable(commits));
            connector.stop_after(seconds(5)).unwrap();
            let mut results = Vec::new();
            for message in stream {
                let message = message.unwrap();
                let next = message.offset() + 1;
                if message.offset() == 2 {
                    retry_in_vain(&[message]).unwrap_err();
                }
                results.extend(connector.commit_offsets_for([(orders(0), next)]).unwrap());
            }
            assert_eq!(results, [1, 2, 2].map(|it| (orders(0), it)));
            assert_eq!(stored(&cluster, 0), Some(2));
        });
    }
}

#[test]
fn an_explicit_commit_stops_there_after_a_whole_rebalance() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        for commits in [true, false] {
            println!("{version}, automatic commits: {commits}");
            simulate(move || {
                let cluster = with_numbers(modern().version(version), 2, 0);
                produce_numbers(&cluster, TOPIC, 1, 0..5);
                let config = config(&cluster).auto_commit_enable(commits);
                // With a listener, the partition stops in the rebalance, and then returns to this member.
                let connector = connect_with_listener(named(config.clone(), "a"));
                let mut stream = only_stream(&connector, TOPIC);
                let commit = |next| connector.commit_offsets_for([(orders(0), next)]).unwrap()[0].1;
                take(&mut stream, 2);
                assert_eq!(commit(2), 2);

                // One attempt to store the first message outlasts the rebalance.
                let batch = stream.next_batch(2).unwrap().unwrap();
                assert_eq!(batch.len(), 2);
                let _other = join(named(config, "b"));
                sleep(seconds(30));
                for message in batch {
                    assert!(message.try_give_up());
                    assert_eq!(commit(message.offset() + 1), 2);
                }

                assert_eq!(take(&mut stream, 1), values(0, 2..3));
                assert_eq!(commit(3), 3);
            });
        }
    }
}

#[test]
fn a_visitor_can_commit_a_message_that_has_come_again() {
    simulate(|| {
        let cluster = with_numbers(modern().version(BrokerVersion::V0_8_2), 2, 0);
        produce_numbers(&cluster, TOPIC, 1, 0..5);
        let config = config(&cluster).auto_commit_enable(false);
        let connector = connect_with_listener(named(config.clone(), "a"));
        let mut stream = only_stream(&connector, TOPIC);
        let commit = |next| connector.commit_offsets_for([(orders(0), next)]).unwrap()[0].1;
        take(&mut stream, 2);
        assert_eq!(commit(2), 2);

        let batch = stream.next_batch(1).unwrap().unwrap();
        let _other = join(named(config, "b"));
        sleep(seconds(30));
        assert!(batch[0].try_give_up());
        drop(batch);

        let mut results = Vec::new();
        let visit = |message: &Message| results.push(commit(message.offset() + 1));
        assert_eq!(stream.visit_batch(3, visit).unwrap(), Some(3));
        assert_eq!(results, [3, 4, 5]);
    });
}

#[test]
fn only_an_earlier_commit_saves_the_stored_half_of_a_batch() {
    for (commits_first, expected) in [(true, 5), (false, 0)] {
        println!("commits first: {commits_first}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let (connector, mut stream) = join(config(&cluster));
            connector.stop_after(seconds(5)).unwrap();
            let commit_half = || connector.commit_offsets_for([(orders(0), 5)]);
            let handler = |batch: &[Message]| -> Outcome {
                if commits_first {
                    commit_half()?;
                }
                retry_in_vain(&batch[5..]).unwrap_err();
                assert_eq!(commit_half().unwrap(), [(orders(0), expected)]);
                Ok(())
            };
            stream.process_batches(10, handler).unwrap();
            assert_eq!(stored(&cluster, 0), Some(expected));
        });
    }
}

#[test]
fn no_later_message_of_its_key_overtakes_it() {
    for &reader in READERS {
        println!("{reader:?}");
        simulate(move || {
            let cluster = cluster_with_orders(2, 0);
            let keyed = [(); 5].map(|()| NewMessage {
                key: Some(b"a"),
                ..NewMessage::default()
            });
            cluster.produce_messages(TOPIC, 0, keyed).unwrap();
            // With a listener, the partition stops in the rebalance, and then returns to this member.
            let connector = connect_with_listener(named(config(&cluster), "a"));
            let stream = only_stream(&connector, TOPIC);
            let other = named(config(&cluster), "b");
            let joining = spawn(move || {
                sleep(seconds(5));
                join(other)
            });
            let (rows, is_down) = (Mutex::new(Vec::new()), Mutex::new(true));
            let store = |batch: &[Message]| -> Outcome {
                if std::mem::take(&mut *is_down.lock()) {
                    return retry_in_vain(batch).or(Ok(()));
                }
                rows.lock().extend(batch.iter().map(Message::offset));
                if batch.iter().any(|it| it.offset() == 4) {
                    connector.stop()?;
                }
                Ok(())
            };
            reader.run(stream, store).unwrap();
            assert_eq!(*rows.lock(), [0, 1, 2, 3, 4]);
            joining.join().unwrap();
        });
    }
}

#[test]
fn a_member_that_recovers_its_lease_repeats_the_message() {
    for commits in [true, false] {
        println!("automatic commits: {commits}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let (connector, mut stream) = join(config(&cluster).auto_commit_enable(commits));
            take(&mut stream, 2);
            let message = next(&mut stream).unwrap();
            cluster.sessions.with(|it| it.disconnect(0, 0, 5000));
            retry_in_vain(&[message]).unwrap_err();
            assert_eq!(take(&mut stream, 2), values(0, 2..4));
            assert_eq!(connector.stats().sessions_lost, 1);
        });
    }
}

#[test]
fn the_error_of_another_message_still_ends_a_pool() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 2);
        let (connector, stream) = join(config(&cluster));
        connector.stop_after(seconds(5)).unwrap();
        let store = |batch: &[Message]| -> Outcome {
            if batch[0].offset() == 0 {
                return retry_in_vain(batch);
            }
            sleep(seconds(6));
            Err(Error::GroupChanged)
        };
        let result = Reader::Concurrent.run(stream, store);
        assert_matches!(result, Err(Error::GroupChanged));
    });
}

#[test]
fn a_job_with_a_time_limit_logs_the_message_once() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let (connector, stream) = join(config(&cluster).stop_at_end(true));
        connector.stop_after(seconds(5)).unwrap();
        let store = |batch: &[Message]| retry_in_vain(batch).or_else(|_| retry_in_vain(batch));
        let log = log_of(Level::Info, || Reader::Batches.run(stream, store).unwrap());
        assert_eq!(log.matches("gives up message 0 of orders/0").count(), 1);
        assert_eq!(committed(&cluster, 1), 0);
    });
}

#[test]
fn a_pause_or_a_seek_gives_nothing_up() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let (connector, mut stream) = join(config(&cluster));
        let result = stream.process_batch(5, |batch| {
            connector.pause(&[orders(0)]).unwrap();
            connector.seek(&orders(0), 0).unwrap();
            assert!(!batch[0].try_give_up());
            Err(StreamError::Timeout)
        });
        assert_matches!(result, Err(StreamError::Timeout));
    });
}

/// Retries a store that always fails.
fn retry_in_vain(batch: &[Message]) -> Outcome {
    let deadline = now() + seconds(60);
    while !batch.iter().any(Message::try_give_up) {
        assert!(now() < deadline, "the partitions have not stopped");
        sleep(PAUSE);
    }
    Err(Error::SessionExpired)
}
