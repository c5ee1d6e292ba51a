//! A real migration to KRaft, with the two plans of docs/leaving_zookeeper.md.

use std::io;
use std::ops::Range;

use crate::kit::*;
use crate::support::*;

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn early_and_late_groups_read_each_message_once_on_3_9_2() {
    let mut cluster = MigratingCluster::start();
    let (zookeeper, servers) = (cluster.connect_string(), [cluster.address()]);
    let kzc = Operator::of_brokers(&servers);
    for topic in [TOPIC, "bills"] {
        change(&cluster, topic, 1, |it| it.create_topic(topic, 1));
        write(&cluster, topic, 0, 0..10);
    }
    let old = |group| {
        let config = zookeeper_config(&zookeeper, group).zookeeper_session_timeout(LIMIT / 2);
        config.consumer_timeout(None)
    };
    assert_eq!(run_job_on(old("late"), "bills").0, values(0, 0..10));
    let late = InProcess::join(old("late"), TOPIC, 1);
    let dual = old("early").set("offsets.storage", "kafka");
    let dual = dual
        .dual_commit_enabled(true)
        .offsets_commit_max_retries(100);
    let early = InProcess::join(dual, TOPIC, 1);

    // Members in ZooKeeper work while a broker is registered there.
    cluster.enter_migration();
    write(&cluster, TOPIC, 0, 10..20);
    wait_until(LIMIT, "both groups", || early.count() + late.count() == 40);
    wait_until(LIMIT, "a commit", || {
        early.connector.commit_offsets().is_ok()
    });
    let mut of_early = early.leave();
    let new = broker_config(&servers, "early").consumer_timeout(None);
    let early = InProcess::join(new.set("metadata.max.age.ms", "1000"), TOPIC, 1);

    cluster.move_broker();
    cluster.finalise();
    wait_for_text(&late.connector, "moved to KRaft");
    change(&cluster, TOPIC, 2, |it| it.add_partitions(TOPIC, 2));
    write(&cluster, TOPIC, 0, 20..30);
    write(&cluster, TOPIC, 1, 0..30);
    change(&cluster, "bills", 0, |it| it.delete_topic("bills"));
    change(&cluster, "bills", 1, |it| it.create_topic("bills", 1));
    write(&cluster, "bills", 0, 0..15);
    wait_until(LIMIT, "the early group", || early.count() >= 40);
    of_early.extend(early.leave());
    assert_eq!(numbers(of_early), each(2, 0, 30));

    let mut of_late = late.leave();
    let copy = format!(
        "reset-offsets late --property zookeeper.connect={zookeeper} --all-topics --from-storage zookeeper --execute"
    );
    let table = kzc.reports(&copy, 1, "the offsets of bills are not copied");
    assert_eq!(columns(&table, &[1, 2, 3]), ["orders 0 20", "orders 1 0"]);
    kzc.groups("reset-offsets late --topic bills --to-earliest --execute");
    let new = broker_config(&servers, "late").set("auto.offset.reset", "largest");
    of_late.extend(run_job_on(new.clone(), TOPIC).0);
    assert_eq!(numbers(of_late), each(2, 0, 30));
    assert_eq!(run_job_on(new, "bills").0, values(0, 0..15));
}

/// Repeats a request until the broker reports this number of partitions. The cluster may have no controller yet.
#[track_caller]
fn change(
    cluster: &MigratingCluster,
    topic: &str,
    partitions: usize,
    request: impl Fn(&mut BrokerConnection) -> io::Result<()>,
) {
    let open = || BrokerConnection::open(&cluster.address()).unwrap();
    let mut is_accepted = false;
    wait_until(LIMIT, "a change of a topic", || {
        is_accepted = is_accepted || request(&mut open()).is_ok();
        open().leaders(topic).unwrap_or_default().len() == partitions
    });
}

#[track_caller]
fn write(cluster: &MigratingCluster, topic: &str, partition: i32, numbers: Range<i32>) {
    let values = values(partition, numbers);
    let messages = Vec::from_iter(values.iter().map(|it| (None, it.as_bytes())));
    wait_until(LIMIT, "a leader", || {
        let mut broker = BrokerConnection::open(&cluster.address()).unwrap();
        broker.produce(topic, partition, &messages).is_ok()
    });
}
