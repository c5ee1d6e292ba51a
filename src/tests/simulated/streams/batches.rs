//! Batches that wait for their timeout.

use std::collections::BTreeMap;

use crate::BatchLimits;
use crate::tests::kit::*;

#[test]
fn one_stream_reads_several_topics_in_order() {
    simulate(|| {
        let cluster = SimulatedCluster::start(
            quick_cluster()
                .brokers(2)
                .topic("orders", 3, 1)
                .topic("payments", 2, 1),
        );
        produce_numbers(&cluster, "orders", 3, 0..100);
        produce_numbers(&cluster, "payments", 2, 0..100);
        let connector = connect(steady_config(&cluster, "g"));
        let topics = vec!["orders", "payments"];
        let mut stream = connector.create_message_stream(topics).unwrap();
        let seen = read_batches(&mut stream, 500);
        assert_eq!(seen.len(), 5);
        for ((_, partition), seen) in seen {
            assert_eq!(seen, values(partition, 0..100));
        }
        assert_silent(&mut stream);
    });
}

#[test]
fn a_batch_ends_at_16_mib_by_default() {
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().topic("orders", 1, 1));
        let half_mebibyte = "x".repeat(512 * 1024);
        for _ in 0..33 {
            cluster.produce("orders", 0, [&half_mebibyte]).unwrap();
        }
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = connector.create_message_stream("orders").unwrap();
        let limits = BatchLimits {
            fill: true,
            ..seconds(60).into()
        };
        let sizes = [0; 2].map(|_| stream.next_batch(limits).unwrap().unwrap().len());
        assert_eq!(sizes, [32, 1]);
    });
}

#[test]
fn seeks_and_pauses_apply_to_the_next_batch() {
    simulate(|| {
        let cluster = SimulatedCluster::start(
            quick_cluster()
                .topic("orders", 1, 1)
                .topic("payments", 1, 1),
        );
        produce_numbers(&cluster, "orders", 1, 0..20);
        produce_numbers(&cluster, "payments", 1, 0..20);
        let connector = connect(steady_config(&cluster, "g").max_poll_records(5));
        let topics = ["orders", "payments"];
        let mut stream = connector.create_message_stream(topics).unwrap();
        connector.pause(&[orders(0)]).unwrap();
        let of = |topic: &str| (topic.to_owned(), 0);
        let expected = BTreeMap::from([(of("payments"), values(0, 0..20))]);
        assert_eq!(read_batches(&mut stream, 20), expected);
        assert_silent(&mut stream);
        // A seek and a resume must wake a waiting batch.
        scope(|scope| {
            let reading = scope.spawn(|| read_batches(&mut stream, 8));
            connector.seek(&orders(0), 12).unwrap();
            connector.resume(&[orders(0)]).unwrap();
            let expected = BTreeMap::from([(of("orders"), values(0, 12..20))]);
            assert_eq!(reading.join().unwrap(), expected);
        });
        // Seek to a fetched message.
        connector.seek(&orders(0), 0).unwrap();
        assert_eq!(read_batches(&mut stream, 5)[&of("orders")], values(0, 0..5));
        connector.pause(&[orders(0)]).unwrap();
        assert_silent(&mut stream);
        assert_eq!(connector.stats().partitions[0].consumed, Some(5));
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(
            read_batches(&mut stream, 15)[&of("orders")],
            values(0, 5..20)
        );
    });
}

#[test]
fn minimum_batch_size_waits_until_the_timeout() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 1);
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = connector.create_message_stream("orders").unwrap();
        let two = BatchLimits {
            fill: true,
            messages: Some(2),
            ..LIMIT.into()
        };
        scope(|scope| {
            let reading = scope.spawn(|| stream.next_batch(two));
            wait_until(LIMIT, "the first message to be fetched", || {
                let partitions = connector.stats().partitions;
                partitions.first().is_some_and(|it| it.fetched == Some(1))
            });
            produce_numbers(&cluster, "orders", 1, 1..2);
            assert_eq!(reading.join().unwrap().unwrap().unwrap().len(), 2);
        });
        produce_numbers(&cluster, "orders", 1, 2..3);
        wait_until(LIMIT, "the last message to be fetched", || {
            connector.stats().partitions[0].fetched == Some(3)
        });
        let begun = now();
        let short = BatchLimits {
            wait: seconds(1),
            ..two
        };
        assert_eq!(stream.next_batch(short).unwrap().unwrap().len(), 1);
        assert_eq!(now() - begun, short.wait);
    });
}
