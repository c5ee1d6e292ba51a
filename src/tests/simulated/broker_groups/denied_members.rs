//! Members that lack a right on a topic or on their group.

use crate::embedded::AccessRight::{DescribeGroup, DescribeTopic, ReadGroup, ReadTopic};
use crate::embedded::BrokerVersion::{V0_11_0, V4_4};
use crate::tests::kit::*;

#[test]
fn a_denied_topic_shows_in_the_health_until_it_is_granted() {
    for (right, is_denied_first) in [
        (ReadTopic, true),
        (ReadTopic, false),
        (DescribeTopic, true),
        (DescribeTopic, false),
    ] {
        simulate(move || {
            let cluster = start(modern().topic("secret", 1, 1), 1);
            cluster.set_denied(right, "secret", is_denied_first);
            let connector = connect(config(&cluster));
            let mut stream = connector.create_message_stream([TOPIC, "secret"]).unwrap();
            sleep(seconds(5));
            cluster.set_denied(right, "secret", true);
            cluster.produce("secret", 0, ["s"]).unwrap();
            sleep(seconds(60));
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
            assert!(!connector.stats().is_consuming, "{right:?}");
            let texts = Vec::from_iter(events(&connector).iter().map(Event::to_string));
            let fixes = texts
                .iter()
                .filter(|it| it.contains("topic secret") && it.contains("grant READ"));
            assert!((1..=3).contains(&fixes.count()), "{texts:#?}");
            cluster.set_denied(right, "secret", false);
            assert_eq!(take(&mut stream, 1), ["s"]);
            sleep(seconds(1));
            assert!(connector.stats().is_consuming, "{right:?}");
        });
    }
}

#[test]
fn only_an_old_broker_gets_the_hint_of_a_hidden_topic() {
    for (version, has_hint) in [(V0_11_0, true), (V4_4, false)] {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let connector =
                ConsumerConnector::connect_without_group(config(&cluster).build().unwrap())
                    .unwrap();
            let _streams = connector
                .create_message_streams_for([TopicPartition::new(TOPIC, 0)], 1)
                .unwrap();
            sleep(seconds(1));
            if has_hint {
                cluster.set_denied(DescribeTopic, TOPIC, true);
            } else {
                cluster.delete_topic(TOPIC).unwrap();
            }
            sleep(seconds(10));
            let texts = String::from_iter(events(&connector).iter().map(Event::to_string));
            assert!(texts.contains("no leader of orders/0"), "{texts}");
            assert_eq!(texts.contains("an ACL may hide it"), has_hint, "{texts}");
        });
    }
}

#[test]
fn a_denied_group_fails_the_join_with_its_right() {
    simulate(|| {
        let cluster = start(modern(), 1);
        for right in [ReadGroup, DescribeGroup] {
            cluster.set_denied(right, GROUP, true);
            let refused = connect(config(&cluster)).create_message_stream(TOPIC);
            let text = refused.unwrap_err().to_string();
            assert!(text.contains("grant READ on the group"), "{text}");
        }
    });
}

#[test]
fn a_member_that_loses_its_group_retries() {
    for right in [ReadGroup, DescribeGroup] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = join(config(&cluster));
            cluster.set_denied(right, GROUP, true);
            sleep(seconds(60));
            assert!(!connector.stats().is_consuming);
            let found = events(&connector);
            let mut warnings = found.iter().filter(|it| it.level() <= log::Level::Warn);
            assert!(
                warnings.any(|it| it.to_string().contains("grant READ on the group")),
                "{found:#?}"
            );
            cluster.set_denied(right, GROUP, false);
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
        });
    }
}

#[test]
fn a_job_without_commits_fails_if_its_topic_gets_hidden() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let (_connector, stream) = join(
            config(&cluster)
                .stop_at_end(true)
                .auto_commit_enable(false)
                .metadata_max_age(seconds(1)),
        );
        cluster.set_denied(DescribeTopic, TOPIC, true);
        sleep(seconds(30));
        let reasons = Vec::from_iter(stream.filter_map(|it| it.err()?.incomplete_reason()));
        assert_eq!(reasons, [crate::monitoring::IncompleteReason::Denied]);
    });
}

#[test]
fn a_follower_also_shows_a_hidden_topic() {
    simulate(|| {
        let cluster = start(modern(), 2);
        cluster.set_denied(DescribeTopic, TOPIC, true);
        let members = [0, 1].map(|_| join(config(&cluster)));
        for is_consuming in [false, true] {
            sleep(seconds(20));
            assert_eq!(
                members.each_ref().map(|it| it.0.stats().is_consuming),
                [is_consuming; 2]
            );
            cluster.set_denied(DescribeTopic, TOPIC, false);
        }
    });
}

#[test]
fn hidden_offsets_stop_only_their_topic_in_zookeeper() {
    simulate(|| {
        let cluster = start(
            modern().version(BrokerVersion::V2_3).topic("secret", 1, 1),
            1,
        );
        cluster.produce("secret", 0, ["s"]).unwrap();
        cluster.set_denied(DescribeTopic, "secret", true);
        let connector =
            connect(config(&cluster).offsets_storage(crate::configuration::OffsetsStorage::Kafka));
        let mut stream = connector.create_message_stream([TOPIC, "secret"]).unwrap();
        assert_eq!(take(&mut stream, 2), ["0", "1"]);
        assert!(!connector.stats().is_consuming);
        cluster.set_denied(DescribeTopic, "secret", false);
        assert_eq!(take(&mut stream, 1), ["s"]);
    });
}
