//! Jobs that end at a time.

use std::assert_matches;
use std::thread;

use kafka_zk_consumer::Error;
use kafka_zk_consumer::admin::{GroupAdmin, ResetTarget, TopicSelection};
use kafka_zk_consumer::embedded::{Api, TransactionId};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::protocol::OffsetTime;
use kafka_zk_consumer::protocol::{MessageFormat, NewMessage};

use super::*;

const HOUR: i64 = 3_600_000;

/// A time in the year 2286.
const FUTURE: i64 = 10_000_000_000_000;

#[test]
fn each_job_reads_up_to_the_first_message_at_its_time() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V2_3)
        .topic(TOPIC, 2, 1);
    let cluster = cluster.start().unwrap();
    cluster
        .produce_messages(TOPIC, 0, [100, 199, 200, 300].map(at))
        .unwrap();
    cluster.produce_messages(TOPIC, 1, [250].map(at)).unwrap();
    for (time, first, second) in [
        (200, &[0, 1][..], &[][..]),
        (150, &[], &[]),
        (999, &[2, 3], &[0]),
    ] {
        println!("time {time:?}");
        let (connector, stream) = worker(steady_config(&cluster, "g").stop_at_time(Some(time)));
        let reader = read_all([stream]);
        assert_eq!(
            [reader.offsets(TOPIC, 0), reader.offsets(TOPIC, 1)],
            [first, second]
        );
        connector.shutdown();
    }
}

#[test]
fn a_log_without_timestamps_has_no_end_time() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V2_3] {
        let cluster = quick_cluster()
            .version(version)
            .message_format(MessageFormat::V0);
        let cluster = cluster.topic(TOPIC, 1, 1).start().unwrap();
        let connector = connect(steady_config(&cluster, "g").stop_at_time(Some(5)));
        let error = connector
            .create_message_stream(TOPIC)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("cannot find a message by its time"),
            "{error}"
        );
    }
}

#[test]
fn messages_without_timestamps_give_an_early_start() {
    for version in [BrokerVersion::V0_10_2, BrokerVersion::V4_4] {
        let cluster = quick_cluster().version(version).topic(TOPIC, 1, 1);
        let cluster = cluster.start().unwrap();
        cluster.produce_messages(TOPIC, 0, [untimed(); 3]).unwrap();
        let config = match version {
            BrokerVersion::V4_4 => broker_config(&cluster.servers(), "g"),
            _ => steady_config(&cluster, "g"),
        };
        let connector = connect(config.clone());
        assert_eq!([200, FUTURE].map(|it| look_up(&connector, it)), [0, 3]);
        let recent = config
            .set("auto.offset.reset", "by_duration:PT1H")
            .set("isolation.level", "read_committed");
        let member = connect(recent);
        assert_eq!(next(&mut only_stream(&member, TOPIC)).unwrap().offset(), 0);
    }
}

#[test]
fn only_a_time_after_a_timestamp_is_exact() {
    let log = TimedLog::start();
    for batch in [&[untimed(); 5][..], &[untimed(); 35]] {
        log.servers
            .produce_messages(TOPIC, 0, batch.to_vec())
            .unwrap();
    }
    log.produce(&[100, 200, 300]);
    log.servers.compact(TOPIC, 0, 5..40).unwrap();
    assert_eq!(log.read(150, 300), (vec![41], vec![]));
    assert_eq!(log.reset(150), (41, vec![]));
    let (offset, notes) = log.reset(50);
    assert_eq!(offset, 0);
    assert!(notes[0].contains("no timestamps"), "{notes:?}");

    log.servers.produce_messages(TOPIC, 0, [untimed()]).unwrap();
    assert_eq!(log.read(150, FUTURE).0, [41, 42, 43]);
    // Kafka 4 does not report when the last message was written, so it counts as older.
    assert_eq!(log.read(150, 400).0, [41, 42, 43]);
    assert_eq!(log.read(400, 500).0, [0; 0]);
    log.produce(&[400]);
    for end in [50, 400] {
        let connector = connect(log.config().stop_at_time(Some(end)));
        let error = connector.create_message_stream(TOPIC).unwrap_err();
        assert!(
            error.to_string().contains("orders/0 cannot find"),
            "{error}"
        );
    }
}

#[test]
fn aborted_messages_hide_none_without_a_timestamp() {
    for (first, start) in [(untimed(), 0), (at(100), 3)] {
        let log = TimedLog::start();
        log.servers.produce_messages(TOPIC, 0, [first]).unwrap();
        log.servers.abort_transaction(log.begin(&[200])).unwrap();
        log.produce(&[300]);
        assert_eq!(look_up(&connect(log.config()), 150), start);
    }
}

#[test]
fn both_ends_of_a_window_are_delivered_messages() {
    // Each marker has the broker's time, which is after all windows.
    let log = TimedLog::start();
    log.commit(log.begin(&[100, 150]));
    log.servers.abort_transaction(log.begin(&[250])).unwrap();
    log.commit(log.begin(&[160, 210]));
    log.commit(log.begin(&[220, 300]));
    assert_eq!(log.read(100, 200), (vec![0, 1, 5], vec![]));
    assert_eq!(log.read(200, 300), (vec![6, 8], vec![]));
    assert_eq!(log.read(300, 400), (vec![9], vec![]));
    assert_eq!(log.read(400, 500), (vec![], vec![]));
    assert_eq!(log.reset(200), (6, vec![]));
    let uncommitted = connect(log.config().set("isolation.level", "read_uncommitted"));
    assert_eq!(look_up(&uncommitted, 200), 3);
}

#[test]
fn the_search_continues_over_large_batches_and_gaps() {
    let log = TimedLog::start();
    log.commit(log.begin(&[100]));
    let value = vec![0; 600_000];
    for time in [110, 120, 130, 200, 210] {
        let large = [NewMessage {
            value: Some(&value),
            ..at(time)
        }];
        log.servers.produce_messages(TOPIC, 0, large).unwrap();
    }
    let connector = connect(log.config());
    assert_eq!(look_up(&connector, 200), 5);
    log.servers.compact(TOPIC, 0, 5..7).unwrap();
    assert_eq!(look_up(&connector, 200), 7);
}

#[test]
fn a_window_waits_for_its_open_transaction() {
    let log = TimedLog::start();
    log.produce(&[100]);
    let open = log.begin(&[110]);
    log.produce(&[120, 200]);
    let impatient = log.config().stop_at_time(Some(200));
    let impatient = impatient.stop_wait(Duration::from_millis(1));
    let connector = ConsumerConnector::connect_without_group(impatient.build().unwrap()).unwrap();
    let error = connector
        .create_message_streams_for([orders(0)], 1)
        .unwrap_err();
    assert_matches!(error, Error::OpenTransaction { offset: 1, .. });

    log.servers.take_requests();
    thread::scope(|scope| {
        let reader = scope.spawn(|| log.read(100, FUTURE).0);
        wait_until(LIMIT, "a search after the transaction's start", || {
            let requests = log.servers.take_requests();
            requests.iter().any(|(api, _)| *api == Api::Fetch)
        });
        // The next transaction is newer than the job, and stays open.
        log.begin(&[130]);
        log.commit(open);
        assert_eq!(reader.join().unwrap(), [0, 1, 2, 3]);
    });
}

#[test]
fn a_transaction_after_the_window_causes_no_wait() {
    let log = TimedLog::start();
    log.produce(&[100]);
    log.begin(&[200]);
    assert_eq!(log.read(100, 200).0, [0]);
}

#[test]
fn a_group_ends_at_a_transaction_and_continues_there() {
    let log = TimedLog::start();
    log.produce(&[100]);
    let open = log.begin(&[110]);
    // Without an earlier offset, a transaction of 1970 would seem to hang.
    connect(log.config())
        .commit_offsets_for([(orders(0), 0)])
        .unwrap();
    let run = || read_all([worker(log.config().stop_at_time(Some(200))).1]).offsets(TOPIC, 0);
    assert_eq!(run(), [0]);
    log.commit(open);
    assert_eq!(run(), [1]);
}

#[test]
fn a_wrong_timestamp_is_reported_once() {
    for timestamp in [FUTURE, 24 * HOUR] {
        let log = TimedLog::start();
        log.produce(&[100, timestamp, 110, 200]);
        let warning = || vec![TimeWarning::Future(1, timestamp)];
        assert_eq!(log.read(100, 200), (vec![0], warning()));
        assert_eq!(log.read(200, 300), (vec![], warning()));
        let text = format!("the message at offset 1 of orders/0 has the timestamp {timestamp},");
        log.assert_reset(200, 1, &text);
    }
}

#[test]
fn a_start_before_a_shortened_log_is_reported() {
    let log = TimedLog::start();
    log.produce(&[100, 110, 120, 130]);
    assert_eq!(log.read(50, 105), (vec![0], vec![]));
    log.servers.set_log_start(TOPIC, 0, 2).unwrap();
    let before = TimeWarning::BeforeLog;
    assert_eq!(log.read(100, 200), (vec![2, 3], vec![before(2)]));
    assert_eq!(log.read(100, 105), (vec![], vec![before(2)]));
    let text = "the start time is before the log of orders/0: the messages before offset 2 ";
    log.assert_reset(100, 2, text);
    assert_eq!(log.read(120, 200), (vec![2, 3], vec![]));
    assert_eq!(log.read(125, 200), (vec![3], vec![]));
    assert_eq!(log.read(150, 200), (vec![], vec![]));
    log.servers.set_log_start(TOPIC, 0, 4).unwrap();
    assert_eq!(log.read(100, 200), (vec![], vec![before(4)]));
}

/// The fields of an event about a time in `orders/0`.
#[derive(Debug, PartialEq)]
enum TimeWarning {
    /// With the offset and the timestamp.
    Future(i64, i64),
    /// With the start of the log.
    BeforeLog(i64),
}

/// One partition on a broker with transactions, read with `read_committed`.
struct TimedLog {
    servers: EmbeddedCluster,
}

impl TimedLog {
    fn start() -> Self {
        let cluster = quick_cluster().version(BrokerVersion::V4_4);
        let servers = cluster
            .offsets_topic(1, 1)
            .topic(TOPIC, 1, 1)
            .start()
            .unwrap();
        Self { servers }
    }

    fn config(&self) -> ConsumerConfigBuilder {
        broker_config(&self.servers.servers(), "g").set("isolation.level", "read_committed")
    }

    fn produce(&self, times: &[i64]) {
        let messages = times.iter().copied().map(at);
        self.servers.produce_messages(TOPIC, 0, messages).unwrap();
    }

    fn begin(&self, times: &[i64]) -> TransactionId {
        let id = self.servers.begin_transaction().unwrap();
        let messages = times.iter().copied().map(at);
        self.servers
            .produce_in_transaction(id, TOPIC, 0, messages)
            .unwrap();
        id
    }

    fn commit(&self, id: TransactionId) {
        self.servers.commit_transaction(id).unwrap();
    }

    /// Reads a window without a group. Returns its offsets, and the warnings about times.
    #[track_caller]
    fn read(&self, from: i64, until: i64) -> (Vec<i64>, Vec<TimeWarning>) {
        let config = self.config().stop_at_time(Some(until));
        let config = config.fail_on_data_loss(false).build().unwrap();
        let connector = ConsumerConnector::connect_without_group(config).unwrap();
        let streams = connector
            .create_message_streams_for([orders(0)], 1)
            .unwrap();
        connector
            .seek(&orders(0), look_up(&connector, from))
            .unwrap();
        let offsets = read_all(streams).offsets(TOPIC, 0);
        let warnings = events_so_far(&connector).filter_map(|event| match event {
            Event::FutureTimestamp {
                offset, timestamp, ..
            } => Some(TimeWarning::Future(offset, timestamp)),
            Event::TimeBeforeLog { log_start, .. } => Some(TimeWarning::BeforeLog(log_start)),
            _ => None,
        });
        (offsets, warnings.collect())
    }

    /// Asserts that a reset to `time` chooses `offset`, and has one note, which begins with `text`.
    #[track_caller]
    fn assert_reset(&self, time: i64, offset: i64, text: &str) {
        let (found, notes) = self.reset(time);
        assert_eq!(found, offset);
        assert_matches!(&notes[..], [note] if note.starts_with(text));
    }

    /// Returns the offset and the notes of a reset to `time`.
    fn reset(&self, time: i64) -> (i64, Vec<String>) {
        connect(self.config())
            .commit_offsets_for([(orders(0), 0)])
            .unwrap();
        let admin = GroupAdmin::connect(&self.config().build().unwrap()).unwrap();
        let topics: [TopicSelection; 0] = [];
        let plan = admin
            .plan_reset("g", &topics, &ResetTarget::Time(time), false)
            .unwrap();
        (plan.changes[&orders(0)].new, plan.notes)
    }
}

fn look_up(connector: &ConsumerConnector, time: i64) -> i64 {
    let times = [(orders(0), OffsetTime::Timestamp(time))];
    connector.offsets_for_times(times).unwrap()[0].1
}

fn at(time: i64) -> NewMessage<'static> {
    NewMessage {
        value: Some(b"x"),
        timestamp: Some(time),
        ..NewMessage::default()
    }
}

/// A message as a broker stores it for a producer of 0.8 or 0.9.
fn untimed() -> NewMessage<'static> {
    NewMessage {
        timestamp: None,
        ..at(0)
    }
}
