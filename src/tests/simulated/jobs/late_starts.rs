//! Jobs with `fail.on.data.loss` that seek to a time before their logs.

use crate::TopicScan;
use crate::embedded::{ClusterBuilder, ResponseFault};
use crate::error::ErrorCode;
use crate::monitoring::IncompleteReason::MissingMessages;
use crate::protocol::OffsetTime::{Earliest, Latest, Timestamp};
use crate::protocol::{NewMessage, OffsetTime};
use crate::tests::kit::job_cluster::incomplete;
use crate::tests::kit::old_logs::{system_time, timed_message};
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

const START: OffsetTime = Timestamp(101);
const END: OffsetTime = Timestamp(109);
const DAY: i64 = 86_400_000;

#[test]
fn a_retention_that_covers_the_start_excuses_a_late_one() {
    use BrokerVersion::{V0_10_2, V0_11_0, V2_3, V4_4};
    let week = || modern().log_retention(seconds(7 * 86_400));
    for (label, servers, days, is_complete) in [
        ("version 0 of the request", week().version(V0_11_0), 2, true),
        ("with ZooKeeper", week().version(V2_3), 2, true),
        ("without ZooKeeper", week().version(V4_4), 2, true),
        (
            "a broker without the request",
            week().version(V0_10_2),
            2,
            false,
        ),
        ("a start before the retention", week(), 8, false),
        (
            "a limit of bytes",
            week().log_retention_bytes(1 << 30),
            2,
            false,
        ),
        ("no limit of time", modern(), 2, false),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = quiet_topic(servers.clone());
            let mut result = Ok(0);
            let log = warnings_of(|| result = count_since(&cluster, days));
            assert_eq!(log.matches("is before the log").count(), 1, "{log}");
            assert_eq!(cluster.unsupported_requests(), [""; 0]);
            match result {
                Ok(count) => assert_eq!((count, is_complete), (1, true)),
                Err(error) => assert!(
                    !is_complete && error.contains("window, pass --fail"),
                    "{error}"
                ),
            }
        });
    }
}

#[test]
fn an_unknown_retention_fails_and_names_a_missing_right() {
    for (code, names_right) in [
        (ErrorCode::TopicAuthorizationFailed, true),
        (ErrorCode::InvalidRequest, false),
    ] {
        println!("{code}");
        simulate(move || {
            let cluster = quiet_topic(modern().log_retention(seconds(7 * 86_400)));
            let fault = ResponseFault::Error(code);
            cluster
                .spoil_response(0, Api::DescribeConfigs, fault)
                .unwrap();
            let error = count_since(&cluster, 2).unwrap_err();
            assert!(error.contains("begins after the start time"), "{error}");
            assert_eq!(error.contains("DESCRIBE_CONFIGS"), names_right, "{error}");
        });
    }
}

#[test]
fn the_retention_is_requested_only_for_a_late_start() {
    simulate(|| {
        let cluster = start(modern(), 1);
        assert_eq!(count_since(&cluster, 2), Ok(2));
        assert_eq!(requests(&cluster, Api::DescribeConfigs), 0);
    });
}

#[test]
fn only_a_lookup_of_earliest_accepts_a_late_start() {
    for (label, log_start, times, has_failed) in [
        ("one lookup", 5, &[START][..], true),
        ("the end first", 5, &[END, START], true),
        ("the end second", 5, &[START, END], true),
        ("the end of the log", 5, &[START, Latest], true),
        ("the end of an emptied log", 10, &[START, Latest], true),
        ("the start of the log first", 5, &[Earliest, START], true),
        ("a fallback", 5, &[START, END, Earliest], false),
        ("a fallback, emptied log", 10, &[START, Earliest], false),
    ] {
        println!("{label}");
        simulate(move || {
            let window = Window::start(log_start, 1);
            for time in times {
                window.look_up(*time);
            }
            assert_eq!(window.fails_from(log_start), has_failed, "{label}");
        });
    }
}

#[test]
fn a_seek_elsewhere_neither_fails_nor_hides_a_late_start() {
    for (offset, has_failed) in [(5, true), (7, false)] {
        simulate(move || {
            let window = Window::start(5, 1);
            window.look_up(START);
            window.connector.seek(&orders(0), 6).unwrap();
            assert_eq!(window.fails_from(offset), has_failed, "from {offset}");
        });
    }
}

#[test]
fn the_earliest_time_decides_whether_an_empty_log_was_quiet() {
    // Partition 1 has a message from before the end, but none from before the start.
    for (times, has_failed) in [
        ([START, END], true),
        ([END, START], true),
        ([END, END], false),
    ] {
        simulate(move || {
            let window = Window::start(10, 2);
            for time in times {
                window.look_up(time);
            }
            assert_eq!(window.fails_from(10), has_failed, "{times:?}");
        });
    }
}

#[test]
fn retention_between_two_lookups_still_fails_the_job() {
    simulate(|| {
        let window = Window::start(5, 1);
        window.look_up(START);
        window.cluster.set_log_start(TOPIC, 0, 10).unwrap();
        window.look_up(END);
        assert!(window.fails_from(5));
    });
}

/// Both partitions have lost a message of ten days ago. Only the first has another one, of yesterday.
fn quiet_topic(servers: ClusterBuilder) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(servers.topic(TOPIC, 2, 1));
    for (partition, days) in [(0, 10), (1, 10), (0, 1)] {
        let message = timed_message("x", crate::sync::unix_millis() - days * DAY);
        cluster
            .produce_messages(TOPIC, partition, [message])
            .unwrap();
        cluster.set_log_start(TOPIC, partition, 1).unwrap();
    }
    cluster
}

fn count_since(cluster: &SimulatedCluster, days: i64) -> Result<usize, String> {
    let scan = TopicScan::new(TOPIC).since(system_time(crate::sync::unix_millis() - days * DAY));
    let mut stream = scan.open(config(cluster)).unwrap();
    stream.try_fold(0, |count, it| {
        it.map(|_| count + 1).map_err(|error| error.to_string())
    })
}

/// A job that has read nothing yet.
struct Window {
    streams: Vec<MessageStream>,
    connector: ConsumerConnector,
    cluster: SimulatedCluster,
}

impl Window {
    /// Writes the times 100 to 109 to partition 0, which then begins at `log_start`, and 105 to 109 to the others.
    fn start(log_start: i64, partitions: i32) -> Self {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, partitions, 1));
        for partition in 0..partitions {
            let first = if partition == 0 { 100 } else { 105 };
            for time in first..110 {
                let message = NewMessage {
                    value: Some(b"x"),
                    timestamp: Some(time),
                    ..NewMessage::default()
                };
                cluster
                    .produce_messages(TOPIC, partition, [message])
                    .unwrap();
            }
        }
        cluster.set_log_start(TOPIC, 0, log_start).unwrap();
        let job = config(&cluster).stop_at_end(true).fail_on_data_loss(true);
        let connector = ConsumerConnector::connect_without_group(job.build().unwrap()).unwrap();
        let streams = connector.create_message_streams_for((0..partitions).map(orders), 1);
        Self {
            streams: streams.unwrap(),
            connector,
            cluster,
        }
    }

    fn look_up(&self, time: OffsetTime) {
        let partitions = self.connector.owned_partitions().into_iter();
        let times = partitions.map(|it| (it, time));
        self.connector.offsets_for_times(times).unwrap();
    }

    /// Reads partition 0 from `offset`, and returns whether the job reports missing messages.
    fn fails_from(self, offset: i64) -> bool {
        self.connector.seek(&orders(0), offset).unwrap();
        let errors = incomplete(&Reader::read_to_the_end(self.streams));
        assert!(
            errors.iter().all(|it| *it == (0, MissingMessages)),
            "{errors:?}"
        );
        !errors.is_empty()
    }
}
