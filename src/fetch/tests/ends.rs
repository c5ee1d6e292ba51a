//! Tests partitions that are read to their end, with `stop.at.end`.

use super::*;
use crate::partition::jobs;

#[test]
fn a_tail_without_messages_is_the_end() {
    // Compaction and aborted transactions leave offsets without messages, so the last message may never come.
    let harness = harness(4, |requested, _| match requested.fetch_offset {
        4 => response_to(requested, 10, messages(4..7)),
        _ => response_to(requested, 12, MessageSet::default()),
    });
    harness.await_end();
    assert_eq!(harness.infos[0].consumed(), Some(10));
    assert_eq!(
        harness.requested(0),
        [4, 7, 7, 7, 9],
        "and nothing beyond it"
    );
}

#[test]
fn messages_at_the_last_offset_disprove_a_gap() {
    let harness = harness(4, |requested, _| match requested.fetch_offset {
        9 => response_to(requested, 10, messages(9..10)),
        _ => response_to(requested, 10, MessageSet::default()),
    });
    assert!(harness.await_stall().ends_with("a separate fetch at 9"));
    assert_eq!(harness.infos[0].fetched(), Some(4));
    assert!(harness.infos[0].with_state(|it| it.is_withheld() && !jobs::is_fetched(it)));
}

#[test]
fn a_gap_after_a_skipped_message_is_the_end() {
    let harness = harness(4, |requested, _| match requested.fetch_offset {
        4 => response_to(requested, 10, broken_framing(4)),
        _ => response_to(requested, 10, MessageSet::default()),
    });
    assert_eq!(harness.next_bad_message(0).0, 4);
    harness.skip(0);
    harness.await_end();
    assert_eq!(harness.infos[0].consumed(), Some(10));
}

#[test]
fn an_emptied_partition_is_at_its_end() {
    let harness = harness(0, |requested, _| {
        response_to(requested, 10, MessageSet::default())
    });
    harness.await_end();
    assert_eq!(harness.infos[0].consumed(), Some(10));
}

#[test]
fn a_message_after_the_end_proves_the_end() {
    let harness = harness(7, |requested, _| {
        response_to(requested, 20, messages(15..17))
    });
    harness.await_end();
    assert_eq!(harness.infos[0].consumed(), Some(10));
    assert_eq!(harness.requested(0), [7]);
}

#[test]
fn a_single_empty_response_is_not_the_end() {
    // A broker reads the log before the high watermark, and both may grow in between.
    let harness = harness(7, |requested, number| match number {
        1 => response_to(requested, 10, MessageSet::default()),
        _ => response_to(requested, 10, messages(7..10)),
    });
    assert_eq!(harness.next_chunk(0), 7);
    harness.await_end();
    assert_eq!(harness.requested(0), [7, 7]);
}

#[test]
fn ignores_messages_and_damage_after_the_end() {
    // One fetch after the end shows whether the position is within the log.
    for set in [messages(12..14), broken_framing(12), MessageSet::default()] {
        let harness = harness(12, move |requested, _| {
            response_to(requested, 20, set.clone())
        });
        harness.await_end();
        assert_eq!(harness.infos[0].consumed(), Some(12));
        assert_eq!(harness.infos[0].stats().stopped_at, None);
        assert_eq!(harness.infos[0].queue().chunks(), 0);
    }
}

#[test]
fn requests_exclude_partitions_at_their_end_until_a_seek() {
    let (allow_response, allowed) = bounded(1);
    let harness = harness(10, move |requested, _| {
        // An immediate response could finish the job again before we have seen the effect of the seek.
        allowed.recv_timeout(TIMEOUT).unwrap();
        response_to(requested, 10, messages(8..10))
    });
    harness.await_end();
    assert!(harness.requested(0).is_empty());
    harness.infos[0].seek(8);
    assert!(!harness.infos[0].with_state(|it| jobs::is_fetched(it)));
    allow_response.send(()).unwrap();
    assert_eq!(harness.next_chunk(0), 8);
    harness.await_end();
    assert_eq!(harness.requested(0), [8]);
}

#[test]
fn a_log_that_ends_before_the_end_is_fetched_until_it_grows() {
    let end = Arc::new(AtomicI64::new(6));
    let of_broker = Arc::clone(&end);
    let harness = harness(6, move |requested, _| {
        let end = of_broker.load(Ordering::Relaxed);
        response_to(requested, end, messages(6..end))
    });
    assert!(
        harness
            .await_stall()
            .starts_with("the log ends at 6, before 10")
    );
    let info = &harness.infos[0];
    assert!(info.with_state(|it| it.is_truncated() && !it.is_withheld()));
    end.store(10, Ordering::Relaxed);
    assert_eq!(harness.next_chunk(0), 6);
    harness.await_end();
    assert_eq!(info.consumed(), Some(10));
}

/// Starts a partition that is read from `start` to 10.
fn harness(
    start: i64,
    responses: impl Fn(&FetchPartition, usize) -> FetchedPartition + Send + Sync + 'static,
) -> FetchHarness {
    let cluster = Arc::new(ScriptedCluster::default());
    let [of_metadata, of_lookup, of_fetch] = [0; 3].map(|_| Arc::clone(&cluster));
    let broker = FakeBrokerBuilder::default()
        .respond(move |_: MetadataRequest| of_metadata.metadata())
        .respond(move |request: ListOffsetsRequest| of_lookup.list_offsets(&request))
        .respond(move |request: FetchRequest| FetchResponse {
            partitions: request
                .partitions
                .iter()
                .map(|requested| {
                    let mut log = of_fetch.requested.lock();
                    log.push((
                        requested.topic_partition.partition(),
                        requested.fetch_offset,
                    ));
                    responses(requested, log.len())
                })
                .collect(),
            ..FetchResponse::default()
        })
        .start();
    cluster.brokers.lock().push(broker.as_broker(0));
    let start = [Some(start)];
    let make = ending_at(10);
    let properties = [("fetch.wait.max.ms", "10")];
    FetchHarness::start_with_infos(cluster, vec![broker], &start, &properties, None, make)
}

impl FetchHarness {
    /// Returns the reason of the next report of empty responses.
    pub(super) fn await_stall(&self) -> String {
        loop {
            if let Event::FetchStalled { reason, .. } = self.events.next_timeout(TIMEOUT).unwrap() {
                return reason;
            }
        }
    }

    /// Waits for the end like a stream, which its queue wakes.
    pub(super) fn await_end(&self) {
        let deadline = Instant::now() + TIMEOUT;
        while !self.infos[0].with_state(|it| jobs::is_fetched(it))
            || self.infos[0].queue().entries() > 0
        {
            match self.infos[0].queue().take(Some(deadline)) {
                Ok(None) => {}
                Ok(Some(QueueEntry::Messages(chunk))) => {
                    self.infos[0].mark_consumed(chunk.ticket.offset, chunk.ticket.position_version);
                }
                Ok(Some(QueueEntry::Reposition {
                    offset,
                    position_version: version,
                    ..
                })) => {
                    self.infos[0].mark_consumed(offset, version);
                }
                other => panic!("the end is not reached: {other:?}"),
            }
        }
    }
}
