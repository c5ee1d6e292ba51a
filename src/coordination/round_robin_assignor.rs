//! `partition.assignment.strategy=roundrobin`.

use std::collections::BTreeSet;

use crate::cluster::{TopicPartition, java_hash};
use crate::config::RoundRobinVersion;
use crate::coordination::assignment::{
    Assignment, AssignmentContext, PartitionAssignor, TopicContext,
};
use crate::coordination::consumer_id::ConsumerThreadId;
use crate::error::Error;

/// The most topics that the warning for an idle thread lists.
const MAX_LISTED: usize = 3;

/// Assigns the partitions of all topics together, one at a time, to the threads in turn.
///
/// The partitions are ordered by hash. A thread without a subscription to the topic is skipped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundRobinAssignor {
    /// `None` orders the partitions by topic and number.
    version: Option<RoundRobinVersion>,
}

impl RoundRobinAssignor {
    pub(crate) fn new(version: RoundRobinVersion) -> Self {
        Self {
            version: Some(version),
        }
    }

    /// Creates the assignor of Java's `KafkaConsumer`, which uses no hash.
    pub(crate) fn in_order() -> Self {
        Self { version: None }
    }

    /// Returns all partitions in the order of assignment.
    ///
    /// Unlike Kafka 0.8.2.2, equal hashes are sorted by topic and partition, not by the order of a hash table.
    fn partitions_by_hash<'a>(
        &self,
        topics: &[(&'a str, &'a TopicContext)],
    ) -> Vec<(i32, &'a str, i32)> {
        let mut partitions_by_hash: Vec<_> = topics
            .iter()
            .flat_map(|(topic, context)| context.partitions.iter().map(|number| (*topic, *number)))
            .map(|(topic, number)| (self.hash(topic, number), topic, number))
            .collect();
        partitions_by_hash.sort_unstable();
        partitions_by_hash
    }

    fn hash(&self, topic: &str, partition: i32) -> i32 {
        let Some(version) = self.version else {
            return 0;
        };
        java_hash(&match version {
            RoundRobinVersion::V0_8_2 | RoundRobinVersion::V0_10_2 => {
                format!("[{topic},{partition}]")
            }
            RoundRobinVersion::V1_0 => format!("{topic}-{partition}"),
        })
    }
}

impl PartitionAssignor for RoundRobinAssignor {
    fn is_by_topic(&self) -> bool {
        false
    }

    fn assign(&self, context: &AssignmentContext) -> Result<Assignment, Error> {
        let topics: Vec<(&str, &TopicContext)> = context
            .topics()
            .filter(|(_, context)| !context.consumers.is_empty())
            .collect();
        if self.version == Some(RoundRobinVersion::V0_8_2) {
            check_equal(&topics)?;
        }
        let ring: BTreeSet<&ConsumerThreadId> = topics
            .iter()
            .flat_map(|(_, context)| &context.consumers)
            .collect();
        let mut assignment = Assignment::default();
        let mut rotation = ring.iter().cycle();
        for (_, topic, partition) in self.partitions_by_hash(&topics) {
            let consumers = topics
                .binary_search_by_key(&topic, |(topic, _)| topic)
                .ok()
                .and_then(|index| topics.get(index))
                .map(|(_, context)| &context.consumers);
            let subscribes = |thread: &&&ConsumerThreadId| {
                consumers.is_some_and(|consumers| consumers.binary_search(thread).is_ok())
            };
            // One round finds a thread, because every topic has a subscriber.
            if let Some(thread) = rotation.by_ref().take(ring.len()).find(subscribes) {
                let partition = TopicPartition::new(topic, partition);
                assignment.owners.insert(partition, (*thread).clone());
            }
        }
        add_idle_threads(&topics, &ring, &mut assignment);
        Ok(assignment)
    }
}

/// As in Kafka 0.8.2.2: every topic must have the same threads.
fn check_equal(topics: &[(&str, &TopicContext)]) -> Result<(), Error> {
    let Some(((first, reference), others)) = topics.split_first() else {
        return Ok(());
    };
    for (topic, context) in others {
        let (here, there) = (&context.consumers, &reference.consumers);
        let lacks =
            |of: &[ConsumerThreadId], thread: &&ConsumerThreadId| of.binary_search(thread).is_err();
        let differ = |thread: &ConsumerThreadId, topic: &str, other_topic: &str| {
            Err(Error::SubscriptionsDiffer {
                thread: thread.to_string(),
                topic: topic.to_owned(),
                other_topic: other_topic.to_owned(),
            })
        };
        if let Some(thread) = here.iter().find(|thread| lacks(there, thread)) {
            return differ(thread, topic, first);
        }
        if let Some(thread) = there.iter().find(|thread| lacks(here, thread)) {
            return differ(thread, first, topic);
        }
    }
    Ok(())
}

/// Adds the threads without any partition.
fn add_idle_threads(
    topics: &[(&str, &TopicContext)],
    ring: &BTreeSet<&ConsumerThreadId>,
    assignment: &mut Assignment,
) {
    let busy: BTreeSet<ConsumerThreadId> = assignment.owners.values().cloned().collect();
    for thread in ring.iter().filter(|thread| !busy.contains(thread)) {
        let topics: Vec<&str> = topics
            .iter()
            .filter(|(_, context)| context.consumers.binary_search(thread).is_ok())
            .map(|(topic, _)| *topic)
            .collect();
        let named = match topics.len() {
            ..=MAX_LISTED => topics.join(", "),
            many => format!("{many} topics"),
        };
        assignment.idle.push((named, (*thread).clone()));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::coordination::assignment::test_members::{Members, members};
    use crate::coordination::topic_count::TopicCount;
    use crate::support::search_depth;

    const VERSIONS: [RoundRobinVersion; 3] = [
        RoundRobinVersion::V0_8_2,
        RoundRobinVersion::V0_10_2,
        RoundRobinVersion::V1_0,
    ];

    fn assign(
        version: RoundRobinVersion,
        topics: &[(&str, i32)],
        members: &Members,
    ) -> Result<Assignment, Error> {
        let topics = topics
            .iter()
            .map(|(topic, partitions)| ((*topic).to_owned(), (0..*partitions).collect()));
        let members = members
            .iter()
            .map(|(member, count)| (member.as_str(), count));
        RoundRobinAssignor::new(version).assign(&AssignmentContext::new(topics, members))
    }

    /// `topic/partition thread` of all partitions, in their order.
    fn assigned(
        version: RoundRobinVersion,
        topics: &[(&str, i32)],
        members: &Members,
    ) -> Vec<String> {
        let assignment = assign(version, topics, members).unwrap();
        let owners = assignment.owners.iter();
        owners
            .map(|(partition, thread)| format!("{partition} {thread}"))
            .collect()
    }

    fn both(topics: &[&str]) -> Members {
        let topics: Vec<(&str, usize)> = topics.iter().map(|topic| (*topic, 1)).collect();
        members(&[("g_b", &topics), ("g_a", &topics)])
    }

    #[test]
    fn partition_names_have_the_hashes_of_java() {
        let hash =
            |version, topic, partition| RoundRobinAssignor::new(version).hash(topic, partition);
        for old in [RoundRobinVersion::V0_8_2, RoundRobinVersion::V0_10_2] {
            assert_eq!(hash(old, "orders", 0), -1_093_576_615);
            assert_eq!(hash(old, "t", 10), -1_581_226_645);
            // Two names with the same hash are in their own order.
            assert_eq!(hash(old, "Aa", 0), hash(old, "BB", 0));
        }
        assert_eq!(hash(RoundRobinVersion::V1_0, "orders", 0), 1_234_322_248);
        assert_eq!(hash(RoundRobinVersion::V1_0, "t", 10), 3_500_568);
        assert_eq!(
            assigned(
                RoundRobinVersion::V0_8_2,
                &[("BB", 1), ("Aa", 1)],
                &both(&["Aa", "BB"])
            ),
            ["Aa/0 g_a-0", "BB/0 g_b-0"]
        );
    }

    #[test]
    fn partitions_are_assigned_in_the_hash_order_of_the_version() {
        let topics = [("orders", 1), ("clicks", 2)];
        let group = both(&["orders", "clicks"]);
        for old in [RoundRobinVersion::V0_8_2, RoundRobinVersion::V0_10_2] {
            assert_eq!(
                assigned(old, &topics, &group),
                ["clicks/0 g_b-0", "clicks/1 g_a-0", "orders/0 g_a-0"]
            );
        }
        assert_eq!(
            assigned(RoundRobinVersion::V1_0, &topics, &group),
            ["clicks/0 g_a-0", "clicks/1 g_b-0", "orders/0 g_a-0"]
        );
    }

    #[test]
    fn different_subscriptions_are_an_error_up_to_0_10_1() {
        let topics = [("orders", 3), ("payments", 3)];
        let group = members(&[
            ("g_a", &[("orders", 1)]),
            ("g_b", &[("orders", 1), ("payments", 1)]),
        ]);
        for version in [RoundRobinVersion::V0_10_2, RoundRobinVersion::V1_0] {
            assert_eq!(
                assigned(version, &topics, &group),
                [
                    "orders/0 g_a-0",
                    "orders/1 g_b-0",
                    "orders/2 g_a-0",
                    "payments/0 g_b-0",
                    "payments/1 g_b-0",
                    "payments/2 g_b-0"
                ]
            );
        }
        let error = assign(RoundRobinVersion::V0_8_2, &topics, &group).unwrap_err();
        assert_eq!(
            error.to_string(),
            "round robin requires equal subscriptions: g_a-0 subscribes to orders, but not to payments; \
             unless the group has JVM members older than Kafka 0.10.2, deploy roundrobin.version=0.10.2 to all \
             members first, and then change the subscription"
        );
        // A different number of threads counts as a different subscription, as does a missing topic.
        let more = members(&[("g_a", &[("orders", 1), ("payments", 2)])]);
        let error = assign(RoundRobinVersion::V0_8_2, &topics, &more).unwrap_err();
        assert!(
            error.to_string().contains("g_a-1 subscribes to payments"),
            "{error}"
        );
        let none = assign(
            RoundRobinVersion::V0_8_2,
            &[("orders", 3), ("payments", 0)],
            &group,
        );
        assert!(none.is_err());
    }

    #[test]
    fn a_thread_without_any_partition_is_idle() {
        let group = members(&[("g_a", &[("orders", 3), ("bills", 3)])]);
        let assignment = assign(
            RoundRobinVersion::V0_8_2,
            &[("orders", 1), ("bills", 1)],
            &group,
        );
        let idle = (
            String::from("bills, orders"),
            ConsumerThreadId::new("g_a", 2),
        );
        assert_eq!(assignment.unwrap().idle, [idle]);
    }

    #[test]
    fn nothing_is_assigned_without_topics_members_or_threads() {
        // KAFKA-1648: 0.8.2 failed without a topic.
        for version in VERSIONS {
            let no_threads = members(&[("g_a", &[])]);
            for (topics, group) in [
                (vec![], members(&[("g_a", &[("t", 1)])])),
                (vec![("t", 3)], members(&[])),
                (vec![("t", 3)], no_threads),
            ] {
                assert_eq!(
                    assign(version, &topics, &group).unwrap(),
                    Assignment::default()
                );
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(search_depth(256).try_into().unwrap()))]

        #[test]
        fn equal_subscriptions_get_equal_shares(
            topics in btree_map("topic-[0-9]{1,2}", 0..119_i32, 0..20),
            streams in vec(1..9_usize, 1..10),
        ) {
            let topics: Vec<_> = topics.iter().map(|(topic, n)| (topic.as_str(), *n)).collect();
            let names: Vec<String> = topics.iter().map(|(topic, _)| (*topic).to_owned()).collect();
            let group: Members = (0..).zip(&streams).map(|(i, streams)| {
                let text = format!(r#"{{"subscription":{{".*":{streams}}},"pattern":"white_list"}}"#);
                let filter = TopicCount::parse(text.as_bytes()).unwrap();
                (format!("g1c{i}"), filter.resolve_filter(&names, true, &|| false).unwrap())
            }).collect();
            for version in VERSIONS {
                let assignment = assign(version, &topics, &group).unwrap();
                let all: usize = topics.iter().map(|(_, n)| usize::try_from(*n).unwrap()).sum();
                prop_assert_eq!(assignment.owners.len(), all);
                let mut shares = BTreeMap::<_, usize>::new();
                for thread in assignment.owners.values() {
                    *shares.entry(thread).or_default() += 1;
                }
                let threads: usize = streams.iter().sum();
                let least = all / threads;
                prop_assert!(shares.values().all(|n| *n == least || *n == least + 1));
                if !topics.is_empty() {
                    prop_assert_eq!(shares.len() + assignment.idle.len(), threads);
                }
            }
        }

        #[test]
        fn a_partition_goes_to_a_thread_that_subscribes_to_it(
            count in 5..11_usize,
        ) {
            // As in Kafka's own test: member i subscribes to the first topics only, with three threads each.
            let names: Vec<String> = (1..=10).map(|n| format!("topic-{n}")).collect();
            let topics: Vec<(&str, i32)> = names.iter().map(|name| (name.as_str(), 10)).collect();
            let group: Members = (0..count).map(|i| {
                let topics = names.iter().take(10 - i % 5).map(|name| (name.clone(), 3));
                (format!("g1c{i}"), TopicCount::fixed(topics).unwrap())
            }).collect();
            for version in [RoundRobinVersion::V0_10_2, RoundRobinVersion::V1_0] {
                let assignment = assign(version, &topics, &group).unwrap();
                prop_assert_eq!(assignment.owners.len(), 100);
                for (partition, thread) in &assignment.owners {
                    let (_, topics) = group.iter().find(|(id, _)| id == thread.member()).unwrap();
                    prop_assert!(thread.number() < topics.streams(partition.topic()));
                }
            }
        }
    }
}
