//! Broker groups on real brokers, some shared with Java's `KafkaConsumer`. Scenarios share a broker to save time.

use std::collections::BTreeSet;
use std::thread;

use kafka_zk_consumer::monitoring::Event;

use crate::brokers::{archives, old_logs};
use crate::kit::*;
use crate::scenarios::{
    broker_groups, for_broker_groups, leaving_zookeeper, offset_expiry, operations, transactions,
};
use crate::support::*;

mod on_4_4_0 {
    use super::*;

    #[test]
    fn passes_all_scenarios() {
        let mut node = KRaftNode::start("4.4.0");
        transactions::responses_show_open_and_ended_transactions(&node);
        transactions::offsets_are_pending_until_the_transaction_ends(&node);
        archives::next_run_continues_at_an_open_transaction(&node);
        run_scenarios(&mut node);
    }

    #[test]
    fn shares_groups_with_java() {
        let node = KRaftNode::start_expiring("4.4.0");
        // The expiry takes a minute. It runs here because the other groups of this node always have members.
        thread::scope(|scope| {
            scope.spawn(|| offset_expiry::offsets_expire_after_the_last_member_has_left(&node));
            // The cleaner runs every 15 s.
            scope.spawn(|| archives::two_runs_archive_a_compacted_log(&node));
            scope.spawn(|| old_logs::embedded_brokers_find_the_times_of_kafka_4(&node));
            mix_with_classic_protocol(&node);
            mix_with_consumer_protocol(&node);
        });
    }

    #[test]
    fn retention_excuses_a_late_start() {
        let node = KRaftNode::start_expiring("4.4.0");
        let settings = broker_config(&node.servers(), GROUP);
        old_logs::check_retention(&node.address(), &settings, |topic| {
            let mut broker = BrokerConnection::open(&node.address()).unwrap();
            broker.create_topic_with(topic, 1, &[]).unwrap();
        });
    }

    #[test]
    fn shares_groups_with_java_through_offset_files() {
        exchange_offset_files(&KRaftNode::start("4.4.0"));
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn shares_groups_with_java_across_an_unclean_election() {
        hand_over_across_an_unclean_election(&KRaftNode::start_unclean("4.4.0"));
    }
}

mod on_4_0_0 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn passes_all_scenarios_and_shares_groups_with_java() {
        let mut node = KRaftNode::start("4.0.0");
        run_scenarios(&mut node);
        mix_with_classic_protocol(&node);
        mix_with_consumer_protocol(&node);
    }
}

mod on_3_9_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn passes_all_scenarios_and_shares_groups_with_java() {
        let mut node = KRaftNode::start("3.9.2");
        run_scenarios(&mut node);
        mix_with_classic_protocol(&node);
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn passes_all_scenarios_and_shares_groups_with_java() {
        let mut cluster =
            KafkaVersion::V2_8_2.start_with(1, &[("group.initial.rebalance.delay.ms", "0")]);
        run_scenarios(&mut cluster);
        mix_with_classic_protocol(&cluster);
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn members_of_1_1_1_migrate_from_zookeeper() {
        let cluster = KafkaVersion::V2_8_2.start(1);
        leaving_zookeeper::stopped_group_migrates_and_rolls_back(&cluster);
        leaving_zookeeper::migrates_and_rolls_back(&cluster, |topic, properties| {
            let options = ConsoleConsumerOptions {
                properties,
                ..ConsoleConsumerOptions::default()
            };
            let (version, zookeeper) = (KafkaVersion::V1_1_1, cluster.connect_string());
            let mut old = ConsoleConsumer::start(version, &zookeeper, ["--topic", topic], &options);
            move || {
                old.stop();
                old.lines()
            }
        });
        leaving_zookeeper::both_modes_at_once_lose_nothing(&cluster);
    }
}

mod on_2_3_1 {
    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn rejects_the_broker() {
        let text = "supports LeaveGroup v0-v2, this client supports v3-v3";
        super::assert_rejected(super::KafkaVersion::V2_3_1, text);
    }
}

mod on_0_9_0_1 {
    #[test]
    fn rejects_the_broker() {
        let text = "does not support JoinGroup, this client supports v5-v5";
        super::assert_rejected(super::KafkaVersion::V0_9_0_1, text);
    }
}

fn assert_rejected(version: KafkaVersion, text: &str) {
    let cluster = version.start(1);
    let config = broker_config(&cluster.servers(), GROUP).build().unwrap();
    let error = kafka_zk_consumer::ConsumerConnector::connect(config).unwrap_err();
    let advice = "use zookeeper.connect (--zookeeper) instead of bootstrap.servers before Kafka 2.4, \
                with offsets.storage=kafka and dual.commit.enabled=false if the group has its offsets in Kafka, \
                or start kzc dev-cluster with --kafka-version 4.4";
    assert_eq!(
        error.to_string(),
        format!("{advice}: broker {} {text}", cluster.address(0))
    );
}

fn run_scenarios(cluster: &mut impl Coordinators) {
    macro_rules! run {
        ($($scenario:ident,)*) => {
            $(broker_groups::$scenario(cluster);)*
        };
    }
    operations::manages_a_group_without_zookeeper(cluster);
    for_broker_groups!(run);
}

/// Restores our export with `kafka-consumer-groups`, and its export with `kzc`.
fn exchange_offset_files(node: &KRaftNode) {
    node.create(TOPIC, 2);
    for partition in 0..2 {
        produce_batches(node.servers(), TOPIC, partition, 0..9);
    }
    let kzc = Operator::of_brokers(&node.servers());
    let java = |words: &str, csv: &str| ConsumerGroupCommand::run(&node.address(), words, csv);
    // Both tools put the second name in quotes.
    let (groups, options) = ("a b,\"c", "--group a --group b,\"c");
    kzc.import("a", "orders,0,1\norders,1,2");
    kzc.import("b,\"c", "orders,0,3\norders,1,4");
    let rewind = || kzc.import(groups, "orders,0,0\norders,1,0");
    let export = format!("--reset-offsets {options} --all-topics --to-current --export --dry-run");
    let theirs = java(&export, "");
    let sorted = |text: &str| BTreeSet::from_iter(text.split_whitespace().map(str::to_owned));
    assert_eq!(sorted(&kzc.groups(&export)), sorted(&theirs));

    let ours = ["a", groups].map(|it| kzc.groups(&format!("export-offsets {it} --csv")));
    let import = "--reset-offsets --from-file offsets.csv --execute";
    rewind();
    java(&format!("{import} --group a"), &ours[0]);
    assert_eq!(kzc.offsets(groups), ["1", "2", "0", "0"]);
    rewind();
    java(&format!("{import} {options}"), &ours[1]);
    assert_eq!(kzc.offsets(groups), ["1", "2", "3", "4"]);
    rewind();
    kzc.import("", &theirs);
    assert_eq!(kzc.offsets(groups), ["1", "2", "3", "4"]);
}

/// Two groups commit offset 40, the log is cut at 10 and grows to 70, and the other client takes each group over.
fn hand_over_across_an_unclean_election(node: &KRaftNode) {
    // The coordinator must be the broker that keeps running.
    node.create("__consumer_offsets", 1);
    let [mut leader, mut follower] = thread::scope(|scope| {
        let starts = [2, 3].map(|id| scope.spawn(move || node.add_broker(id)));
        starts.map(|start| start.join().unwrap())
    });
    wait_until(LIMIT, "a topic on both brokers", || {
        node.open().create_assigned_topic(TOPIC, &[&[2, 3]]).is_ok()
    });
    let ours = |group| run_job_on(broker_config(&node.servers(), group), TOPIC);
    let java = |group, count| {
        let properties = [("group.id", group)];
        let mut java =
            ConsoleConsumer::start_without_zookeeper(&node.address(), TOPIC, &properties);
        java.wait_for_lines(count, LIMIT);
        java.stop();
        java.lines()
    };
    produce_batches(leader.servers(), TOPIC, 0, 0..10);
    follower.stop();
    produce_batches(leader.servers(), TOPIC, 0, 10..40);
    assert_eq!(ours("ours-first").0, values(0, 0..40));
    assert_eq!(java("java-first", 40), values(0, 0..40));
    leader.stop();
    follower.restart();
    produce_batches(follower.servers(), TOPIC, 0, 100..160);

    let (read, events) = ours("java-first");
    assert_eq!(read, values(0, 100..160));
    let is_report = |it: &Event| {
        matches!(
            it,
            Event::LogTruncated {
                from: 40,
                to: 10,
                ..
            }
        )
    };
    assert!(events.iter().any(is_report), "{events:?}");
    assert_eq!(java("ours-first", 60), values(0, 100..160));
}

fn mix_with_classic_protocol(cluster: &impl Coordinators) {
    let key = "partition.assignment.strategy";
    // With the default of 3 s, each rebalance would take that long.
    let heartbeat = ("heartbeat.interval.ms", "200");
    let round_robin = (key, "org.apache.kafka.clients.consumer.RoundRobinAssignor");
    assert!(mix(cluster, "java-range", "range", &[heartbeat]));
    assert!(mix(
        cluster,
        "java-roundrobin",
        "roundrobin",
        &[heartbeat, round_robin]
    ));

    let group = BrokerGroup::start(cluster, "java-sticky");
    let sticky = (
        key,
        "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
    );
    let java = start_java(cluster, &group, &[sticky]);
    wait_for_single_owners(&group, &java, &["java"]);
    let connector = connect(group.config("a"));
    let error = connector
        .create_message_stream(group.name)
        .err()
        .unwrap()
        .to_string();
    assert!(
        error.contains("(code 23)") && error.contains(key),
        "{error}"
    );
    assert_eq!(connector.stats().rebalance_failures, 1);
    group.stop();
}

fn mix_with_consumer_protocol(cluster: &impl Coordinators) {
    assert!(!mix(
        cluster,
        "java-consumer",
        "range",
        &[("group.protocol", "consumer")]
    ));
}

/// Changes the members ten times with our leader, and ten times after it has left. Returns whether Java took over.
pub(crate) fn mix(
    cluster: &impl Coordinators,
    name: &'static str,
    strategy: &str,
    properties: &[(&str, &str)],
) -> bool {
    let group = BrokerGroup::start(cluster, name);
    let join = |id| {
        group.join_with(
            id,
            connect(
                group
                    .config(id)
                    .set("partition.assignment.strategy", strategy),
            ),
        )
    };
    let change_members = |java: &ConsoleConsumer| {
        wait_for_single_owners(&group, java, &["a", "java"]);
        for _ in 0..5 {
            let guest = join("b");
            wait_for_single_owners(&group, java, &["a", "b", "java"]);
            guest.leave();
            wait_for_single_owners(&group, java, &["a", "java"]);
        }
    };
    let has_led = |java: &mut ConsoleConsumer| java.process().log().contains("Finished assignment");
    let leader = join("a");
    let mut java = start_java(cluster, &group, properties);
    change_members(&java);
    assert!(!has_led(&mut java));
    leader.leave();
    wait_for_single_owners(&group, &java, &["java"]);
    describe_java(
        cluster,
        &group,
        properties.contains(&("group.protocol", "consumer")),
    );
    let follower = join("a");
    change_members(&java);

    cluster.grow(name, 5);
    produce_first(cluster.servers(), name, 4);
    let (journal, mut written) = group.stop();
    written.push(1);
    wait_until(LIMIT, "all messages", || {
        // The tool also prints advice.
        let lines = java.lines().into_iter().filter(|line| !line.contains(' '));
        missing(
            &[&numbers(lines), &numbers(journal_values(&journal))],
            &written,
        )
        .is_empty()
    });
    follower.leave();
    has_led(&mut java)
}

/// Checks `kzc groups` for a group whose only member is Java's.
fn describe_java(cluster: &impl Coordinators, group: &BrokerGroup, is_kip_848: bool) {
    let (kzc, name) = (Operator::of_brokers(&cluster.servers()), group.name);
    let reset = format!("reset-offsets {name} --all-topics --to-earliest --execute");
    kzc.groups(&format!("check {name} --wait 120"));
    let group_type = if is_kip_848 { "consumer" } else { "classic" };
    let list = kzc.groups(&format!("list {name}"));
    assert_eq!(columns(&list, &[1, 2, 3]), ["1 4 0"]);
    let json = kzc.groups(&format!("list {name} --json"));
    assert!(
        json.contains(&format!("\"type\":\"{group_type}\"")),
        "{json}"
    );
    kzc.reports(&reset, 1, " on 127.0.0.1");
    kzc.reports(&format!("delete {name} --execute"), 1, " on 127.0.0.1");
}

pub(crate) fn start_java(
    cluster: &impl Coordinators,
    group: &BrokerGroup,
    properties: &[(&str, &str)],
) -> ConsoleConsumer {
    let common = [("group.id", group.name), ("metadata.max.age.ms", "500")];
    ConsoleConsumer::start_without_zookeeper(
        &cluster.servers()[0],
        group.name,
        &[properties, &common].concat(),
    )
}

/// Waits until a new message of each partition is delivered exactly once, and each of `members` gets one.
#[track_caller]
pub(crate) fn wait_for_single_owners(
    group: &BrokerGroup,
    java: &ConsoleConsumer,
    members: &[&str],
) {
    let receivers = |(partition, number): (i32, i64)| {
        let ours = group.journal.deliveries().into_iter();
        let ours = ours.filter(|it| (it.partition, it.number) == (partition, number));
        let value = numbered(partition, number);
        let theirs = java.lines().into_iter().filter(|line| *line == value);
        ours.map(|it| it.member)
            .chain(theirs.map(|_| String::from("java")))
            .collect::<Vec<_>>()
    };
    wait_until(LIMIT, &format!("single owners among {members:?}"), || {
        let next: Vec<(i32, i64)> = (0..).zip(group.producer.sent()).collect();
        for (partition, number) in &next {
            wait_until(LIMIT, "a later message", || {
                !receivers((*partition, number + 1)).is_empty()
            });
        }
        let mut owners: Vec<String> = next.into_iter().flat_map(receivers).collect();
        let count = owners.len();
        owners.sort();
        owners.dedup();
        count == 4 && owners == members
    });
}
