//! Jobs that end at a time.

use kafka_zk_consumer::protocol::{MessageFormat, NewMessage};

use super::*;

#[test]
fn each_job_reads_up_to_the_first_message_at_its_time() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V2_3)
        .topic(TOPIC, 2, 1);
    let cluster = cluster.start().unwrap();
    let at = |time| NewMessage {
        key: None,
        value: Some(b"x"),
        timestamp: Some(time),
        headers: &[],
    };
    cluster
        .produce_messages(TOPIC, 0, [100, 199, 200, 300].map(at))
        .unwrap();
    cluster.produce_messages(TOPIC, 1, [250].map(at)).unwrap();
    for (time, first, second) in [
        (200, &[0, 1][..], &[][..]),
        (150, &[], &[]),
        (999, &[2, 3], &[0]),
    ] {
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
