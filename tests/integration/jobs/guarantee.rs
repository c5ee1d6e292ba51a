//! A stream ends without an error only when the group has committed everything.

use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::embedded::{Api, ResponseFault};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::monitoring::IncompleteReason::ShutDown;
use kafka_zk_consumer::protocol::ErrorCode;

use super::*;

#[test]
fn waits_for_a_slow_worker_and_takes_over_its_share() {
    in_both_modes(2, 10, |cluster| {
        let [(fast, stream), (slow, mut of_slow)] = cluster.pair(cluster.config());
        let reader = Reader::start([stream]);
        take(&mut of_slow, 3);
        consume(&mut of_slow);
        wait_until(LIMIT, "the commit of the fast worker", || {
            cluster.committed().contains(&Some(10))
        });
        assert!(!reader.has_ended());
        assert_eq!(fast.stats().remaining, Some(10));
        produce_numbers(&cluster.servers, TOPIC, 2, 10..15);
        slow.shutdown();
        reader.until("the end of the job", Reader::has_ended);
        assert_eq!((reader.all_values().len(), reader.errors()), (17, vec![]));
        assert_eq!(cluster.committed(), [Some(10); 2]);
        assert_eq!(fast.stats().remaining, Some(0));
    });
}

#[test]
fn a_later_worker_continues_after_the_limits_of_an_earlier_one() {
    in_both_modes(2, 10, |cluster| {
        let (_, earlier) = worker(cluster.config());
        produce_numbers(&cluster.servers, TOPIC, 2, 10..15);
        let (_, later) = worker(cluster.config());
        // A loop drops its stream at the end, and the worker then leaves the group.
        let earlier =
            std::thread::spawn(|| earlier.map(|it| it.unwrap().offset()).collect::<Vec<_>>());
        let later = read_all([later]);
        let earlier = earlier.join().unwrap();
        assert!(earlier.iter().all(|offset| *offset < 10), "{earlier:?}");
        assert_eq!(earlier.len() + later.all_values().len(), 30);
        assert_eq!(cluster.committed(), [Some(15); 2]);
    });
}

#[test]
fn a_worker_that_has_ended_leaves_at_the_next_rebalance() {
    in_both_modes(2, 10, |cluster| {
        let (_, mut ended) = worker(cluster.config());
        assert_eq!(ended.by_ref().map(Result::unwrap).count(), 20);
        produce_numbers(&cluster.servers, TOPIC, 2, 10..15);
        assert_eq!(
            read_all([worker(cluster.config()).1]).all_values().len(),
            10
        );
    });
}

#[test]
fn one_thread_reads_several_streams_in_turn() {
    in_both_modes(4, 5, |cluster| {
        let connector = connect(cluster.config());
        let streams = streams(&connector, TOPIC, 3);
        assert_eq!(
            streams.into_iter().flatten().map(Result::unwrap).count(),
            20
        );
        assert_eq!(cluster.committed(), [Some(5); 4]);
    });
}

#[test]
fn a_shutdown_reports_the_partitions_of_other_workers_too() {
    in_both_modes(2, 10, |cluster| {
        let [(connector, stream), _other] = cluster.pair(cluster.config());
        connector.shutdown();
        let reader = Reader::read_to_the_end([stream]);
        assert_eq!(incomplete(&reader), [(0, ShutDown), (1, ShutDown)]);
    });
}

#[test]
fn the_last_commit_outlasts_the_usual_attempts() {
    in_both_modes(1, 5, |cluster| {
        let (_, stream) = worker(cluster.config().offsets_commit_max_retries(0));
        for _ in 0..4 {
            let fault = ResponseFault::Error(ErrorCode::RequestTimedOut);
            cluster
                .servers
                .spoil_response(0, Api::OffsetCommit, fault)
                .unwrap();
        }
        read_all([stream]);
        assert_eq!(cluster.committed(), [Some(5)]);
    });
}

#[test]
fn the_commit_of_a_finished_partition_omits_the_others() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1);
    let cluster = cluster.topic(TOPIC, 5, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 5, 0..2);
    let config = broker_config(&cluster.servers(), "g").auto_commit_interval(10 * LIMIT);
    let connector = connect(config.stop_at_end(true));
    connector
        .commit_offsets_for((0..5).map(|it| (orders(it), 0)))
        .unwrap();
    // A partition is committed when its stream has read everything.
    let mut streams = streams(&connector, TOPIC, 5);
    for (finished, stream) in (1..).zip(&mut streams) {
        assert_eq!(stream.map(Result::unwrap).count(), 2);
        wait_until(LIMIT, "one more commit", || {
            connector.stats().kafka_commits >= 5 + finished
        });
    }
    assert_eq!(connector.stats().kafka_commits, 10);
}

#[test]
fn an_expired_offset_continues_at_the_start_of_the_log() {
    in_both_modes(1, 10, |cluster| {
        let config = cluster.config().fail_on_data_loss(false);
        let connector = connect(config.auto_offset_reset(AutoOffsetReset::Largest));
        connector.commit_offsets_for([(orders(0), 2)]).unwrap();
        cluster.servers.set_log_start(TOPIC, 0, 6).unwrap();
        let reader = read_all([only_stream(&connector, TOPIC)]);
        assert_eq!(reader.all_values(), values(0, 6..10));
        let is_reset = |event| matches!(event, Event::OffsetReset { from: 2, to: 6, .. });
        assert!(events_so_far(&connector).any(is_reset));
        assert_eq!(connector.ranges_read(), [(orders(0), 6..10)]);
    });
}

#[test]
fn a_new_partition_is_left_whole_for_the_next_job() {
    let cluster = cluster_with_orders(1, 5);
    let config = || steady_config(&cluster, "g").stop_at_end(true);
    let (connector, stream) = worker(config());
    cluster.add_partitions(TOPIC, 2).unwrap();
    produce_to(&cluster, TOPIC, 1, 0..3);
    wait_until(LIMIT, "both partitions", || {
        connector.owned_partitions().len() == 2
    });
    assert_eq!(read_all([stream]).all_values(), values(0, 0..5));
    connector.shutdown();
    let (_, stream) = worker(config().auto_offset_reset(AutoOffsetReset::Largest));
    assert_eq!(read_all([stream]).offsets(TOPIC, 1), [0, 1, 2]);
}

#[test]
fn statistics_show_the_start_the_end_and_the_rest() {
    let cluster = cluster_with_orders(1, 10);
    let connector = connect(steady_config(&cluster, "g").stop_at_end(true));
    connector.commit_offsets_for([(orders(0), 2)]).unwrap();
    let mut stream = only_stream(&connector, TOPIC);
    take(&mut stream, 3);
    consume(&mut stream);
    let stats = connector.stats();
    let it = &stats.partitions[0];
    assert_eq!(
        (it.start, it.end, it.remaining()),
        (Some(2), Some(10), Some(5))
    );
    let text = kafka_zk_consumer::monitoring::prometheus_text(&[(&[("group", "g")], &stats)]);
    assert!(
        text.contains("kzc_job_remaining_offsets{group=\"g\"} 5\n"),
        "{text}"
    );
    assert!(text.contains("kzc_end_offset{group=\"g\",topic=\"orders\",partition=\"0\"} 10\n"));
}
