//! The plan "From ZooKeeper to brokers" of docs/leaving_zookeeper.md.

use std::thread;

use kafka_zk_consumer::configuration::GroupCoordination;
use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::scenarios::broker_groups::is_rejected_commit;
use crate::support::*;

/// `start_old` starts a member in ZooKeeper with a topic and properties. Its result stops it and returns its values.
pub(crate) fn migrates_and_rolls_back<Stop: FnOnce() -> Vec<String>>(
    cluster: &(impl Cluster + Coordinators),
    start_old: impl Fn(&str, &[(&str, &str)]) -> Stop,
) {
    let group = BrokerGroup::start(cluster, "moving");
    let original = [
        ("auto.offset.reset", "smallest"),
        ("group.id", group.name),
        ("auto.commit.interval.ms", "200"),
        ("zookeeper.session.timeout.ms", "30000"),
    ];
    let stop_old = start_old(group.name, &original);
    let shell = cluster.shell();
    wait_until(LIMIT, "an offset in ZooKeeper", || {
        let offset = shell.get("/consumers/moving/offsets/moving/0");
        offset.is_ok_and(|it| it.parse::<i64>().ok() >= Some(group.producer.sent()[0].max(10) - 5))
    });

    // Step 1
    let mut values = stop_old();
    let dual = [
        ("offsets.storage", "kafka"),
        ("dual.commit.enabled", "true"),
    ];
    // Kafka's console consumer refuses `smallest` in a group with offsets.
    let dual = [&original[1..], &dual].concat();
    let stop_old = start_old(group.name, &dual);
    group.wait_for_commits();

    Operator::of(cluster).groups("check moving --wait 60");
    let kzc = Operator::of_brokers(&cluster.servers());
    let offsets = kzc.offsets("moving");
    let has_offsets = Vec::from_iter(offsets.iter().map(|it| it != "-"));
    assert_eq!(has_offsets, [true; 4]);

    // Step 2
    let guarded = group
        .config("a")
        .zookeeper_connect(cluster.connect_string());
    let connector = connect(guarded.group_coordination(GroupCoordination::Kafka));
    let waiting = connector.clone();
    let joining = thread::spawn(move || streams(&waiting, "moving", 1));
    wait_for_event(
        &connector.events(),
        "wait for the old member",
        |event| matches!(event, Event::WaitingForZooKeeperMembers { members } if members.len() == 1),
    );
    group.wait_for_commits();
    assert!(!joining.is_finished());

    // Step 3
    values.extend(stop_old());
    wait_until(LIMIT, "the new member", || joining.is_finished());
    let member = Member::of(connector, "a", joining.join().unwrap(), &group.journal);
    group.wait_for_commits();

    kzc.groups("check moving --wait 60");

    // Step 4
    member.leave();
    let member = group.join("b");
    group.wait_for_commits();

    // Rollback
    member.leave();
    let stop_old = start_old(group.name, &dual);
    group.wait_for_commits();
    let (journal, written) = group.stop();
    let ends: Vec<Option<i64>> = written.iter().copied().map(Some).collect();
    wait_until(LIMIT, "the last commit", || {
        coordinated_offsets(&cluster.servers(), "moving", "moving", 4) == ends
    });
    let mut seen = numbers([values, stop_old(), journal_values(&journal)].concat());
    seen.values_mut()
        .for_each(|numbers| numbers.sort_unstable());
    let once = written.iter().map(|end| (0..*end).collect());
    assert_eq!(seen, (0..).zip(once).collect());
}

/// Replaces step 1 by a copy of the offsets, and rolls back in the same way.
pub(crate) fn stopped_group_migrates_and_rolls_back(cluster: &(impl Cluster + Coordinators)) {
    let (group, kzc) = (BrokerGroup::start(cluster, "copied"), Operator::of(cluster));
    let old = || {
        group.join_with(
            "old",
            connect(
                zookeeper_config(&cluster.connect_string(), group.name)
                    .zookeeper_session_timeout(LIMIT / 4)
                    .drain_timeout(LIMIT),
            ),
        )
    };
    let stop_and_copy = |member: Member, storage| {
        group.journal.wait_for_flow(4);
        member.leave();
        kzc.groups(&format!(
            "reset-offsets copied --all-topics --from-storage {storage} --execute"
        ));
    };
    stop_and_copy(old(), "zookeeper");
    stop_and_copy(group.join("new"), "kafka");
    let member = old();
    group.finish([member]).assert_without_repeats();
}

pub(crate) fn both_modes_at_once_lose_nothing(cluster: &(impl Cluster + Coordinators)) {
    let group = BrokerGroup::start(cluster, "mistake");
    let member = group.join_with("a", connect(group.config("a").auto_commit_enable(false)));
    group.wait_for_owners(&[&member]);
    member.connector.commit_offsets().unwrap();
    let committed = group.offsets();
    let config = config_in_kafka(&cluster.connect_string(), group.name).dual_commit_enabled(true);
    let old = InProcess::join(config.set("auto.commit.interval.ms", "100"), group.name, 1);
    wait_until(LIMIT, "repeated messages", || old.count() > 20);
    wait_for_event(
        &old.connector.events(),
        "rejected commit",
        is_rejected_commit,
    );
    old.connector.shutdown();
    assert_eq!(group.offsets(), committed);
    assert!(
        !cluster
            .shell()
            .exists("/consumers/mistake/offsets/mistake/0")
    );
    group.finish([member]).assert_without_repeats();
}
