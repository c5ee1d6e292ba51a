//! Members that get no partition of a topic that they name, or that their filter should select.

use std::assert_matches;

use crate::TopicFilter;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;

const MISSPELT: &str = "ordrs";

#[test]
fn a_follower_names_its_missing_topic_without_a_rebalance() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let config = config(&cluster).metadata_max_age(seconds(5));
        let _leader = join(config.clone());
        let follower = connect(config);
        let mut stream = follower.create_message_stream(MISSPELT).unwrap();
        sleep(seconds(60));
        let missing = Event::NoPartitions {
            topic: MISSPELT.into(),
            nearest: Some(TOPIC.into()),
        };
        assert_eq!(warnings(&follower), [missing]);
        assert_eq!(follower.stats().rebalances, 1);

        cluster.create_topic(MISSPELT, 1, 1).unwrap();
        cluster.produce(MISSPELT, 0, ["new"]).unwrap();
        assert_eq!(take(&mut stream, 1), ["new"]);
        sleep(seconds(10));
        assert_eq!(follower.stats().rebalances, 2);
        assert_no_warning(&follower);
    });
}

#[test]
fn a_spare_follower_is_idle_only_while_its_topic_exists() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let _leader = join(named(config(&cluster), "a"));
        let (spare, _stream) = join(named(config(&cluster), "b"));
        let next_warnings = || {
            sleep(seconds(20));
            warnings(&spare)
        };
        let found = next_warnings();
        assert_matches!(found[..], [Event::IdleThread { .. }]);

        cluster.delete_topic(TOPIC).unwrap();
        let found = next_warnings();
        assert_matches!(found[..], [Event::NoPartitions { .. }]);

        cluster.create_topic(TOPIC, 1, 1).unwrap();
        let found = next_warnings();
        assert_matches!(found[..], [Event::IdleThread { .. }]);
        assert_eq!(spare.stats().rebalances, 3);
    });
}

#[test]
fn a_spare_follower_takes_over_with_the_present_leader() {
    for reset in ["smallest", "largest"] {
        simulate(move || {
            let cluster = start(modern().brokers(3), 1);
            cluster.create_assigned_topic("t", &[vec![2, 1]]).unwrap();
            // After a slow join, each member would request the leaders again.
            let config = config(&cluster)
                .heartbeat_interval(millis(200))
                .properties([("auto.offset.reset", reset)]);
            let [mut owner, mut spare] = ["a", "b"].map(|name| {
                let connector = connect(named(config.clone(), name));
                connector.create_message_stream("t").unwrap()
            });
            sleep(seconds(5));
            cluster.produce("t", 0, ["old"]).unwrap();
            assert_eq!(take(&mut owner, 1), ["old"]);
            owner.commit().unwrap();
            cluster.set_isolated(2, true).unwrap();
            cluster.move_leader("t", 0, 1).unwrap();
            drop(owner);
            cluster.produce("t", 0, ["new"]).unwrap();
            assert_eq!(take(&mut spare, 1), ["new"]);
        });
    }
}

#[test]
fn a_filter_failing_on_a_later_topic_warns_until_its_deletion() {
    simulate(|| {
        let cluster = start(modern(), 1);
        let too_hard = format!("{}-b", "a".repeat(28));
        let log = warnings_of(|| {
            let connector = connect(config(&cluster).metadata_max_age(seconds(5)));
            let filter = TopicFilter::whitelist(r"orders|(\w+)+-\1").unwrap();
            let mut stream = connector.create_message_stream(filter).unwrap();
            take(&mut stream, 2);
            cluster.create_topic(&too_hard, 1, 1).unwrap();
            sleep(seconds(10));

            // The member keeps its partition.
            cluster.produce(TOPIC, 0, ["old topic"]).unwrap();
            assert_eq!(take(&mut stream, 1), ["old topic"]);
            assert_silent(&mut stream);
            assert!(!connector.stats().has_caught_up());

            cluster.delete_topic(&too_hard).unwrap();
            sleep(seconds(10));
            assert_silent(&mut stream);
            assert!(connector.stats().has_caught_up());
        });
        assert_eq!(log.matches(&too_hard).count(), 1, "{log}");
    });
}
