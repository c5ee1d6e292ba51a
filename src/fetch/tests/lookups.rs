//! Tests lookups of offsets by time.

use super::*;
use crate::config::IsolationLevel;
use crate::net::{LeaderRequests, SimpleConsumerOptions, TimeBound};
use crate::thread::Stopper;

/// The responses to requests with a time, in order.
type Times = Vec<Option<i64>>;

/// Returns the offset found for one time, and the requested times. The client may not read the log.
fn look_up(times: Times) -> (i64, Vec<OffsetTime>) {
    let requested = Arc::new(Mutex::new(Vec::new()));
    let (of_broker, times) = (Arc::clone(&requested), Mutex::new(times));
    let later = Arc::default();
    let harness = sessions::start_responding(&later, move |request: ListOffsetsRequest| {
        let time = request.partitions[0].time;
        of_broker.lock().push(time);
        let offset = match time {
            OffsetTime::Timestamp(_) => times.lock().remove(0),
            OffsetTime::Earliest => Some(0),
            OffsetTime::Latest => Some(1000),
        };
        ListOffsetsResponse {
            partitions: vec![PartitionOffsets {
                topic_partition: request.partitions[0].topic_partition.clone(),
                error: None,
                timestamp: None,
                leader_epoch: None,
                offsets: Vec::from_iter(offset),
            }],
            ..ListOffsetsResponse::default()
        }
    });
    let denied = ErrorCode::TopicAuthorizationFailed;
    harness.cluster.failing.lock().insert(0, denied);
    let stopper = Stopper::new();
    let partition = TopicPartition::new(TOPIC, 0);
    let times = BTreeMap::from([(partition.clone(), OffsetTime::Timestamp(7_000))]);
    let leaders = LeaderRequests {
        metadata: &harness.context.metadata,
        options: SimpleConsumerOptions::default(),
        stop: &stopper.signal(),
    };
    let found = leaders
        .starts(&times, TimeBound::Start, IsolationLevel::default())
        .unwrap()
        .found;
    let requested = requested.lock().clone();
    (found[&partition].offset, requested)
}

#[test]
fn requests_the_exact_time_and_returns_the_end_without_match() {
    let time = OffsetTime::Timestamp(7_000);
    assert_eq!(
        look_up(vec![Some(700)]),
        (700, vec![time, OffsetTime::Earliest])
    );
    let requested = vec![time, OffsetTime::Latest, time, OffsetTime::Earliest];
    assert_eq!(look_up(vec![None, None]), (1000, requested));
}

#[test]
fn finds_a_message_appended_during_the_lookup() {
    // The message arrives between the first request and the one for the end of the log.
    let (offset, _) = look_up(vec![None, Some(999)]);
    assert_eq!(offset, 999);
}
