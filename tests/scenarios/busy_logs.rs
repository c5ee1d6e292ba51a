//! Reads at the end of a log that grows all the time.

use std::thread;
use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

const TOPIC: &str = "orders";

/// 800 messages per second, one per request.
const INTERVAL: Duration = Duration::from_micros(1250);

pub(crate) fn no_fetch_fails_at_the_end_of_a_busy_log(version: impl Version) {
    read_busy_log(version, Duration::from_secs(3));
}

/// From 2.4 on, a broker reads the high watermark before the log, so a response can contain messages beyond it.
pub(crate) fn read_busy_log(version: impl Version, duration: Duration) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, 1, 1);
    let members = ["a", "b", "c", "d", "e", "f"].map(|group| {
        let (connector, reader) =
            join_reading(zookeeper_config(&cluster.connect_string(), group), &[TOPIC]);
        (connector.events(), connector, reader)
    });
    let leader = cluster.address(cluster.leader(TOPIC, 0));
    let mut broker = BrokerConnection::open(&leader).unwrap();
    let begin = Instant::now();
    let mut sent = 0;
    while begin.elapsed() < duration {
        broker.produce(TOPIC, 0, &[(None, b"value")]).unwrap();
        sent += 1;
        thread::sleep((INTERVAL * sent).saturating_sub(begin.elapsed()));
    }
    for (events, connector, reader) in members {
        wait_until(LIMIT, "all messages", || {
            reader.offsets(TOPIC, 0).last() == Some(&i64::from(sent - 1))
        });
        let offsets = reader.offsets(TOPIC, 0);
        assert!(offsets.into_iter().eq(0..i64::from(sent)));
        shut_down(&connector);
        let is_failure =
            |event: &Event| matches!(event, Event::FetchFailed { .. } | Event::BadMessage { .. });
        let failure = events.into_iter().find(is_failure);
        assert_eq!(failure, None, "after {sent} messages");
        reader.finish();
    }
}
