//! A worker does not give up while another one is in a slow handler, or a rebalance in ZooKeeper waits for one.

use crate::group::PATIENT_JOIN;
use crate::monitoring::IncompleteReason::OtherMember;
use crate::runtime::JoinHandle;
use crate::tests::kit::job_cluster::incomplete;
use crate::tests::kit::*;
use crate::{Message, StreamError};

/// A `stop.wait.ms` that is shorter than the slow handler.
const STOP_WAIT: Duration = seconds(10);

/// The time of the slow handler, which is within the long wait.
const WORK: Duration = seconds(30);

#[test]
fn frequent_commits_do_not_shorten_the_default_wait() {
    simulate(|| {
        let cluster = cluster(2);
        let [(_a, slow), (_b, finished)] =
            ["a", "b"].map(|it| join(with_default_wait(&cluster, it)));
        // No rebalance holds the timer any more.
        sleep(PATIENT_JOIN);
        let slow = process_slowly(slow);
        assert_succeeds(&Reader::start([finished]));
        slow.join().unwrap();
    });
}

#[test]
fn another_stream_of_the_owner_outlasts_the_long_wait() {
    simulate(|| {
        let cluster = cluster(2);
        let connector = connect(worker(&cluster, "b"));
        let [slow, other] = streams(&connector, TOPIC, 2).try_into().unwrap();
        let slow = process_slowly(slow);
        // A new partition starts the rebalance, so that no other member is involved.
        cluster.add_partitions(TOPIC, 3).unwrap();
        sleep(seconds(1));
        assert_succeeds(&Reader::start([other]));
        slow.join().unwrap();
    });
}

#[test]
fn workers_that_wait_for_the_owner_outlast_the_long_wait() {
    // The first name is that of the slow worker, which gives up its partition when `a` joins.
    for (label, partitions, names) in [
        ("the other worker needs that partition", 2, ["c", "b"]),
        ("the other worker keeps its empty assignment", 1, ["b", "c"]),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = cluster(partitions);
            let [(_slow, slow), (_waiting, waiting)] = names.map(|it| join(worker(&cluster, it)));
            sleep(seconds(1));
            let slow = process_slowly(slow);
            let waiting = Reader::start([waiting]);
            let (_new, stream) = join(worker(&cluster, "a"));
            assert_succeeds(&Reader::start([stream]));
            assert_succeeds(&waiting);
            slow.join().unwrap();
        });
    }
}

#[test]
fn a_worker_outlasts_a_long_wait_after_a_finished_topic() {
    simulate(|| {
        let cluster = cluster(2);
        cluster.create_topic("bills", 2, 1).unwrap();
        let [[bills_of_a, slow], [bills_of_b, waiting]] = ["a", "b"].map(|name| {
            let streams =
                connect(worker(&cluster, name)).create_message_streams([("bills", 1), (TOPIC, 1)]);
            let mut streams = streams.unwrap();
            ["bills", TOPIC].map(|it| streams.remove(it).unwrap().remove(0))
        });
        sleep(seconds(3));
        let slow = process_slowly(slow);
        let waiting = Reader::start([waiting]);
        // Both workers give up the finished topic. That starts a long wait, although no other partition moves.
        assert_succeeds(&Reader::start([bills_of_a, bills_of_b]));
        assert_succeeds(&waiting);
        slow.join().unwrap();
    });
}

#[test]
fn a_manual_commit_waits_for_the_end_of_the_long_wait() {
    simulate(|| {
        let cluster = cluster(3);
        let manual = |name| worker(&cluster, name).auto_commit_enable(false);
        // `a` owns the partitions 0 and 1, and `b` owns 2.
        let [(connector, mut stream), (_slow, slow)] = ["a", "b"].map(|it| join(manual(it)));
        sleep(seconds(1));
        let slow = process_slowly(slow);
        while stream
            .next_batch(millis(100))
            .unwrap()
            .is_some_and(|it| !it.is_empty())
        {}
        // `a` keeps its partitions, but owns none until it also gets 2.
        cluster.add_partitions(TOPIC, 5).unwrap();
        sleep(seconds(1));
        let (committed, took) = timed(|| connector.commit_offsets());
        committed.unwrap();
        assert!(took > STOP_WAIT, "{took:?}");
        assert_eq!([0, 1].map(|it| stored(&cluster, it)), [Some(2); 2]);
        slow.join().unwrap();
    });
}

#[test]
fn a_handler_that_outlasts_the_wait_causes_no_busy_loop() {
    // The simulator fails a busy loop. The worker has no partition left, and waits for the commit of the other member.
    simulate(|| {
        let cluster = cluster(1);
        let (_connector, mut stream) = join(worker(&cluster, "b").drain_timeout(seconds(1)));
        let slow = spawn(move || {
            stream.process_concurrently(3, |_| {
                sleep(WORK);
                Ok::<_, StreamError>(())
            })
        });
        sleep(seconds(1));
        let (_successor, stream) = join(worker(&cluster, "a"));
        sleep(STOP_WAIT / 2);
        assert_succeeds(&Reader::start([stream]));
        assert_eq!(slow.join().unwrap(), Ok(()));
    });
}

#[test]
fn a_partition_that_stays_unsettled_still_fails_the_job() {
    simulate(|| {
        let cluster = cluster(2);
        // This member never claims its partition.
        let registration = r#"{"subscription":{"orders":1},"pattern":"static","patient":true}"#;
        cluster
            .sessions
            .with(|it| it.occupy(&id_path("b"), registration));
        let (_connector, stream) = join(worker(&cluster, "a"));
        let reader = Reader::start([stream]);
        sleep(PATIENT_JOIN - seconds(2));
        assert!(!reader.has_ended());
        sleep(seconds(4));
        assert_eq!(incomplete(&reader), [(1, OtherMember)]);
    });
}

#[test]
fn a_long_drain_timeout_holds_the_timer_longer() {
    const DRAIN: Duration = seconds(100);
    simulate(|| {
        let cluster = cluster(2);
        let registration = r#"{"subscription":{"orders":1},"pattern":"static","patient":true}"#;
        cluster
            .sessions
            .with(|it| it.occupy(&id_path("b"), registration));
        let (_connector, stream) = join(worker(&cluster, "a").drain_timeout(DRAIN));
        let reader = Reader::start([stream]);
        sleep(DRAIN + seconds(10));
        assert!(!reader.has_ended());
        sleep(seconds(10));
        assert_eq!(incomplete(&reader), [(1, OtherMember)]);
    });
}

#[test]
fn the_retries_of_a_rebalance_do_not_hold_the_timer() {
    simulate(|| {
        let cluster = cluster(2);
        let (_connector, stream) = join(worker(&cluster, "a"));
        let registration = r#"{"subscription":{"bills":1},"pattern":"static","patient":true}"#;
        cluster.sessions.with(|it| {
            // This member never releases a partition that the worker is about to get.
            it.occupy(&owner_path(2), "g_b-0");
            it.occupy(&id_path("b"), registration)
        });
        cluster.add_partitions(TOPIC, 3).unwrap();
        sleep(seconds(1));
        let reader = Reader::start([stream]);
        sleep(PATIENT_JOIN + STOP_WAIT);
        assert!(reader.has_ended());
        assert!(!reader.errors().is_empty());
    });
}

#[track_caller]
fn assert_succeeds(reader: &Reader) {
    wait_until(2 * WORK, "the end of the job", || reader.has_ended());
    assert_eq!(reader.errors(), []);
}

fn cluster(partitions: i32) -> SimulatedCluster {
    start(modern().version(BrokerVersion::V2_3), partitions)
}

fn with_default_wait(cluster: &SimulatedCluster, name: &str) -> ConsumerConfigBuilder {
    let config = named(cluster.consumer_config(GROUP), name);
    config.stop_at_end(true).auto_commit_interval(seconds(1))
}

fn worker(cluster: &SimulatedCluster, name: &str) -> ConsumerConfigBuilder {
    with_default_wait(cluster, name).stop_wait(STOP_WAIT)
}

/// Runs the job of a stream, whose first batch needs [`WORK`]. Returns when that batch has begun.
fn process_slowly(mut stream: MessageStream) -> JoinHandle<()> {
    let (has_begun, begun) = unbounded();
    let reader = spawn(move || {
        let mut work = WORK;
        let mut handler = |_: &[Message]| -> Result<(), StreamError> {
            let _ = has_begun.send(());
            sleep(std::mem::take(&mut work));
            Ok(())
        };
        while stream
            .process_batch(seconds(1), &mut handler)
            .unwrap()
            .is_some()
        {}
    });
    receive_within(&begun, LIMIT).unwrap();
    reader
}
