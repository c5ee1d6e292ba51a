//! A leader that loses ZooKeeper, but still responds to clients.

use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

pub(crate) fn a_steady_member_leaves_a_cut_off_leader(version: KafkaVersion) {
    // Broker 0 starts first, so it is the controller. Broker 1 leads partition 1.
    let mut cluster = version.start(1);
    let relay = Relay::start(cluster.zookeeper().port());
    let leader = Kafka::start(version, 1, &relay.connect_string(), &[]);
    cluster.brokers().push(leader);
    cluster.create_topic(TOPIC, 2, 2);
    let settings =
        zookeeper_config(&cluster.connect_string(), GROUP).zookeeper_session_timeout(STEADY);
    // The simulator checks the 30 seconds. Here, only the timer must not be what finds the new leader.
    let (connector, reader) = join_reading(settings.metadata_max_age(100 * LIMIT), &[TOPIC]);
    produce_to(&cluster, TOPIC, 1, 0..3);
    reader.wait_for_numbers(TOPIC, 1, 0..3);
    cluster.wait_for_isr(TOPIC, 2, 2);
    assert_eq!(cluster.leader(TOPIC, 1), 1);

    relay.cut();
    wait_until(LIMIT, "the election", || {
        let state = cluster.partition_state(TOPIC, 1);
        state.is_some_and(|it| it.leader == Some(0))
    });
    produce_to(&cluster, TOPIC, 1, 3..6);
    reader.wait_for_numbers(TOPIC, 1, 0..6);

    let is_failure = |event| matches!(event, Event::FetchFailed { .. });
    assert!(
        !events_so_far(&connector).any(is_failure),
        "an error has revealed the new leader"
    );
    shut_down(&connector);
    reader.finish();
}
