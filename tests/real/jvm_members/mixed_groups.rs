//! Members of ours and of Kafka's consumer in one group.
//! They must agree on the owners and lose no message.

use std::time::Duration;

use super::members::*;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "mixed";
const TOPIC: &str = "orders";
const PARTITIONS: i32 = 4;
/// Number of changes after the first member.
const CHANGES: usize = 6;

const PACE: Duration = Duration::from_millis(10);

#[test]
fn members_of_0_8_2_2_share_a_group_with_ours_on_0_9_0_1() {
    share_a_group(KafkaVersion::V0_9_0_1, KafkaVersion::V0_8_2_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_9_0_1_share_a_group_with_ours_on_0_9_0_1() {
    share_a_group(KafkaVersion::V0_9_0_1, KafkaVersion::V0_9_0_1);
}

// Kafka contained this consumer up to 1.1. Clients must not be newer than their brokers.

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_10_2_2_share_a_group_with_ours_on_0_10_2_2() {
    share_a_group(KafkaVersion::V0_10_2_2, KafkaVersion::V0_10_2_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_8_2_2_share_a_group_with_ours_on_0_11_0_3() {
    share_a_group(KafkaVersion::V0_11_0_3, KafkaVersion::V0_8_2_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_1_1_1_share_a_group_with_ours_on_1_1_1() {
    share_a_group(KafkaVersion::V1_1_1, KafkaVersion::V1_1_1);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_1_1_1_share_a_group_with_ours_on_2_3_1() {
    share_a_group(KafkaVersion::V2_3_1, KafkaVersion::V1_1_1);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_8_2_2_share_a_group_with_ours_on_2_8_2() {
    share_a_group(KafkaVersion::V2_8_2, KafkaVersion::V0_8_2_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_8_2_2_share_a_group_with_ours_on_3_9_2() {
    share_a_group(KafkaVersion::V3_9_2, KafkaVersion::V0_8_2_2);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_1_1_1_share_a_group_with_ours_on_3_9_2() {
    share_a_group(KafkaVersion::V3_9_2, KafkaVersion::V1_1_1);
}

/// Lets our members `b` and `c` and the JVM members `a` and `d` join and leave while messages arrive.
fn share_a_group(brokers: KafkaVersion, original: KafkaVersion) {
    let cluster = RealCluster::start(brokers, 1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    let shell = cluster.shell();
    let settled = |threads: &[&str]| wait_for_range(&shell, GROUP, TOPIC, PARTITIONS, threads);
    let flow = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, PACE);
    let guard = watch_offsets(&cluster.connect_string(), GROUP, TOPIC, PARTITIONS);

    let topic = ["--topic", TOPIC];
    let our_member = |id| ours(&cluster, &topic, &properties(GROUP, &[("consumer.id", id)]));
    let their_member = |id| {
        let properties = properties(GROUP, &[("consumer.id", id)]);
        theirs(&cluster, original, topic, &properties)
    };

    let mut b = our_member("b");
    settled(&["mixed_b-0"]);
    wait_for_progress("our first member", || b.lines().len());
    wait_for_offsets(&shell);

    let mut a = their_member("a");
    settled(&["mixed_a-0", "mixed_b-0"]);
    wait_for_progress("the original", || a.lines().len());
    wait_for_progress("our member with the JVM member", || b.lines().len());

    let mut c = our_member("c");
    settled(&["mixed_a-0", "mixed_b-0", "mixed_c-0"]);
    wait_for_progress("the JVM member with ours", || a.lines().len());
    wait_for_progress("our second member", || c.lines().len());

    a.stop();
    settled(&["mixed_b-0", "mixed_c-0"]);
    wait_for_progress("our member after the JVM member", || b.lines().len());

    let mut d = their_member("d");
    settled(&["mixed_b-0", "mixed_c-0", "mixed_d-0"]);
    b.stop();
    let by_b = b.lines();
    settled(&["mixed_c-0", "mixed_d-0"]);
    c.stop();
    let by_c = c.lines();
    settled(&["mixed_d-0"]);
    wait_for_progress("the JVM member after ours", || d.lines().len());

    let written = flow.stop();
    let lines_of_a = numbers(a.lines());
    let ours = [numbers(&by_b), numbers(&by_c)];
    let nothing_missing = || {
        let lines_of_d = numbers(d.lines());
        let seen = [&ours[0], &ours[1], &lines_of_a, &lines_of_d];
        missing(&seen, &written).is_empty()
    };
    wait_until(LIMIT, "every message", nothing_missing);
    d.stop();
    guard.finish();
    assert_eq!(owners(&shell, GROUP, TOPIC), Default::default());
    let lines_of_d = numbers(d.lines());
    for seen in [&ours[0], &ours[1], &lines_of_a, &lines_of_d] {
        assert_in_order(seen);
    }
    let total = by_b.len() + by_c.len() + a.lines().len() + d.lines().len();
    let sent = usize::try_from(written.iter().sum::<i64>()).unwrap();
    println!("{sent} messages, {} repeats", total - sent);
}

/// Kafka's tool subscribes with a Java regular expression.
#[test]
fn shares_only_topics_of_both_filters() {
    let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
    let topics = ["orders.eu", "orders.us", "bills"];
    for topic in topics {
        cluster.create_topic(topic, 2, 1);
    }
    let shell = cluster.shell();
    let ours = connect(zookeeper_config(&cluster.connect_string(), GROUP).consumer_id("b"));
    let _unread = ours.create_message_streams(topics.map(|topic| (topic, 1)));
    for topic in topics {
        wait_for_range(&shell, GROUP, topic, 2, &["mixed_b-0"]);
    }

    let filter = r"orders\.(?!us$)[a-z]*+, \Qbills\E";
    let selector = ["--whitelist", filter];
    let properties = properties(GROUP, &[("consumer.id", "a")]);
    let mut a = theirs(&cluster, cluster.version(), selector, &properties);
    for topic in ["orders.eu", "bills"] {
        wait_for_range(&shell, GROUP, topic, 2, &["mixed_a-0", "mixed_b-0"]);
    }
    wait_for_range(&shell, GROUP, "orders.us", 2, &["mixed_b-0"]);

    // The nodes remain until the session expires.
    a.kill();
    for topic in topics {
        wait_for_range(&shell, GROUP, topic, 2, &["mixed_b-0"]);
    }
}

/// Waits until every partition has a stored offset.
#[track_caller]
fn wait_for_offsets(shell: &ZooKeeperShell) {
    let path = format!("/consumers/{GROUP}/offsets/{TOPIC}");
    wait_until(LIMIT, "offsets of all partitions", || {
        shell.children(&path).is_ok_and(|stored| stored.len() == 4)
    });
}

/// Checks that the numbers of each partition are consecutive, except after a change of owners.
#[track_caller]
fn assert_in_order(seen: &Numbers) {
    for (partition, numbers) in seen {
        let breaks: Vec<_> = numbers
            .windows(2)
            .filter(|pair| pair[1] != pair[0] + 1)
            .collect();
        assert!(breaks.len() <= CHANGES, "partition {partition}: {breaks:?}");
    }
}
