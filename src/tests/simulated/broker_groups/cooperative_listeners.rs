//! Listeners and manual commits under `cooperative-sticky`. The checker `handover_checker::cooperative` adds faults.

use std::sync::Arc;

use parking_lot::Mutex;

use super::cooperative::{HEARTBEAT, sticky};
use crate::tests::kit::*;
use crate::{BatchLimits, ListenerResult, RebalanceListener};

#[test]
fn a_listener_gets_parts_only_if_it_is_incremental() {
    // The third member changes nothing for the first one.
    for (is_incremental, expected) in [(false, "+01 -01 +0 -0 +01"), (true, "+01 -1 +1")] {
        println!("incremental: {is_incremental}");
        simulate(move || {
            let cluster = start(modern(), 2);
            let (_first, _stream, calls) = listen(sticky(&cluster), is_incremental, |_| Ok(()));
            let others = [join(sticky(&cluster)), join(sticky(&cluster))];
            for (other, _stream) in others.into_iter().rev() {
                sleep(2 * HEARTBEAT);
                other.shutdown();
            }
            sleep(2 * HEARTBEAT);
            assert_eq!(calls.lock().join(" "), expected);
        });
    }
}

#[test]
fn a_job_or_a_range_member_passes_all_partitions() {
    for (key, value) in [
        ("stop.at.end", "true"),
        ("partition.assignment.strategy", "cooperative-sticky,range"),
    ] {
        println!("{key}");
        simulate(move || {
            let cluster = start(modern(), 2);
            let (_first, _stream, calls) =
                listen(sticky(&cluster).set(key, value), true, |_| Ok(()));
            let _second = join(sticky(&cluster));
            sleep(2 * HEARTBEAT);
            assert_eq!(calls.lock()[..2], ["+01", "-01"]);
        });
    }
}

#[test]
fn a_commit_in_a_partial_call_covers_only_that_part() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = sticky(&cluster).auto_commit_enable(false);
        let (first, mut stream, _) = listen(config, true, |connector| {
            assert_eq!(connector.commit_offsets()?, [(orders(1), 2)]);
            Ok(())
        });
        take(&mut stream, 4);
        consume(&mut stream);
        let (second, _stream) = join(sticky(&cluster));
        assert_eq!([0, 1].map(|it| next_start(&second, it)), [Some(0), Some(2)]);
        assert_no_warning(&first);
        assert_eq!(first.commit_offsets().unwrap(), [(orders(0), 2)]);
    });
}

#[test]
fn a_release_waits_for_the_commit_after_put_back() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (first, mut stream) = join(sticky(&cluster).auto_commit_enable(false));
        let limits = BatchLimits {
            wait: seconds(2),
            ..10.into()
        };
        let mut rest = stream.next_batch(limits).unwrap().unwrap();
        assert_eq!(rest.len(), 4);
        rest.retain(|it| it.offset() == 1);
        stream.put_back(&rest);
        let config = sticky(&cluster);
        let joining = spawn(move || join(config));
        sleep(2 * HEARTBEAT);
        assert!(first.core.delivery.owned().has_leaving());
        assert_eq!(stream.commit().unwrap(), [(orders(0), 1), (orders(1), 1)]);
        let (_second, mut other) = joining.join().unwrap();
        assert_eq!(take(&mut other, 1), ["1"]);
    });
}

#[test]
fn a_failed_partial_call_loses_all_partitions() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (_first, mut stream, calls) =
            listen(sticky(&cluster), true, |_| Err("the disk is full".into()));
        take(&mut stream, 4);
        consume(&mut stream);
        let (_second, mut other) = join(sticky(&cluster));
        sleep(HEARTBEAT);
        assert_eq!(calls.lock().join(" "), "+01 -1 !01 +0");
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        assert_eq!(take(&mut other, 2), ["0", "1"]);
    });
}

#[test]
fn a_call_that_outlasts_the_lease_loses_all_partitions() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let config = sticky(&cluster).auto_commit_enable(false);
        let (_first, _stream, calls) = listen(config, true, |_| {
            sleep(seconds(100));
            Ok(())
        });
        let config = sticky(&cluster);
        let second = spawn(move || join(config));
        sleep(2 * HEARTBEAT);
        // The first member cannot take part in this rebalance, so the coordinator removes it.
        let _others = [join(sticky(&cluster)), second.join().unwrap()];
        sleep(seconds(50));
        assert_eq!(calls.lock()[..3], ["+01", "-1", "!01"]);
    });
}

#[test]
fn a_repeated_commit_of_a_release_repeats_no_call() {
    simulate(|| {
        let cluster = start(modern(), 2);
        let (first, mut stream, calls) = listen(sticky(&cluster), true, |_| Ok(()));
        take(&mut stream, 4);
        consume(&mut stream);
        let refusal = refuse_commits();
        let config = sticky(&cluster);
        let joining = spawn(move || join(config));
        wait_until(LIMIT, "a refusal", || first.stats().commit_failures > 0);
        drop(refusal);
        let (second, _stream) = joining.join().unwrap();
        assert_eq!(next_start(&second, 1), Some(2));
        assert_eq!(calls.lock().join(" "), "+01 -1");
    });
}

#[test]
fn only_the_pauses_of_the_application_outlast_on_revoke() {
    simulate(|| {
        let cluster = start(modern(), 8);
        let (first, _stream, _) = listen(sticky(&cluster), true, |connector| {
            connector.pause(&[orders(1)])?;
            // A pool resumes its partitions when its queue has drained, which a listener may be waiting for.
            connector.resume(&[orders(2)])?;
            assert_eq!(paused(connector), [true; 8]);
            Ok(())
        });
        first.pause(&[orders(0), orders(2)]).unwrap();
        let _second = join(sticky(&cluster));
        assert_eq!(paused(&first), [true, true, false, false]);
        assert_no_warning(&first);
    });
}

#[test]
fn a_release_without_a_commit_still_lowers_a_void_offset() {
    for fails in [false, true] {
        println!("on_revoke fails: {fails}");
        simulate(move || {
            let cluster = start(modern(), 2);
            // The background commit fails once, and then pauses, so only the release can lower the offset.
            let config = sticky(&cluster)
                .auto_commit_enable(false)
                .offsets_channel_backoff(seconds(300))
                .set("offsets.commit.max.retries", "0");
            let (first, mut stream, _) = listen(config, true, move |_| match fails {
                true => Err("the disk is full".into()),
                false => Ok(()),
            });
            take(&mut stream, 4);
            stream.commit().unwrap();
            let refusal = refuse_commits();
            cluster.truncate(TOPIC, 1, 1).unwrap();
            cluster.cut_connections(0).unwrap();
            sleep(seconds(5));
            assert_eq!(next_start(&first, 1), Some(2));
            drop(refusal);
            let (second, _stream) = join(sticky(&cluster).auto_commit_enable(false));
            assert_eq!(stored_at_start(&second), Some(1));
        });
    }
}

#[test]
fn a_void_offset_delays_a_release_even_if_the_hook_fails() {
    // A failed hook alone causes no retry. But at the stored offset, the next owner could skip a new message.
    simulate(|| {
        let cluster = start(modern(), 2);
        let (first, mut stream) = join(sticky(&cluster).offsets_channel_backoff(HEARTBEAT));
        take(&mut stream, 4);
        stream.commit().unwrap();
        first.set_commit_hook(|_| Err("the disk is full".into()));
        let refusal = refuse_commits();
        cluster.truncate(TOPIC, 1, 1).unwrap();
        cluster.cut_connections(0).unwrap();
        sleep(seconds(5));
        assert_eq!(next_start(&first, 1), Some(2));

        let config = sticky(&cluster).auto_commit_enable(false);
        let joining = spawn(move || join(config));
        sleep(3 * HEARTBEAT);
        drop(refusal);
        let (second, _stream) = joining.join().unwrap();
        assert_eq!(stored_at_start(&second), Some(1));
        first.shutdown();
    });
}

/// Returns the offset that a member has found for partition 1, before a fetch could show that it is void.
fn stored_at_start(connector: &ConsumerConnector) -> Option<i64> {
    let owned = connector.core.delivery.owned();
    owned.info(&orders(1))?.with_state(|it| it.commits.stored())
}

fn paused(connector: &ConsumerConnector) -> Vec<bool> {
    let owned = connector.core.delivery.owned();
    owned.infos().map(|it| it.is_paused()).collect()
}

type Calls = Arc<Mutex<Vec<String>>>;

/// Joins with a listener that records its calls: `+` for `on_assign`, `-` for `on_revoke`, and `!` for `on_lost`.
fn listen(
    config: ConsumerConfigBuilder,
    is_incremental: bool,
    on_revoke: impl Fn(&ConsumerConnector) -> ListenerResult + Send + 'static,
) -> (ConsumerConnector, MessageStream, Calls) {
    let (connector, calls) = (connect(config), Calls::default());
    // The box must pass `is_incremental` on.
    let listener = Box::new(Recorder {
        calls: Arc::clone(&calls),
        is_incremental,
        on_revoke,
    });
    connector.set_rebalance_listener(listener).unwrap();
    let stream = connector.create_message_stream(TOPIC).unwrap();
    (connector, stream, calls)
}

struct Recorder<F> {
    calls: Calls,
    is_incremental: bool,
    on_revoke: F,
}

impl<F> Recorder<F> {
    fn record(&self, sign: char, partitions: &[TopicPartition]) {
        let numbers = String::from_iter(partitions.iter().map(|it| it.partition().to_string()));
        self.calls.lock().push(format!("{sign}{numbers}"));
    }
}

impl<F: Fn(&ConsumerConnector) -> ListenerResult + Send> RebalanceListener for Recorder<F> {
    fn on_assign(
        &mut self,
        _: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        self.record('+', partitions);
        Ok(())
    }

    fn on_revoke(
        &mut self,
        connector: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        self.record('-', partitions);
        (self.on_revoke)(connector)
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        self.record('!', partitions);
    }

    fn is_incremental(&self) -> bool {
        self.is_incremental
    }
}
