//! Followers that get no partition of a topic that they name.

use crate::tests::simulated::harness::*;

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
        assert!(matches!(found[..], [Event::IdleThread { .. }]), "{found:?}");

        cluster.delete_topic(TOPIC).unwrap();
        let found = next_warnings();
        assert!(
            matches!(found[..], [Event::NoPartitions { .. }]),
            "{found:?}"
        );

        cluster.create_topic(TOPIC, 1, 1).unwrap();
        let found = next_warnings();
        assert!(matches!(found[..], [Event::IdleThread { .. }]), "{found:?}");
        assert_eq!(spare.stats().rebalances, 3);
    });
}
