//! `BoundedStream` and its report.

use kafka_zk_consumer::{
    AutoOffsetReset, BoundedOutcome, BoundedPartition, BoundedStream, ConsumerConnector,
    IncompleteReason, Poller, StreamError, TopicFilter,
};

use super::{cluster, committed, config, connect, offset, orders};
use crate::wait::{LIMIT, wait_until};

#[test]
fn stream_ends_where_the_log_ended_at_its_creation() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = bounded(&connector);
    cluster.produce("orders", 0, ["late"]).unwrap();
    stream.seek(&orders(0), 1).unwrap();
    assert_eq!(
        report(&stream),
        ["orders/0 from 1 to 1 of 3: not read to the end"]
    );
    assert_eq!(read(&mut stream), [Ok(1), Ok(2)]);
    connector.shutdown();
    assert_eq!(report(&stream), ["orders/0 from 1 to 3 of 3: end reached"]);
    assert!(stream.report().iter().all(BoundedPartition::is_reached));
    assert_eq!(committed(&cluster, "readers"), [3]);
}

#[test]
fn connector_commits_after_its_streams_are_dropped() {
    let cluster = cluster(&[("orders", 2)]);
    let connector = connect(config(&cluster).auto_commit_enable(false));
    let streams = connector
        .create_bounded_streams_for([orders(1)], 1)
        .unwrap();
    assert_eq!(streams.into_iter().flatten().count(), 3);
    assert_eq!(connector.commit_offsets().unwrap(), [(orders(1), 3)]);
}

#[test]
fn finished_group_can_seek_back() {
    let cluster = cluster(&[("orders", 1)]);
    assert_eq!(bounded(&connect(config(&cluster))).count(), 3);
    let mut stream = bounded(&connect(config(&cluster)));
    stream.seek(&orders(0), 2).unwrap();
    assert_eq!(read(&mut stream), [Ok(2)]);
}

#[test]
fn missing_topics_count_as_empty() {
    let cluster = cluster(&[("orders", 1)]);
    for (regex, count) in [("nothing", 0), ("ord.*", 3)] {
        let filter = TopicFilter::whitelist(regex).unwrap();
        let streams = connect(config(&cluster)).create_bounded_streams_by_filter(&filter, 2);
        assert_eq!(
            streams
                .unwrap()
                .into_iter()
                .flatten()
                .map(Result::unwrap)
                .count(),
            count
        );
    }
    let streams = connect(config(&cluster)).create_bounded_streams([("missing", 1)]);
    let mut poller = Poller::new(streams.unwrap().into_values().flatten());
    assert!(poller.poll(LIMIT).is_none());
}

#[test]
fn member_does_not_wait_for_a_partition_that_it_has_lost() {
    let cluster = cluster(&[("orders", 2)]);
    let connector = connect(config(&cluster).consumer_id("a"));
    let mut stream = bounded(&connector);
    let other = connect(config(&cluster).consumer_id("b"));
    let _idle = other.create_message_stream("orders").unwrap();
    wait_until(LIMIT, "the rebalance", || {
        connector.owned_partitions() == [orders(0)]
    });
    assert_eq!(read(&mut stream), [Ok(0), Ok(1), Ok(2)]);
    assert_eq!(
        outcomes(&stream),
        [BoundedOutcome::Reached, BoundedOutcome::HandedOver]
    );
}

#[test]
fn bad_message_is_one_error_and_an_outcome() {
    let cluster = cluster(&[("orders", 1)]);
    cluster.corrupt("orders", 0, 1).unwrap();
    let mut stream = bounded(&connect(config(&cluster)));
    assert!(matches!(
        read(&mut stream)[..],
        [Ok(0), Err(StreamError::Corrupt { .. })]
    ));
    assert_eq!(
        report(&stream),
        ["orders/0 from 0 to 1 of 3: bad message at 1"]
    );
}

#[test]
fn missing_offset_is_one_error_and_an_outcome() {
    let cluster = cluster(&[("orders", 1)]);
    let mut stream = bounded(&connect(
        config(&cluster).auto_offset_reset(AutoOffsetReset::None),
    ));
    assert!(matches!(
        read(&mut stream)[..],
        [Err(StreamError::NoOffset { .. })]
    ));
    assert_eq!(
        report(&stream),
        ["orders/0 from ? to ? of 3: no usable offset"]
    );
}

#[test]
fn deleted_topic_is_an_outcome() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = bounded(&connector);
    connector.pause(&[orders(0)]).unwrap();
    cluster.delete_topic("orders").unwrap();
    assert_eq!(read(&mut stream), []);
    assert_eq!(outcomes(&stream), [BoundedOutcome::Deleted]);
}

#[test]
fn shutdown_ends_the_stream_without_an_error() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = bounded(&connector);
    assert_eq!(offset(stream.next()), 0);
    stream.mark_consumed();
    connector.shutdown();
    assert_eq!(read(&mut stream), []);
    assert_eq!(
        report(&stream),
        ["orders/0 from 0 to 1 of 3: not read to the end"]
    );
}

#[test]
fn stalled_stream_ends_with_an_error() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster).set("stop.wait.ms", "50"));
    let mut stream = bounded(&connector);
    connector.pause(&[orders(0)]).unwrap();
    let error = stream.next().unwrap().unwrap_err();
    assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Stalled));
    assert_eq!(outcomes(&stream), [BoundedOutcome::Reading]);
}

#[test]
fn truncated_log_is_an_outcome() {
    crate::wait::repeat_after_stall(|| {
        let cluster = cluster(&[("orders", 1)]);
        let connector = connect(config(&cluster).set("stop.wait.ms", "1500"));
        let mut stream = bounded(&connector);
        cluster.truncate("orders", 0, 2).unwrap();
        // Drops the messages that were fetched before.
        stream.seek(&orders(0), 1).unwrap();
        assert_eq!(read(&mut stream), [Ok(1)]);
        assert_eq!(
            outcomes(&stream),
            [BoundedOutcome::Truncated { log_end: 2 }]
        );
    });
}

#[test]
fn streams_of_a_connector_end_together() {
    let cluster = cluster(&[("orders", 2)]);
    let connector = connect(config(&cluster));
    let streams = connector.create_bounded_streams([("orders", 2)]).unwrap();
    let mut streams = streams.into_values().flatten();
    let (mut first, mut second) = (streams.next().unwrap(), streams.next().unwrap());
    assert_eq!(first.by_ref().take(3).count(), 3);
    let waited = first.next_batch(std::time::Duration::from_millis(50));
    assert!(waited.unwrap().is_some_and(|batch| batch.is_empty()));
    assert_eq!(read(&mut second), [Ok(0), Ok(1), Ok(2)]);
    assert_eq!(read(&mut first), []);
    assert_eq!(outcomes(&first), [BoundedOutcome::Reached; 2]);
}

#[test]
fn rebalance_repeats_uncommitted_messages() {
    // The listener of such a program may have discarded their results.
    let cluster = cluster(&[("orders", 2)]);
    let manual = config(&cluster).auto_commit_enable(false);
    let connector = connect(manual.consumer_id("a"));
    let mut stream = bounded(&connector);
    assert_eq!(stream.by_ref().take(5).count(), 5);
    stream.mark_consumed();
    let other = connect(config(&cluster).consumer_id("b"));
    let _idle = other.create_message_stream("orders").unwrap();
    wait_until(LIMIT, "the rebalance", || {
        connector.owned_partitions() == [orders(0)]
    });
    assert_eq!(read(&mut stream), [Ok(0), Ok(1), Ok(2)]);
    assert_eq!(connector.commit_offsets().unwrap(), [(orders(0), 3)]);
}

fn bounded(connector: &ConsumerConnector) -> BoundedStream {
    let streams = connector.create_bounded_streams([("orders", 1)]).unwrap();
    streams.into_values().flatten().next().unwrap()
}

fn read(stream: &mut BoundedStream) -> Vec<Result<i64, StreamError>> {
    stream.map(|it| Ok(it?.offset())).collect()
}

fn report(stream: &BoundedStream) -> Vec<String> {
    stream.report().iter().map(ToString::to_string).collect()
}

fn outcomes(stream: &BoundedStream) -> Vec<BoundedOutcome> {
    stream.report().iter().map(|it| it.outcome).collect()
}
