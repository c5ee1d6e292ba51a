//! The warnings for a program that ends early, and the advice of those warnings and of the steps to upgrade.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulated::streams::readers::{Outcome, READERS, Reader, committed};
use crate::{Error, ListenerResult, Message, RebalanceListener};

const ADVICE: &str = "to stop on purpose, call stop after the last message that you store, or stop_before at the \
    first one that you do not, and let the loop end";

#[test]
fn a_shutdown_in_a_reader_warns_once_and_its_advice_works() {
    for &reader in READERS {
        for consumed_on in [None, Some(("consumed.on", "next"))] {
            println!("{reader:?}, {consumed_on:?}");
            simulate(move || {
                let cluster = cluster_with_orders(1, 50);
                let run = |end: fn(&ConsumerConnector)| {
                    let (connector, stream) = join(config(&cluster).properties(consumed_on));
                    let store = |_: &[Message]| -> Outcome {
                        end(&connector);
                        Ok(())
                    };
                    warnings_of(|| reader.run(stream, store).unwrap())
                };
                let expected = format!(
                    "shutdown does not commit the messages that its caller is reading, so the next run repeats \
                     orders/0 from offset 0; {ADVICE}"
                );
                assert_eq!(run(ConsumerConnector::shutdown), expected);
                assert_eq!(committed(&cluster, 1), 0);

                assert_eq!(run(|it| it.stop().unwrap()), "");
                assert_ne!(committed(&cluster, 1), 0);
            });
        }
    }
}

#[test]
fn a_break_after_stop_warns_and_its_advice_works() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 50);
        let run = |breaks: bool| {
            warnings_of(|| {
                let (connector, stream) = join(config(&cluster));
                for message in stream {
                    if message.unwrap().offset() == 2 {
                        connector.stop().unwrap();
                        if breaks {
                            break;
                        }
                    }
                }
                connector.shutdown();
            })
        };
        let repeat =
            "the loop has not read on after stop, so the next run repeats orders/0 from offset 2";
        assert_eq!(run(true), format!("{repeat}; {ADVICE}"));
        assert_eq!(stored(&cluster, 0), Some(2));
        assert_eq!(run(false), "");
        assert_eq!(stored(&cluster, 0), Some(3));
    });
}

#[test]
fn a_put_back_after_stop_is_silent() {
    simulate(|| {
        let cluster = cluster_with_orders(3, 4);
        let (connector, mut stream) = join(config(&cluster));
        let log = warnings_of(|| {
            while let Some(batch) = stream.next_batch(12).unwrap() {
                connector.stop().unwrap();
                stream.put_back(&batch[5..]);
            }
        });
        assert_eq!((log.as_str(), committed(&cluster, 3)), ("", 5));
    });
}

#[test]
fn a_message_that_outlasts_the_wait_gets_only_that_warning() {
    type Ending = fn(&ConsumerConnector);
    #[rustfmt::skip]
    let rows: [(&str, Ending); 3] = [
        ("stop", |it| it.stop().unwrap()),
        ("a time limit", |it| it.stop_after(millis(1)).unwrap()),
        ("a signal", |it| { let handle = it.clone(); spawn(move || handle.shutdown()); }),
    ];
    for (label, end) in rows {
        for (work, warnings, expected) in [(millis(1900), 0, 1), (millis(2100), 1, 0)] {
            println!("{label}, {work:?}");
            simulate(move || {
                let cluster = cluster_with_orders(1, 10);
                let (connector, stream) = join(config(&cluster));
                let store = |_: &[Message]| -> Outcome {
                    end(&connector);
                    sleep(work);
                    Ok(())
                };
                let log = warnings_of(|| Reader::Loop.run(stream, store).unwrap());
                assert_eq!(log.lines().count(), warnings, "{log}");
                assert_eq!(log.matches("a message took more than").count(), warnings);
                assert_eq!(committed(&cluster, 1), expected);
            });
        }
    }
}

#[test]
fn a_handler_that_fails_after_its_shutdown_gets_no_warning() {
    for &reader in READERS.iter().filter(|it| it.is_handler()) {
        println!("{reader:?}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 50);
            let (connector, stream) = join(config(&cluster));
            let store = |batch: &[Message]| -> Outcome {
                if batch[0].offset() == 20 {
                    connector.shutdown();
                    return Err(Error::Closed);
                }
                Ok(())
            };
            assert_eq!(warnings_of(|| drop(reader.run(stream, store))), "");
            assert_eq!(stored(&cluster, 0), Some(20));
        });
    }
}

#[test]
fn handlers_of_several_streams_share_one_warning() {
    simulate(|| {
        let cluster = cluster_with_orders(4, 50);
        let connector = connect(config(&cluster));
        let streams = streams(&connector, TOPIC, 2);
        let store = |_: &[Message]| -> Outcome {
            sleep(seconds(1));
            connector.shutdown();
            Ok(())
        };
        let log = warnings_of(|| {
            scope(|scope| {
                for stream in streams {
                    scope.spawn(|| Reader::Batches.run(stream, store).unwrap());
                }
            });
        });
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.contains(ADVICE), "{log}");
        assert_eq!(committed(&cluster, 4), 0);
    });
}

#[test]
fn a_shutdown_that_repeats_nothing_of_its_caller_is_silent() {
    type Program = fn(&ConsumerConnector, &mut MessageStream);
    #[rustfmt::skip]
    let rows: [(&str, &str, Program); 6] = [
        ("a commit", "drop", |_, it| { take(it, 5); it.commit().unwrap(); }),
        ("a commit of the offset", "drop", |connector, it| { take(it, 5); commit_five(connector); }),
        ("consumed.on=return", "return", |_, it| drop(take(it, 5))),
        ("a seek to a failed message", "drop", |connector, it| { take(it, 6); connector.seek(&orders(0), 5).unwrap() }),
        ("a handler that commits", "drop", |connector, it| {
            it.process_batch(5, |_| -> Outcome { commit_five(connector); connector.shutdown(); Ok(()) }).unwrap();
        }),
        ("a shutdown during a handler", "drop", |connector, it| {
            let handle = connector.clone();
            it.process_batch(5, |_| -> Outcome { spawn(move || handle.shutdown()); sleep(seconds(1)); Ok(()) }).unwrap();
        }),
    ];
    for (label, consumed_on, program) in rows {
        println!("{label}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let (connector, mut stream) = join(config(&cluster).set("consumed.on", consumed_on));
            let log = warnings_of(|| {
                program(&connector, &mut stream);
                connector.shutdown();
            });
            assert_eq!((log.as_str(), stored(&cluster, 0)), ("", Some(5)));
        });
    }
}

#[test]
fn a_listener_that_commits_the_current_message_is_silent() {
    struct CommitsFive;
    impl RebalanceListener for CommitsFive {
        fn on_revoke(&mut self, it: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
            commit_five(it);
            Ok(())
        }
    }
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let connector = connect(config(&cluster).auto_commit_enable(false));
        connector.set_rebalance_listener(CommitsFive).unwrap();
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 5);
        assert_eq!(warnings_of(|| connector.shutdown()), "");
    });
}

#[test]
fn a_shutdown_without_a_next_run_is_silent() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let config = config(&cluster).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let mut stream = connector.create_message_stream(TOPIC).unwrap();
        take(&mut stream, 5);
        assert_eq!(warnings_of(|| connector.shutdown()), "");
    });
}

#[test]
fn the_advice_for_manual_commits_includes_the_commit() {
    simulate(|| {
        let cluster = cluster_with_orders(2, 10);
        let config = config(&cluster).auto_commit_enable(false);
        let (connector, mut stream) = join(config.clone());
        take(&mut stream, 1);
        let log = warnings_of(|| connector.shutdown());
        let advice =
            "let the loop end; call the stream's commit before stop, but after stop_before";
        assert!(log.ends_with(advice), "{log}");

        for runs in 1..=3 {
            let (connector, mut stream) = join(config.clone());
            let log = warnings_of(|| {
                while let Some(message) = stream.next() {
                    message.unwrap();
                    stream.commit().unwrap();
                    connector.stop().unwrap();
                }
            });
            assert_eq!((log.as_str(), committed(&cluster, 2)), ("", runs));
        }
    });
}

#[test]
fn the_warning_after_a_break_is_short_and_its_advice_works() {
    simulate(|| {
        let cluster = cluster_with_orders(8, 10);
        let log = warnings_of(|| drop(take(&mut join(config(&cluster)).1, 75)));
        assert!(log.split_whitespace().count() <= 60, "{log}");
        let repeats = "repeats up to 75 messages: orders/0 from offset 0 and 7 more;";
        assert!(log.contains(repeats) && log.contains(ADVICE), "{log}");
        assert!(log.contains("process_batches repeats fewer"), "{log}");

        // Each run stores 30 messages. The first then stops, and the store of the second fails.
        for (reader, fails, expected) in [(Reader::Loop, false, 30), (Reader::Batches, true, 60)] {
            let (connector, stream) = join(config(&cluster));
            let count = AtomicUsize::new(0);
            let store = |batch: &[Message]| -> Outcome {
                match count.fetch_add(batch.len(), SeqCst) + batch.len() {
                    30 if !fails => connector.stop(),
                    31.. => Err(Error::Closed),
                    _ => Ok(()),
                }
            };
            let log = warnings_of(|| assert_eq!(reader.run(stream, store).is_err(), fails));
            assert_eq!((log.as_str(), committed(&cluster, 8)), ("", expected));
        }
    });
}

#[test]
fn a_buffer_of_a_listener_or_a_hook_advances_with_stop() {
    struct OnRevoke<F>(F);
    impl<F: Fn() -> ListenerResult + Send> RebalanceListener for OnRevoke<F> {
        fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
            self.0()
        }
    }
    for has_hook in [false, true] {
        for (stops, is_full, expected) in [(false, false, 0), (true, true, 0), (true, false, 15)] {
            println!("hook: {has_hook}, stop: {stops}, full disk: {is_full}");
            simulate(move || {
                let cluster = cluster_with_orders(2, 10);
                let connector = connect(config(&cluster));
                let [buffered, rows] = [(); 2].map(|()| Arc::new(AtomicUsize::new(0)));
                let (from, to) = (Arc::clone(&buffered), Arc::clone(&rows));
                let store = move || -> ListenerResult {
                    if is_full {
                        return Err("the disk is full".into());
                    }
                    to.fetch_add(from.swap(0, SeqCst), SeqCst);
                    Ok(())
                };
                if has_hook {
                    connector.set_commit_hook(move |_| store());
                } else {
                    connector.set_rebalance_listener(OnRevoke(store)).unwrap();
                }
                for (count, message) in (1..).zip(only_stream(&connector, TOPIC)) {
                    message.unwrap();
                    buffered.fetch_add(1, SeqCst);
                    if count == 15 && stops {
                        connector.stop().unwrap();
                    } else if count == 15 {
                        break;
                    }
                }
                assert_eq!(committed(&cluster, 2), expected);
                assert!(rows.load(SeqCst) >= expected);
            });
        }
    }
}

#[test]
fn a_seek_before_an_error_counts_with_consumed_on_next() {
    for (consumed_on, expected) in [(None, 0), (Some(("consumed.on", "next")), 14)] {
        println!("{consumed_on:?}");
        simulate(move || {
            let cluster = cluster_with_orders(2, 10);
            let (connector, mut stream) = join(config(&cluster).properties(consumed_on));
            take(&mut stream, 13);
            let bad = next(&mut stream).unwrap();
            connector
                .seek(bad.topic_partition(), bad.offset() + 1)
                .unwrap();
            drop((bad, stream));
            assert_eq!(committed(&cluster, 2), expected);
        });
    }
}

fn commit_five(connector: &ConsumerConnector) {
    connector.commit_offsets_for([(orders(0), 5)]).unwrap();
}
