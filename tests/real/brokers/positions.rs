//! Pauses, seeks, starts by time, and streams that end where the logs end.

use std::time::{SystemTime, UNIX_EPOCH};

use kafka_zk_consumer::StreamError;
use kafka_zk_consumer::configuration::AutoOffsetReset;
use kafka_zk_consumer::protocol::OffsetTime;

use crate::kit::*;
use crate::support::*;

pub(crate) fn pauses_seeks_and_starts_by_time(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic_with("orders", 1, 1, &[("segment.bytes", "2000")]);
    for from in (0..200).step_by(20) {
        produce_to(&cluster, "orders", 0, from..from + 20);
    }
    let settings = zookeeper_config(&cluster.connect_string(), "g");
    let connector = connect(settings.auto_offset_reset(AutoOffsetReset::None));
    let mut stream = only_stream(&connector, "orders");
    let missing = |offset| StreamError::NoOffset {
        topic_partition: orders(0),
        offset,
        log: Some(0..200),
    };
    let error = stream.next().unwrap().unwrap_err();
    assert_eq!(error, missing(None), "{version:?}");
    connector.seek(&orders(0), 5000).unwrap();
    let error = stream.next().unwrap().unwrap_err();
    assert_eq!(error, missing(Some(5000)), "{version:?}");

    let find = |time| connector.offsets_for_times([(orders(0), time)]).unwrap()[0].1;
    assert_eq!(find(OffsetTime::Earliest), 0);
    connector.seek(&orders(0), 0).unwrap();
    assert_eq!(take(&mut stream, 3), ["0", "1", "2"]);
    connector.pause(&[orders(0)]).unwrap();
    assert_silent(&mut stream);
    connector.resume(&[orders(0)]).unwrap();
    assert_eq!(take(&mut stream, 2), ["3", "4"]);

    assert_eq!(find(OffsetTime::Latest), 200);
    assert_eq!(find(OffsetTime::Timestamp(0)), 0, "before the log");
    let written = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let written = i64::try_from(written.as_millis()).unwrap();
    // The broker has file times only, with a resolution of one second.
    wait_until(LIMIT, "a later file time", || {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        now.as_millis() > u128::try_from(written + 2500).unwrap()
    });
    produce_to(&cluster, "orders", 0, 200..260);
    let found = find(OffsetTime::Timestamp(written + 2000));
    println!("{version:?}: {found} of 260 for the time between 199 and 200");
    assert!((1..=200).contains(&found), "{version:?}: {found}");
    connector.seek(&orders(0), found).unwrap();
    assert_eq!(take(&mut stream, 1), [found.to_string()]);
    shut_down(&connector);
}

pub(crate) fn next_job_continues_where_the_last_one_ended(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 3, 1);
    for partition in 0..2 {
        produce_to(&cluster, "orders", partition, 0..300);
    }
    // The last partition is empty, and its position is after the end of its log.
    let member = || connect(zookeeper_config(&cluster.connect_string(), "g").stop_at_end(true));
    let connector = member();
    connector.commit_offsets_for([(orders(2), 1_000)]).unwrap();
    let reader = Reader::read_to_the_end(streams(&connector, "orders", 2));
    for partition in 0..2 {
        reader.wait_for_numbers("orders", partition, 0..300);
    }
    assert_eq!(reader.leave(&connector).len(), 600, "{version:?}");

    for partition in 0..3 {
        produce_to(&cluster, "orders", partition, 300..310);
    }
    let connector = member();
    let reader = Reader::read_to_the_end(streams(&connector, "orders", 4));
    for partition in 0..3 {
        reader.wait_for_numbers("orders", partition, 300..310);
    }
    reader.leave(&connector);
}
