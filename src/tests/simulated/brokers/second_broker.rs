//! Decisions that need a second broker, because the first one is cut off.

use crate::ConsumerConnector;
use crate::embedded::{BrokerVersion, ConnectionFault, EmbeddedCluster};
use crate::monitoring::Event;
use crate::protocol::OffsetTime;
use crate::tests::kit::two_brokers::*;
use crate::tests::kit::*;
use crate::tests::simulator::sleep;

/// Returns the end of the log for a client that starts at broker 0.
fn end(cluster: &EmbeddedCluster, timeout: Duration) -> Result<i64, crate::Error> {
    let config = broker_config(&cluster.servers()[..1], GROUP).socket_timeout(timeout);
    let connector = ConsumerConnector::connect_without_group(config.build()?)?;
    Ok(connector.offsets_for_times([(orders(0), OffsetTime::Latest)])?[0].1)
}

#[test]
fn lookups_use_the_real_leader_also_without_epochs() {
    simulate(|| {
        for version in [
            BrokerVersion::V0_9_0,
            BrokerVersion::V2_3,
            BrokerVersion::V4_4,
        ] {
            let cluster = split(version);
            for _ in 0..ROUNDS {
                assert_eq!(end(&cluster, LIMIT).unwrap(), 5, "{version}");
            }
        }
    });
}

#[test]
fn a_lookup_fails_while_the_other_broker_is_silent() {
    simulate(|| {
        let cluster = split(BrokerVersion::V4_4);
        cluster.disturb(1, ConnectionFault::Silence).unwrap();
        let error = end(&cluster, seconds(1)).unwrap_err();
        assert!(error.to_string().contains("a second broker"), "{error:?}");
        // A broker that refuses connections is dead, and leads nothing.
        cluster.disturb(1, ConnectionFault::Refuse).unwrap();
        assert_eq!(end(&cluster, LIMIT).unwrap(), 2);
    });
}

#[test]
fn an_old_topic_id_discards_no_offset() {
    simulate(|| {
        let cluster = split(BrokerVersion::V4_4);
        cluster.delete_topic(TOPIC).unwrap();
        cluster.create_assigned_topic(TOPIC, &[vec![1]]).unwrap();
        cluster.produce(TOPIC, 0, values(0, 0..1)).unwrap();
        run_job_on(broker_config(&cluster.servers()[1..], GROUP), TOPIC);
        for number in (1..).take(ROUNDS) {
            let next = values(0, number..number + 1);
            cluster.produce(TOPIC, 0, &next).unwrap();
            // Not a job, which would confirm its leaders first.
            let connector = connect(broker_config(&cluster.servers(), GROUP));
            let mut stream = only_stream(&connector, TOPIC);
            assert_eq!(take(&mut stream, 1), next);
            stream.commit().unwrap();
            connector.shutdown();
            let is_recreated = |it: &Event| matches!(it, Event::TopicRecreated { .. });
            assert!(!connector.events().any(|it| is_recreated(&it)));
        }
    });
}

#[test]
fn no_offset_is_reset_while_the_other_broker_is_silent() {
    simulate(|| {
        let cluster = cluster_on(&[0, 1]);
        write(&cluster, 0..2);
        let connector = connect(settings(&cluster).socket_timeout(seconds(1)));
        let mut streams = connector
            .create_message_streams_for([orders(0)], 1)
            .unwrap();
        take(&mut streams[0], 2);
        cluster.disturb(1, ConnectionFault::Silence).unwrap();
        cluster.set_isolated(0, true).unwrap();
        write(&cluster, 2..5);
        connector.seek(&orders(0), 4).unwrap();
        sleep(seconds(10));
        cluster.heal(1).unwrap();
        assert_eq!(take(&mut streams[0], 1), values(0, 4..5));
    });
}
