//! Groups under `cooperative-sticky` on real brokers, with Java's `KafkaConsumer` and with members of KIP-848.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{ConsumerConnector, ListenerResult, RebalanceListener, TopicPartition};
use parking_lot::Mutex;

use crate::broker_groups::{mix, start_java, wait_for_single_owners};
use crate::kit::*;
use crate::support::*;

const STRATEGY: &str = "partition.assignment.strategy";
const STICKY: &str = "cooperative-sticky";
const JAVA_STICKY: &str = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor";

/// With the default of 3 s, each generation would take that long.
const HEARTBEAT: (&str, &str) = ("heartbeat.interval.ms", "200");

mod on_4_4_0 {
    use super::*;

    #[test]
    fn shares_groups_with_java() {
        let node = KRaftNode::start("4.4.0");
        mix_with_java(&node);
        for strategy in ["range", STICKY] {
            wait_for_share_under_kip_848(&node, strategy);
        }
        mix_listener_with_java(&node, "incremental", true);
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn an_ordinary_listener_shares_a_group_with_java() {
        mix_listener_with_java(&KRaftNode::start("4.4.0"), "ordinary", false);
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn repeated_joins_cause_no_generation_and_no_warning() {
        repeat_joins(&mut KRaftNode::start("4.4.0"), |it| it.log());
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn shares_groups_with_java() {
        mix_with_java(&start());
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn repeated_joins_cause_no_generation_and_no_warning() {
        repeat_joins(&mut start(), |it| it.broker(0).process().log());
    }

    fn start() -> RealCluster {
        KafkaVersion::V2_8_2.start_with(1, &[("group.initial.rebalance.delay.ms", "0")])
    }
}

fn mix_with_java(cluster: &impl Coordinators) {
    let has_java_led = mix(
        cluster,
        "java-cooperative",
        STICKY,
        &[HEARTBEAT, (STRATEGY, JAVA_STICKY)],
    );
    assert!(has_java_led);
    change_assignor_and_back(cluster);
}

/// Follows the restarts of the manual. Java's default list has both assignors, so its member runs throughout.
fn change_assignor_and_back(cluster: &impl Coordinators) {
    let group = BrokerGroup::start(cluster, "changing");
    let join = |id, list| group.join_with(id, connect(group.config(id).set(STRATEGY, list)));
    let mut members = vec![join("a", "range"), join("b", "range")];
    let java = start_java(cluster, &group, &[HEARTBEAT]);
    let both = "cooperative-sticky,range";
    wait_for_single_owners(&group, &java, &["a", "b", "java"]);
    for list in [both, STICKY, both, "range"] {
        for id in ["a", "b"] {
            members.remove(0).leave();
            members.push(join(id, list));
            wait_for_single_owners(&group, &java, &["a", "b", "java"]);
        }
    }
    stop_without_loss(group, &java);
    members.into_iter().for_each(Member::leave);
}

/// The coordinator gives a newcomer nothing until the others have released its share, under any assignor.
fn wait_for_share_under_kip_848(cluster: &impl Coordinators, strategy: &'static str) {
    let group = BrokerGroup::start(cluster, strategy);
    let java = start_java(cluster, &group, &[("group.protocol", "consumer")]);
    wait_for_single_owners(&group, &java, &["java"]);
    let connector = connect(group.config("a").set(STRATEGY, strategy));
    let member = group.join_with("a", connector);
    assert_eq!(member.partitions().len(), 2, "{strategy}");
    wait_for_single_owners(&group, &java, &["a", "java"]);

    // A second newcomer takes a partition from one of them.
    let guest = group.join_with("b", connect(group.config("b").set(STRATEGY, strategy)));
    assert_eq!(guest.partitions().len(), 1, "{strategy}");
    wait_for_single_owners(&group, &java, &["a", "b", "java"]);
    for member in [guest, member] {
        let events = member.events();
        assert!(
            !events
                .iter()
                .any(|(_, it)| matches!(it, Event::IdleThread { .. })),
            "{events:?}"
        );
        member.leave();
    }
    group.stop();
}

/// Takes a partition from a member with a listener and returns it, first with our leader, and then with Java's.
fn mix_listener_with_java(cluster: &impl Coordinators, name: &'static str, is_incremental: bool) {
    let group = BrokerGroup::start(cluster, name);
    let connector = |id| connect(group.config(id).set(STRATEGY, STICKY));
    let listener = CallRecorder {
        is_incremental,
        calls: Arc::default(),
    };
    let join = || {
        let connector = connector("a");
        connector.set_rebalance_listener(listener.clone()).unwrap();
        group.join_with("a", connector)
    };
    let assert_calls = |incremental, ordinary| {
        let expected: &str = if is_incremental {
            incremental
        } else {
            ordinary
        };
        assert_eq!(mem::take(&mut *listener.calls.lock()), expected);
    };
    // Only one of the two guests changes the share of the member, and the other must cause no call.
    let host_guests = |member: &Member, java: &ConsoleConsumer| {
        let share = member.partitions();
        let guests = ["b", "c"].map(|id| group.join_with(id, connector(id)));
        wait_for_single_owners(&group, java, &["a", "b", "c", "java"]);
        assert_calls("-", "--+");
        let kept = member.partitions()[0];
        assert!(share.contains(&kept), "{kept} is not in {share:?}");
        for (guest, rest) in guests
            .into_iter()
            .zip([&["a", "c", "java"][..], &["a", "java"]])
        {
            guest.leave();
            wait_for_single_owners(&group, java, rest);
        }
        assert_calls("+", "-++");
        assert!(member.partitions().contains(&kept));
    };
    let has_led = |java: &mut ConsoleConsumer| java.process().log().contains("Finished assignment");

    let leader = join();
    let mut java = start_java(cluster, &group, &[HEARTBEAT, (STRATEGY, JAVA_STICKY)]);
    wait_for_single_owners(&group, &java, &["a", "java"]);
    assert_calls("++++--", "++++----++");
    host_guests(&leader, &java);
    assert!(!has_led(&mut java));
    leader.leave();
    wait_for_single_owners(&group, &java, &["java"]);

    let follower = join();
    wait_for_single_owners(&group, &java, &["a", "java"]);
    assert_calls("--++", "--++");
    host_guests(&follower, &java);
    assert!(has_led(&mut java));
    let delivered = journal_values(&stop_without_loss(group, &java));
    let distinct = BTreeSet::from_iter(&delivered);
    assert_eq!(distinct.len(), delivered.len(), "repeats");
    follower.leave();
}

/// Records `+` for each partition of `on_assign`, and `-` for each of `on_revoke`.
///
/// The record omits the borders between calls, because two partitions leave together only if both are idle.
#[derive(Clone)]
struct CallRecorder {
    is_incremental: bool,
    calls: Arc<Mutex<String>>,
}

impl RebalanceListener for CallRecorder {
    fn on_assign(&mut self, _: &ConsumerConnector, added: &[TopicPartition]) -> ListenerResult {
        self.calls.lock().push_str(&"+".repeat(added.len()));
        Ok(())
    }

    fn on_revoke(&mut self, _: &ConsumerConnector, leaving: &[TopicPartition]) -> ListenerResult {
        self.calls.lock().push_str(&"-".repeat(leaving.len()));
        Ok(())
    }

    fn on_lost(&mut self, _: &[TopicPartition]) {
        self.calls.lock().push_str("lost");
    }

    fn is_incremental(&self) -> bool {
        self.is_incremental
    }
}

/// Lets a leader and a follower wait for a slow member for longer than their own rebalance timeout.
fn repeat_joins<C: Coordinators>(cluster: &mut C, log: fn(&mut C) -> String) {
    let group = BrokerGroup::start(cluster, "repeating");
    let server = cluster.servers().remove(0);
    let port = server.rsplit_once(':').unwrap().1.parse().unwrap();
    let relays = [Relay::start(port), Relay::start(port)];
    let members = [("a", &relays[0]), ("b", &relays[1])].map(|(id, relay)| {
        let config = group.config(id).set(STRATEGY, STICKY);
        let map = format!("{server}={}", relay.connect_string());
        let config = config.set("broker.address.map", map);
        let config = config.rebalance_timeout(seconds(10));
        group.join_with(id, connect(config.drain_timeout(seconds(2))))
    });
    let guest = group.join_with("c", connect(group.config("c").set(STRATEGY, STICKY)));
    // With a second assignor, a member revokes its partitions before it joins.
    let config = group.config("d").set(STRATEGY, "cooperative-sticky,range");
    let (connector, calls, release) = blocking_in("revoke", config);
    let slow = group.join_with("d", connector);
    group.wait_for_owners(&[&members[0], &members[1], &guest, &slow]);

    let (began, earlier) = (Instant::now(), log(cluster).len());
    guest.leave();
    expect_calls(&calls, &["assign", "revoke"]);
    // Each repeat opens a connection, and so can the start of the rebalance.
    for (relay, before) in relays.each_ref().map(|it| (it, it.accepted())) {
        wait_until(LIMIT, "two repeats", || relay.accepted() >= before + 3);
    }
    drop(release);
    group.wait_for_commits();

    let log = log(cluster).split_off(earlier);
    assert_eq!(log.matches("Stabilized group").count(), 1, "{log}");
    assert!(!log.contains(" WARN ") && !log.contains(" ERROR "), "{log}");
    for member in &members {
        let mut events = member.events();
        events.retain(|(at, it)| *at > began && !matches!(it, Event::FetchingFrom { .. }));
        // The slow member causes `SlowJoin` before the first repeat.
        let is_one_rebalance = matches!(
            events[..],
            [
                (_, Event::RebalanceStarted { .. }),
                (_, Event::SlowJoin { .. }),
                (_, Event::RebalanceFinished { .. })
            ]
        );
        assert!(is_one_rebalance, "{events:?}");
    }
    let journal = group.finish(members.into_iter().chain([slow]));
    journal.assert_without_repeats();
}

/// Stops the producer, and waits until our members or Java's have delivered each message.
fn stop_without_loss(group: BrokerGroup, java: &ConsoleConsumer) -> Journal {
    let (journal, written) = group.stop();
    wait_until(LIMIT, "all messages", || {
        let lines = java.lines().into_iter().filter(|line| !line.contains(' '));
        missing(
            &[&numbers(lines), &numbers(journal_values(&journal))],
            &written,
        )
        .is_empty()
    });
    journal
}
