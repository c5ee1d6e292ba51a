//! Former methods of `MessageStream`.

use std::time::Duration;

use kafka_zk_consumer::{BatchLimits, Error, MessageRef, StreamError};

use super::{cluster, config, connect, offset, offsets, orders};
use crate::wait::LIMIT;

#[test]
fn single_messages_time_out_and_end() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = connector.create_message_stream("orders").unwrap();
    assert_eq!(offset(stream.next_timeout(LIMIT)), 0);
    assert_eq!(offset(stream.try_next()), 1);
    assert_eq!(offset(stream.try_next()), 2);
    assert!(matches!(stream.try_next(), Some(Err(StreamError::Timeout))));
    connector.shutdown();
    assert!(stream.next_timeout(LIMIT).is_none());
}

#[test]
fn marks_move_the_commit_only_forward() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster).auto_commit_enable(false));
    let mut stream = connector.create_message_stream("orders").unwrap();
    let batch = stream.next_batch(LIMIT).unwrap().unwrap();
    let commit = || connector.commit_offsets_once().unwrap();
    assert_eq!(commit(), [(orders(0), 0)]);
    stream.mark_consumed_through(&batch[1]);
    stream.mark_consumed_through(&batch[0]);
    assert_eq!(commit(), [(orders(0), 2)]);
    stream.mark_consumed();
    assert_eq!(commit(), [(orders(0), 3)]);
    // A message from before a seek must not undo it.
    stream.seek(&orders(0), 0).unwrap();
    stream.mark_consumed_through(&batch[2]);
    let peeked = stream.peek().unwrap().unwrap().clone();
    stream.mark_consumed_through(&peeked);
    assert_eq!(commit(), [(orders(0), 0)]);
}

#[test]
fn stream_seeks_only_in_its_own_partitions() {
    let cluster = cluster(&[("orders", 2)]);
    let connector = connect(config(&cluster));
    let mut streams = connector
        .create_message_streams_for([orders(0), orders(1)], 2)
        .unwrap();
    for (partition, offset) in [(1, 0), (0, -1)] {
        let refused = streams[0].seek(&orders(partition), offset);
        assert!(matches!(refused, Err(Error::InvalidArgument { .. })));
    }
    streams[0].seek(&orders(0), 2).unwrap();
    assert_eq!(offset(streams[0].next()), 2);
    assert_eq!(offset(streams[1].next()), 0);
}

#[test]
fn skip_returns_the_offset_of_the_bad_message() {
    let cluster = cluster(&[("orders", 1)]);
    cluster.corrupt("orders", 0, 1).unwrap();
    let mut stream = connect(config(&cluster))
        .create_message_stream("orders")
        .unwrap();
    assert_eq!(offset(stream.next()), 0);
    assert!(matches!(
        stream.next(),
        Some(Err(StreamError::Corrupt { .. }))
    ));
    assert_eq!(stream.skip_bad_message(&orders(0)), Some(1));
    assert_eq!(stream.skip_bad_message(&orders(0)), None);
    assert_eq!(offset(stream.next()), 2);
}

#[test]
fn batches_wait_for_the_first_message_and_then_fill() {
    let cluster = cluster(&[("orders", 1)]);
    let connector = connect(config(&cluster));
    let mut stream = connector.create_message_stream("orders").unwrap();
    let limits = |messages, wait: Duration| BatchLimits {
        messages: Some(messages),
        ..wait.into()
    };
    assert_eq!(
        offsets(stream.next_batch_within(limits(0, Duration::ZERO))),
        [0]
    );
    cluster.produce("orders", 0, ["d", "e"]).unwrap();
    assert_eq!(offsets(stream.batches(limits(3, LIMIT)).next()), [1, 2, 3]);
    assert_eq!(
        offsets(stream.batches(limits(3, Duration::ZERO)).next()),
        [4]
    );
    connector.shutdown();
    assert!(stream.batches(limits(3, LIMIT)).next().is_none());
}

#[test]
fn batches_return_the_timeout_of_the_consumer() {
    let cluster = cluster(&[]);
    let connector = connect(config(&cluster).consumer_timeout(Some(Duration::from_millis(1))));
    let mut stream = connector.create_message_stream("orders").unwrap();
    let batch = stream.next_batch_within(LIMIT.into());
    assert!(matches!(batch, Some(Err(StreamError::Timeout))));
}

#[test]
fn lent_message_has_its_former_methods() {
    let cluster = cluster(&[("orders", 1)]);
    let mut stream = connect(config(&cluster))
        .create_message_stream("orders")
        .unwrap();
    let mut kept = Vec::new();
    let visit = |it: MessageRef<'_>| {
        assert_eq!(
            (it.topic_partition(), it.key(), it.timestamp()),
            (&orders(0), None, None)
        );
        assert_eq!((it.headers().count(), it.high_watermark()), (0, Some(3)));
        kept.push((it.offset(), it.to_message()));
    };
    assert_eq!(stream.visit_batch(LIMIT, visit), Ok(Some(3)));
    assert_eq!((kept[1].0, kept[1].1.value()), (1, Some(&b"b"[..])));
}
