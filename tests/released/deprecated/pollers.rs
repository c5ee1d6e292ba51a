//! `Poller`.

use std::time::Duration;

use kafka_zk_consumer::{Poller, StreamError, TopicPartition};

use super::{cluster, config, connect, offsets, orders};
use crate::wait::LIMIT;

#[test]
fn poller_reads_topics_in_batches_of_max_poll_records() {
    let cluster = cluster(&[("orders", 1), ("payments", 1)]);
    let connector = connect(config(&cluster).max_poll_records(2));
    let mut poller = connector.create_poller(["orders", "payments"]).unwrap();
    let mut read = Vec::new();
    while read.len() < 6 {
        let batch = offsets(poller.poll(LIMIT));
        assert!((1..=2).contains(&batch.len()), "{batch:?}");
        read.extend(batch);
    }
    poller.mark_consumed();
    let expected = [(orders(0), 3), (TopicPartition::new("payments", 0), 3)];
    assert_eq!(connector.commit_offsets().unwrap(), expected);
    assert_eq!(offsets(poller.poll(Duration::from_millis(1))), [0; 0]);
    connector.shutdown();
    assert!(poller.poll(LIMIT).is_none());
}

#[test]
fn poller_without_topics_has_ended() {
    let cluster = cluster(&[]);
    let poller = connect(config(&cluster)).create_poller::<&str>([]);
    assert!(poller.unwrap().poll(LIMIT).is_none());
}

#[test]
fn poller_finds_the_stream_of_a_partition() {
    let cluster = cluster(&[("orders", 2)]);
    cluster.corrupt("orders", 1, 0).unwrap();
    let connector = connect(config(&cluster));
    let streams = connector.create_message_streams_for([orders(0), orders(1)], 2);
    let mut poller = Poller::new(streams.unwrap());
    // The first stream stays empty, and must not hold the second one back.
    poller.seek(&orders(0), 3).unwrap();
    assert!(poller.seek(&orders(2), 0).is_err());
    assert!(matches!(
        poller.poll(LIMIT),
        Some(Err(StreamError::Corrupt { .. }))
    ));
    assert_eq!(poller.skip_bad_message(&orders(1)), Some(0));
    let batch = poller.poll(LIMIT).unwrap().unwrap();
    assert_eq!(batch.len(), 2);
    poller.mark_consumed_through(&batch[0]);
    assert_eq!(
        connector.commit_offsets().unwrap(),
        [(orders(0), 3), (orders(1), 2)]
    );
}
