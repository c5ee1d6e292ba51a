//! Empty responses before the end of a log: gaps, tiered storage and high watermarks that lag.

use std::assert_matches;

use crate::embedded::{Api, BrokerVersion, EmbeddedCluster, ResponseFault};
use crate::monitoring::Event;
use crate::protocol::ErrorCode;
use crate::protocol::{ListOffsetsRequest, OffsetTime};
use crate::sync::random;
use crate::tests::kit::*;
use crate::tests::simulator::{fail_requests, sleep};
use crate::{ConsumerConfigBuilder, ConsumerConnector};

/// A remote read that no fetch waits for.
const ENDLESS: Duration = seconds(3600);

#[test]
fn job_ends_at_a_gap_on_every_version() {
    simulate(|| {
        for &version in BrokerVersion::VARIANTS {
            let cluster = cluster_of(version, 3);
            for (partition, offsets) in [(0, 6..10), (1, 0..10), (2, 3..9)] {
                cluster.compact("orders", partition, offsets).unwrap();
            }
            let connector = connect(config(&cluster, version).stop_at_end(true));
            let job = Reader::read_to_the_end(streams(&connector, "orders", 1));
            assert_eq!(job.errors(), [], "{version}");
            assert_eq!(job.offsets("orders", 0), [0, 1, 2, 3, 4, 5], "{version}");
            assert_eq!(job.offsets("orders", 1), [0; 0], "{version}");
            assert_eq!(job.offsets("orders", 2), [0, 1, 2, 9], "{version}");
            connector.shutdown();
            assert_eq!(committed(&connector), [Some(10); 3], "{version}");
            assert!(
                !events_so_far(&connector).any(|it| is_stall(&it)),
                "{version}"
            );
        }
    });
}

#[test]
fn job_waits_for_tiered_storage_and_skips_nothing() {
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V4_4, 2);
        cluster.slow_remote_reads("orders", 0, 6, ENDLESS).unwrap();
        cluster.compact("orders", 1, 8..10).unwrap();
        let connector = connect(config(&cluster, BrokerVersion::V4_4).stop_at_end(true));
        let job = Reader::start(streams(&connector, "orders", 1));
        let text = await_stall(&connector);
        let start = "no messages from orders/0 at offset 0: tiered storage is slow";
        assert!(text.starts_with(start), "{text}");
        // The gap in the local log does not wait for the other partition.
        wait_until(LIMIT, "the commits", || {
            committed(&connector) == [Some(0), Some(10)]
        });
        assert!(!job.has_ended());

        cluster
            .slow_remote_reads("orders", 0, 6, Duration::ZERO)
            .unwrap();
        job.until("the end of the job", Reader::has_ended);
        assert_eq!(job.errors(), []);
        assert_eq!(job.values("orders", 0), values(0, 0..10));
        assert!(!events_so_far(&connector).any(|it| is_stall(&it)));
    });
}

#[test]
fn job_without_evidence_is_incomplete_and_keeps_its_offset() {
    let refusal = ResponseFault::Error(ErrorCode::UnknownServerError);
    for (local_start, fault) in [(6, None), (10, Some(refusal))] {
        println!("local start {local_start}, fault of its lookup {fault:?}");
        simulate(move || {
            let cluster = cluster_of(BrokerVersion::V4_4, 1);
            cluster
                .slow_remote_reads(TOPIC, 0, local_start, ENDLESS)
                .unwrap();
            let _tap = fail_requests(move |request: &ListOffsetsRequest| {
                fault.filter(|_| request.partitions[0].time == OffsetTime::EARLIEST_LOCAL)
            });
            let settings = config(&cluster, BrokerVersion::V4_4).stop_at_end(true);
            let connector = connect(settings.stop_wait(seconds(3)));
            let errors = Reader::read_to_the_end(streams(&connector, "orders", 1)).errors();
            let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
            assert_matches!(&texts[..], [text] if text.contains("tiered storage"));
            connector.shutdown();
            assert_eq!(
                coordinated_offsets(&cluster.servers(), "g", "orders", 1),
                [Some(0)]
            );
        });
    }
}

#[test]
fn member_reads_tiered_storage_slower_than_its_wait() {
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V4_4, 1);
        let time = millis(400);
        cluster.slow_remote_reads("orders", 0, 6, time).unwrap();
        let (connector, reader) = join_reading(config(&cluster, BrokerVersion::V4_4), &["orders"]);
        reader.until_count("orders", 10);
        assert_eq!(reader.leave(&connector), values(0, 0..10));
    });
}

#[test]
fn busy_partition_does_not_starve_one_in_tiered_storage() {
    // Each response has one message of the local partition, so none is complete.
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V4_4, 2);
        for _ in 0..500 {
            cluster.produce("orders", 1, ["x".repeat(2000)]).unwrap();
        }
        let time = millis(200);
        cluster.slow_remote_reads("orders", 0, 6, time).unwrap();
        let settings = config(&cluster, BrokerVersion::V4_4).fetch_message_max_bytes(3000);
        let connector = connect(settings);
        let messages = only_stream(&connector, "orders").map(Result::unwrap);
        let local = messages.take_while(|it| it.partition() == 1).count();
        assert!(local < 500, "{local} local messages came first");
    });
}

#[test]
fn job_passes_a_gap_despite_a_backlog() {
    // No response is empty. Without a proof, the gap would be the first of a full request each time.
    simulate(|| {
        for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
            let cluster = cluster_of(version, 2);
            cluster.compact("orders", 1, 6..10).unwrap();
            for _ in 0..50 {
                cluster.produce("orders", 0, ["x".repeat(2000)]).unwrap();
            }
            let settings = config(&cluster, version).fetch_message_max_bytes(3000);
            let connector = connect(settings.stop_at_end(true));
            let mut stream = only_stream(&connector, "orders");
            take(&mut stream, 30);
            connector.commit_offsets().unwrap();
            assert_eq!(committed(&connector)[1], Some(10), "{version}");
            assert!(!events_so_far(&connector).any(|it| is_stall(&it)));
        }
    });
}

#[test]
fn job_skips_only_gaps_among_large_messages() {
    // A large message and a gap both get an empty set before the data of other partitions.
    use BrokerVersion::{V0_10_2, V2_3, V4_4};
    for version in [V0_10_2, V2_3, V4_4] {
        simulate(move || {
            let below = |limit: usize| usize::try_from(random() % 1000).unwrap() % limit;
            let cluster = cluster_of(version, 6);
            let mut expected = Vec::new();
            for partition in 0..6 {
                for _ in 10..16 {
                    let value = "x".repeat([10, 900, 3000][below(3)]);
                    cluster.produce("orders", partition, [value]).unwrap();
                }
                let gap = [0, 10, 12][below(3)]..[13, 15, 16, 16][below(4)];
                expected.push(Vec::from_iter((0..16).filter(|it| !gap.contains(it))));
                cluster.compact("orders", partition, gap).unwrap();
            }
            if version != V0_10_2 {
                // The quota ends, as a real one does without traffic. A short cycle could empty each proof.
                let is_emptied = (0..10_000).map(|fetch| fetch < 23 && below(4) == 0);
                let cycle = Vec::from_iter(is_emptied.map(|it| it.then_some(millis(50))));
                cluster.set_emptied_fetches(0, &cycle);
            }
            let settings = config(&cluster, version)
                .fetch_message_max_bytes(1000)
                .set("fetch.max.bytes", ["1", "2000", "50000"][below(3)]);
            let connector = connect(settings.stop_at_end(true));
            let job = Reader::read_to_the_end(streams(&connector, "orders", 1 + below(3)));
            assert_eq!(job.errors(), [], "{version}");
            let offsets = Vec::from_iter((0..6).map(|it| job.offsets("orders", it)));
            assert_eq!(offsets, expected, "{version}");
        });
    }
}

#[test]
fn member_checks_a_gap_once_and_continues() {
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V4_4, 1);
        cluster.compact("orders", 0, 6..10).unwrap();
        let (connector, reader) = join_reading(config(&cluster, BrokerVersion::V4_4), &["orders"]);
        reader.until_count("orders", 6);
        let mut requests = Vec::new();
        let count = |all: &[(Api, String)], api| all.iter().filter(|it| it.0 == api).count();
        wait_until(LIMIT, "20 fetches", || {
            requests.extend(cluster.take_requests());
            count(&requests, Api::Fetch) >= 20
        });
        // One finds the start, and three belong to the check.
        assert_eq!(count(&requests, Api::ListOffsets), 4);
        produce_numbers(&cluster, "orders", 1, 10..11);
        reader.until_count("orders", 7);
        assert!(!events_so_far(&connector).any(|it| is_stall(&it)));
        reader.leave(&connector);
    });
}

#[test]
fn gaps_take_no_room_of_a_response() {
    // Otherwise each request would omit one of them, and shorten its wait for that backlog.
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V2_3, 2);
        (0..2).for_each(|it| cluster.compact("orders", it, 6..10).unwrap());
        let config = config(&cluster, BrokerVersion::V2_3).set("fetch.max.bytes", "1");
        let (connector, reader) = join_reading(config, &["orders"]);
        reader.until_count("orders", 12);
        sleep(seconds(1));
        cluster.take_requests();
        sleep(seconds(1));
        let requests = cluster.take_requests();
        let fetches = requests.iter().filter(|it| it.0 == Api::Fetch).count();
        assert!(fetches <= 51, "{fetches} fetches wait for 20 ms each");
        reader.leave(&connector);
    });
}

#[test]
fn job_waits_for_a_high_watermark_that_lags() {
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V4_4, 1);
        let connector = connect(config(&cluster, BrokerVersion::V4_4).stop_at_end(true));
        let mut stream = only_stream(&connector, "orders");
        take(&mut stream, 1);
        cluster.lower_high_watermark("orders", 0, 5).unwrap();
        connector.seek(&orders(0), 2).unwrap();
        let job = Reader::start([stream]);
        let text = await_stall(&connector);
        assert!(text.contains("the log ends at 5, before 10"), "{text}");
        produce_numbers(&cluster, "orders", 1, 10..11);
        job.until("the end of the job", Reader::has_ended);
        assert_eq!(job.errors(), []);
        assert_eq!(job.all_values(), values(0, 2..10));
    });
}

#[test]
fn old_brokers_have_no_slow_remote_reads() {
    simulate(|| {
        let cluster = cluster_of(BrokerVersion::V2_3, 1);
        let error = cluster.slow_remote_reads("orders", 0, 6, ENDLESS);
        let text = error.unwrap_err().to_string();
        assert!(text.contains("Kafka 2.3 has no tiered storage"), "{text}");
    });
}

/// Starts a broker with ten messages in each partition of `orders`.
fn cluster_of(version: BrokerVersion, partitions: i32) -> SimulatedCluster {
    with_numbers(quick_cluster().version(version), partitions, 10)
}

fn config(cluster: &EmbeddedCluster, version: BrokerVersion) -> ConsumerConfigBuilder {
    match version {
        BrokerVersion::V4_4 => broker_config(&cluster.servers(), "g"),
        _ => steady_config(cluster, "g"),
    }
    .fetch_wait_max(millis(20))
}

fn committed(connector: &ConsumerConnector) -> Vec<Option<i64>> {
    let partitions = connector.stats().partitions.into_iter();
    partitions.map(|partition| partition.committed).collect()
}

fn is_stall(event: &Event) -> bool {
    matches!(event, Event::FetchStalled { .. })
}

fn await_stall(connector: &ConsumerConnector) -> String {
    find_event(&connector.events(), "stall", |event| {
        is_stall(event).then(|| event.to_string())
    })
}
