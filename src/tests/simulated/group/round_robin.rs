//! Follows the advice of the warning and the error that concern the strategy `roundrobin`.

use crate::tests::kit::*;
use crate::{Error, TopicFilter};

/// Enough for each member to notice a change of its group, and to rebalance.
const SETTLING_TIME: Duration = seconds(10);

const BOTH_TOPICS: &str = "orders|bills";

#[test]
fn the_advice_for_an_idle_stream_spreads_small_topics() {
    for builder in [EmbeddedCluster::builder as fn() -> ClusterBuilder, modern] {
        simulate(move || {
            let cluster = start(builder().topic("bills", 1, 1), 1);
            let start_group = |config: ConsumerConfigBuilder| {
                let members =
                    ["a", "b"].map(|it| subscribe(named(config.clone(), it), BOTH_TOPICS));
                sleep(SETTLING_TIME);
                members.map(Result::unwrap)
            };
            let members = start_group(config(&cluster));
            assert_eq!(shares(&members), [0, 2]);
            let found = Vec::from_iter(members.iter().flat_map(|it| warnings(&it.0)));
            let [warning @ Event::IdleThread { .. }] = &found[..] else {
                panic!("{found:?}");
            };
            let advised = follow(&warning.to_string(), config(&cluster));

            drop(members);
            let members = start_group(advised);
            assert_eq!(shares(&members), [1, 1]);
            members.iter().for_each(|it| assert_no_warning(&it.0));
        });
    }
}

#[test]
fn the_advice_for_an_added_topic_lets_its_release_start() {
    simulate(|| {
        let cluster = start(EmbeddedCluster::builder().topic("bills", 1, 1), 4);
        let old = config(&cluster).set("partition.assignment.strategy", "roundrobin");
        let start_member = |config: &ConsumerConfigBuilder, name: &str, regex: &str| {
            let member = subscribe(named(config.clone(), name), regex);
            sleep(SETTLING_TIME);
            member
        };
        let mut members = Vec::from(["a", "b"].map(|it| start_member(&old, it, TOPIC).unwrap()));
        let Err(error) = start_member(&old, "c", BOTH_TOPICS) else {
            panic!("the release has started");
        };
        let advised = follow(&error.chain(), old);

        // A rolling deploy, in which members with both versions of the rule must agree.
        for name in ["a", "b"] {
            drop(members.remove(0));
            members.push(start_member(&advised, name, TOPIC).unwrap());
            assert_eq!(shares(&members), [2, 2], "after the restart of {name}");
        }
        members.push(start_member(&advised, "c", BOTH_TOPICS).unwrap());
        assert_eq!(shares(&members).iter().sum::<usize>(), 5);
        let bills = TopicPartition::new("bills", 0);
        assert!(members[2].0.owned_partitions().contains(&bills));
    });
}

type Subscriber = (ConsumerConnector, Vec<MessageStream>);

fn subscribe(config: ConsumerConfigBuilder, regex: &str) -> Result<Subscriber, Error> {
    let connector = connect(config);
    let streams = connector.create_message_streams_by_filter(&TopicFilter::whitelist(regex)?, 1)?;
    Ok((connector, streams))
}

/// Returns how many partitions each member owns, in ascending order.
fn shares(members: &[Subscriber]) -> Vec<usize> {
    let mut shares = Vec::from_iter(members.iter().map(|it| it.0.owned_partitions().len()));
    shares.sort_unstable();
    shares
}

/// Adds the first `key=value` of the `advice` to the configuration.
fn follow(advice: &str, config: ConsumerConfigBuilder) -> ConsumerConfigBuilder {
    let setting = advice.split(' ').find_map(|it| it.split_once('='));
    let (key, value) = setting.expect(advice);
    config.set(key, value)
}
