//! Streams of several topics, and their batches.

use std::collections::BTreeMap;

use kafka_zk_consumer::{BatchLimits, TopicFilter};

use crate::kit::*;
use crate::support::*;

#[test]
fn one_stream_reads_the_topics_of_a_filter() {
    let cluster = quick_cluster().topic("orders-eu", 2, 1).start().unwrap();
    cluster.create_topic("bills", 1, 1).unwrap();
    produce_numbers(&cluster, "orders-eu", 2, 0..10);
    produce_numbers(&cluster, "bills", 1, 0..10);
    let connector = connect(steady_config(&cluster, "g").drain_timeout(STEADY));
    let filter = TopicFilter::whitelist("orders-.*").unwrap();
    let mut stream = connector.create_message_stream(&filter).unwrap();
    assert_eq!(read_batches(&mut stream, 20).len(), 2);
    cluster.create_topic("orders-us", 1, 1).unwrap();
    produce_numbers(&cluster, "orders-us", 1, 0..10);
    let later = BTreeMap::from([((String::from("orders-us"), 0), values(0, 0..10))]);
    assert_eq!(read_batches(&mut stream, 10), later);
}

#[test]
fn rejects_a_stream_without_topics() {
    let cluster = quick_cluster().start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let refused = connector.create_message_stream([""; 0]).unwrap_err();
    assert!(refused.to_string().contains("no topic"), "{refused}");
    connector.create_message_stream("orders").unwrap();
}

#[test]
fn any_partition_wakes_a_waiting_batch() {
    let cluster = quick_cluster().topic("orders", 4, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g"));
    let mut stream = connector.create_message_stream("orders").unwrap();
    for partition in [3, 0, 2, 1] {
        let text = format!("for {partition}");
        std::thread::scope(|scope| {
            let reading = scope.spawn(|| next_batch(&mut stream));
            cluster.produce("orders", partition, [&text]).unwrap();
            assert_eq!(value(&reading.join().unwrap()[0]), text);
        });
    }
}

#[test]
fn fetches_while_the_application_processes_a_batch() {
    let cluster = cluster_with_orders(1, 100);
    let connector = connect(
        steady_config(&cluster, "g")
            .queued_max_message_chunks(1)
            .fetch_message_max_bytes(400),
    );
    let mut stream = connector.create_message_stream("orders").unwrap();
    let mut last = 0;
    while last < 80 {
        last = next_batch(&mut stream).last().unwrap().offset();
        wait_until(LIMIT, "more messages to be fetched", || {
            let fetched = connector.stats().partitions[0].fetched;
            fetched.is_some_and(|fetched| fetched > last + 1)
        });
    }
}

#[test]
fn limits_batches_by_messages_and_bytes() {
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    produce_numbers(&cluster, "orders", 1, 10..60);
    let connector = connect(steady_config(&cluster, "g"));
    let mut stream = connector.create_message_stream("orders").unwrap();
    let by_number = BatchLimits {
        fill: true,
        messages: Some(20),
        ..LIMIT.into()
    };
    // Values have 4 bytes.
    let by_bytes = BatchLimits {
        fill: true,
        bytes: 18,
        ..LIMIT.into()
    };
    let one = BatchLimits {
        bytes: 0,
        ..LIMIT.into()
    };
    let mut next = |limits: BatchLimits| stream.next_batch(limits).unwrap().unwrap().len();
    assert_eq!(
        [next(by_number), next(by_bytes), next(by_bytes)],
        [20, 5, 5]
    );
    assert_eq!([next(one), next(one)], [1, 1]);
}
