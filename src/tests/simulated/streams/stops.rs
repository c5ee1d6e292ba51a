//! Programs that end with `stop`, from each place that may call it.

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use crate::configuration::ConsumedOn;
use crate::monitoring::{ConnectorState, IncompleteReason};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulated::streams::readers::{Outcome, READERS, committed};
use crate::{Error, ListenerResult, Message, RebalanceListener};

#[test]
fn each_reader_commits_exactly_the_messages_before_its_stop() {
    for &reader in READERS {
        for is_job in [false, true] {
            println!("{reader:?}, job: {is_job}");
            simulate(move || {
                let builder = modern().version(BrokerVersion::V2_3).brokers(2);
                let cluster = with_numbers(builder, 4, 50);
                network(|it| it.round_trip = millis(20));
                let (connector, stream) = join(config(&cluster).stop_at_end(is_job));
                let count = AtomicUsize::new(0);
                let store = |batch: &[Message]| -> Outcome {
                    if count.fetch_add(batch.len(), SeqCst) + batch.len() >= 30 {
                        assert_at_once(|| connector.stop().unwrap());
                    }
                    Ok(())
                };
                let log = warnings_of(|| reader.run(stream, store).unwrap());
                assert_eq!(log, "");
                assert_eq!(committed(&cluster, 4), count.load(SeqCst));
                assert!(reader.counts_for(30).contains(&count.load(SeqCst)));
            });
        }
    }
}

#[test]
fn a_failure_after_a_stop_repeats_the_failed_messages() {
    for &reader in READERS {
        println!("{reader:?}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 50);
            let (connector, stream) = join(config(&cluster));
            let store = |batch: &[Message]| -> Outcome {
                if batch[0].offset() == 20 {
                    connector.stop()?;
                    sleep(seconds(1));
                    return Err(Error::Closed);
                }
                Ok(())
            };
            reader.run(stream, store).unwrap_err();
            assert_eq!(stored(&cluster, 0), Some(20));
        });
    }
}

#[test]
fn a_limit_of_zero_stops_before_the_next_message() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config.clone());
        take(&mut stream, 1);
        connector.stop_after(Duration::ZERO).unwrap();
        assert!(stream.next().is_none());
        assert_eq!(take(&mut join(config).1, 1), ["1"]);
    });
}

#[test]
fn another_thread_ends_a_waiting_stream() {
    in_each_kind_of_group(|_, config| {
        let (connector, stream) = join(config);
        let reader = spawn(move || stream.map(Result::unwrap).count());
        sleep(seconds(10));
        assert_at_once(|| connector.stop().unwrap());
        assert_eq!(reader.join().unwrap(), 2);
        assert_eq!(connector.stats().partitions[0].committed, Some(2));
    });
}

#[test]
fn a_listener_can_stop_its_member_in_a_rebalance() {
    for method in ["on_revoke", "on_assign"] {
        for is_job in [false, true] {
            println!("{method}, job: {is_job}");
            simulate(move || {
                let cluster = cluster_with_orders(2, 50);
                let connector = connect(named(config(&cluster), "a").stop_at_end(is_job));
                let listener = Stops {
                    method,
                    is_armed: false,
                };
                connector.set_rebalance_listener(listener).unwrap();
                let mut stream = only_stream(&connector, TOPIC);
                take(&mut stream, 5);
                consume(&mut stream);
                let _other = join(named(config(&cluster), "b"));
                sleep(seconds(10));
                assert!(stream.next().is_none());
                assert_eq!(committed(&cluster, 2), 5);
            });
        }
    }
}

#[test]
fn a_listener_can_stop_a_job_in_its_first_rebalance() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(config.stop_at_end(true));
        let listener = Stops {
            method: "on_assign",
            is_armed: true,
        };
        connector.set_rebalance_listener(listener).unwrap();
        let log = warnings_of(|| assert_eq!(only_stream(&connector, TOPIC).count(), 0));
        assert_eq!(log, "");
    });
}

#[test]
fn a_commit_hook_can_stop_its_member() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config.clone());
        take(&mut stream, 1);
        let handle = connector.clone();
        connector.set_commit_hook(move |_| Ok(handle.stop()?));
        stream.commit().unwrap();
        assert!(stream.next().is_none());
        assert_eq!(take(&mut join(config).1, 1), ["1"]);
    });
}

#[test]
fn a_stop_before_the_join_closes_the_connector() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(config);
        let log = warnings_of(|| {
            connector.stop().unwrap();
            assert_matches!(connector.create_message_stream(TOPIC), Err(Error::Closed));
        });
        assert_eq!(log, "");
        assert_eq!(connector.state(), ConnectorState::ShutDown);
        connector.stop().unwrap();
    });
}

#[test]
fn the_first_of_stop_and_shutdown_decides_the_end_of_a_job() {
    type Ending = fn(&ConsumerConnector);
    #[rustfmt::skip]
    let rows: [(&str, bool, Ending, &[IncompleteReason]); 3] = [
        ("stop first", true, |it| { it.stop().unwrap(); it.shutdown() }, &[]),
        ("shutdown first", true, |it| { it.shutdown(); it.stop().unwrap() }, &[IncompleteReason::ShutDown]),
        ("manual commits", false, |it| it.stop().unwrap(), &[IncompleteReason::ShutDown]),
    ];
    for (label, commits, end, expected) in rows {
        println!("{label}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 10);
            let config = config(&cluster).stop_at_end(true);
            let (connector, mut stream) = join(config.auto_commit_enable(commits));
            take(&mut stream, 1);
            stream.commit().unwrap();
            end(&connector);
            let reasons = stream.map(|it| it.unwrap_err().incomplete_reason().unwrap());
            assert_eq!(Vec::from_iter(reasons), expected);
        });
    }
}

#[test]
fn a_stop_does_not_hide_a_dropped_message_of_a_job() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config.stop_at_end(true).consumed_on(ConsumedOn::Ack));
        drop(next(&mut stream).unwrap());
        connector.stop().unwrap();
        let error = stream.next().unwrap().unwrap_err();
        assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Abandoned));
    });
}

#[test]
fn a_message_that_is_dropped_after_a_stop_fails_no_job() {
    in_each_kind_of_group(|_, config| {
        let config = config.stop_at_end(true).consumed_on(ConsumedOn::Ack);
        let (connector, mut stream) = join(config.clone());
        let message = next(&mut stream).unwrap();
        connector.stop().unwrap();
        drop(message);
        connector.stop().unwrap();
        assert!(stream.next().is_none());
        assert_eq!(take(&mut join(config).1, 1), ["0"]);
    });
}

#[test]
fn an_acknowledgement_after_a_stop_and_a_drop_counts() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config.clone().consumed_on(ConsumedOn::Ack));
        let message = next(&mut stream).unwrap();
        connector.stop().unwrap();
        assert_at_once(|| drop(stream));
        message.ack();
        drop(connector);
        assert_eq!(take(&mut join(config).1, 1), ["1"]);
    });
}

#[track_caller]
fn assert_at_once(call: impl FnOnce()) {
    let ((), took) = timed(call);
    assert!(took < millis(10), "{took:?}");
}

/// Calls `stop` in one `method`. Unless it `is_armed` from the start, it ignores the first assignment.
struct Stops {
    method: &'static str,
    is_armed: bool,
}

impl Stops {
    fn call(&self, method: &str, connector: &ConsumerConnector) -> ListenerResult {
        if self.is_armed && method == self.method {
            connector.stop()?;
        }
        Ok(())
    }
}

impl RebalanceListener for Stops {
    fn on_assign(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.call("on_assign", connector)
    }

    fn on_revoke(&mut self, connector: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.is_armed = true;
        self.call("on_revoke", connector)
    }
}
