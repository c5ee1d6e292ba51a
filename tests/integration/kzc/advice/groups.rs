//! Errors, warnings and notes about a group.

use super::scene::{EACH_STORAGE, Scene, Setup};
use super::{Row, between, check};
use crate::kit::*;
use crate::support::ZooKeeperShell;

const ZNODE: &str = "/consumers/readers/offsets/orders/0";

const ROWS: &[Row] = &[
    Row {
        label: "remove an ignored bootstrap.servers",
        setups: &[Setup::ZooKeeper, Setup::Kafka],
        cause: add_bootstrap_servers,
        advice: "bootstrap.servers has no effect on a ZooKeeper group; remove it,",
        follow: |scene, _| scene.read("sed -i /^bootstrap.servers/d consumer.properties; job"),
        delivers: 15..40,
    },
    Row {
        label: "move the group of an ignored bootstrap.servers",
        setups: &[Setup::Migrating],
        cause: add_bootstrap_servers,
        advice: "or move the group as docs/leaving_zookeeper.md#from-zookeeper-to-brokers shows",
        follow: |scene, _| {
            scene.read(
                "printf '%s\\n' offsets.storage=kafka dual.commit.enabled=true >>consumer.properties
                consume --max-messages 5
                echo group.coordination=kafka >>consumer.properties
                consume --max-messages 5
                sed -i /^zookeeper.connect/d consumer.properties
                job",
            )
        },
        delivers: 15..40,
    },
    Row {
        label: "a broker is too old to coordinate",
        setups: &[Setup::Kafka],
        cause: |scene| {
            set_znode(scene, "40");
            scene.fail("kzc consume --bootstrap-server $BROKERS --group readers --topic orders")
        },
        advice: "use zookeeper.connect (--zookeeper) instead of bootstrap.servers before Kafka 2.4, \
                 with offsets.storage=kafka and dual.commit.enabled=false if the group has its offsets in Kafka",
        follow: |scene, _| {
            scene.read(
                "kzc consume --zookeeper $ZK --group readers --topic orders --exit-at-end \
                 --property offsets.storage=kafka --property dual.commit.enabled=false",
            )
        },
        delivers: 10..40,
    },
    Row {
        label: "copy a group whose unused znode is larger",
        setups: &[Setup::Kafka],
        cause: |scene| {
            set_znode(scene, "40");
            scene.fail("kzc groups export-offsets readers --zookeeper $ZK")
        },
        advice: "use the members' property file,",
        follow: |scene, _| copy_and_read(scene),
        delivers: 10..40,
    },
    Row {
        label: "copy a group whose unused offset in Kafka is larger",
        setups: &[Setup::ZooKeeper],
        cause: |scene| {
            scene.run(&format!("job {ONLY_IN_KAFKA}"));
            scene.fail("kzc groups export-offsets readers --zookeeper $ZK")
        },
        advice: "use the members' property file,",
        follow: |scene, _| copy_and_read(scene),
        delivers: 10..40,
    },
    Row {
        label: "copy from Kafka with only the address of a broker",
        setups: &[Setup::Migrating],
        cause: |scene| {
            scene.run(
                "kzc groups reset-offsets readers --bootstrap-server $BROKERS --topic orders --to-offset 5 --execute",
            );
            scene.fail(&format!("{COPY_FROM} kafka --bootstrap-server $BROKERS"))
        },
        advice: "to copy with --from-storage kafka, pass --zookeeper instead of --bootstrap-server;",
        follow: |scene, _| scene.read(&format!("{COPY_FROM} kafka --zookeeper $ZK >plan; job")),
        delivers: 5..40,
    },
    Row {
        label: "copy from ZooKeeper with only the address of a broker",
        setups: &[Setup::Migrating],
        cause: |scene| {
            scene.fail(&format!(
                "{COPY_FROM} zookeeper --bootstrap-server $BROKERS"
            ))
        },
        advice: "to copy with --from-storage zookeeper, pass --bootstrap-server, and set zookeeper.connect with --property",
        follow: |scene, _| {
            scene.read(&format!(
                "{COPY_FROM} zookeeper --bootstrap-server $BROKERS --property zookeeper.connect=$ZK >plan
                kzc consume --bootstrap-server $BROKERS --group readers --topic orders --exit-at-end"
            ))
        },
        delivers: 10..40,
    },
    Row {
        label: "ignore the offsets in the other storage",
        setups: &[Setup::ZooKeeper],
        cause: |scene| scene.with_largest().fail(&format!("job {ONLY_IN_KAFKA}")),
        advice: "to ignore them and start at the oldest message, set auto.offset.reset=smallest",
        follow: |scene, _| {
            scene.read(&format!(
                "echo auto.offset.reset=smallest >>consumer.properties
                job {ONLY_IN_KAFKA}"
            ))
        },
        delivers: 0..40,
    },
    Row {
        label: "a znode is not a number",
        setups: &[Setup::ZooKeeper],
        cause: |scene| {
            set_znode(scene, "1O");
            scene.fail("job --property stop.wait.ms=200")
        },
        advice: "; correct its znode",
        follow: |scene, _| {
            set_znode(scene, "10");
            scene.read("job")
        },
        delivers: 10..40,
    },
    Row {
        label: "retention has passed the offset of a stopped service",
        setups: EACH_STORAGE,
        cause: describe_after_retention,
        advice: "a member of this library continues at the oldest message;",
        follow: |scene, _| scene.with_largest().read("consume --max-messages 20"),
        delivers: 20..40,
    },
    Row {
        label: "retention has passed the offset of another client",
        setups: EACH_STORAGE,
        cause: describe_after_retention,
        advice: "for another client, reset this partition with kzc groups reset-offsets and --to-earliest",
        follow: |scene, _| reset_and_read(scene),
        delivers: 20..40,
    },
    Row {
        label: "a job has committed the rest after expired messages",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.set_log_start(TOPIC, 0, 20).unwrap();
            scene.fail("job")
        },
        advice: "if the program has discarded those results, read again from offset 20",
        follow: |scene, _| {
            scene.read(
                "kzc groups reset-offsets --config consumer.properties --topic orders:0 --to-offset 20 --execute >plan
                job",
            )
        },
        delivers: 20..40,
    },
    Row {
        label: "a job has not committed the rest after expired messages",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.set_log_start(TOPIC, 0, 20).unwrap();
            scene.fail("job --no-commit")
        },
        advice: "run once with fail.on.data.loss=false (kzc: --fail-on-data-loss=false)",
        follow: |scene, _| scene.read("job --no-commit --fail-on-data-loss=false"),
        delivers: 20..40,
    },
    Row {
        label: "a job has passed over a log that has lost its end",
        setups: &[Setup::ZooKeeper],
        cause: |scene| {
            scene.lose_the_end();
            scene.with_largest().fail("job")
        },
        advice: "to read them, reset this partition with kzc groups reset-offsets and --to-earliest",
        follow: |scene, _| reset_and_read(scene),
        delivers: 0..40,
    },
    Row {
        label: "a group without an offset has passed over the backlog",
        setups: EACH_STORAGE,
        cause: skip_as_new_group,
        advice: "stop the group, and reset these partitions with kzc groups reset-offsets and --to-earliest",
        follow: |scene, _| reset_and_read(scene),
        delivers: 0..40,
    },
    Row {
        label: "a new group reads the backlog that another has passed over",
        setups: EACH_STORAGE,
        cause: skip_as_new_group,
        advice: "a named group that has committed keeps this start, so also choose a new group;",
        follow: |scene, _| scene.read("job --group newer --from-beginning"),
        delivers: 0..40,
    },
    Row {
        label: "a run without a group has passed over the backlog",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.run("sed -i /^group.id/d consumer.properties; job --property auto.offset.reset=largest 2>&1")
        },
        advice: "to read them, set auto.offset.reset=smallest, or pass --from-beginning to kzc consume;",
        follow: |scene, _| scene.read("job --from-beginning"),
        delivers: 0..40,
    },
    Row {
        label: "a chosen partition has passed over the backlog",
        setups: EACH_STORAGE,
        cause: |scene| scene.run("job --partition 0 --property auto.offset.reset=largest 2>&1"),
        advice: "to read them, set auto.offset.reset=smallest, or pass --from-beginning to kzc consume;",
        follow: |scene, _| scene.read("job --partition 0 --property auto.offset.reset=smallest"),
        delivers: 0..40,
    },
    Row {
        label: "a group that commits nothing has passed over the backlog",
        setups: EACH_STORAGE,
        cause: |scene| scene.with_largest().run("job --group new --no-commit 2>&1"),
        advice: "to read them, set auto.offset.reset=smallest, or pass --from-beginning to kzc consume;",
        follow: |scene, _| scene.read("job --group new --no-commit --from-beginning"),
        delivers: 0..40,
    },
    Row {
        label: "a group should start at an offset",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.add_partitions(TOPIC, 2).unwrap();
            scene.produce(1, 40..50);
            scene.fail("job --group readers --partition 0 --offset 5")
        },
        advice: "or --topic TOPIC:PARTITION --to-offset N; then run kzc consume --group without a start",
        follow: |scene, _| {
            scene.read(
                "kzc groups reset-offsets --config consumer.properties --topic orders:0 --to-offset 5 --execute >plan
                job --group readers",
            )
        },
        delivers: 5..50,
    },
    Row {
        label: "a new group should start at a time",
        setups: &[Setup::Kafka, Setup::Broker],
        cause: |scene| scene.fail("job --group new --from-time 6h"),
        advice: "run kzc groups reset-offsets once, with --execute, and either --topic TOPIC --to-datetime TIME",
        follow: |scene, _| {
            scene.read(
                "kzc groups reset-offsets new --config consumer.properties --topic orders --to-datetime 6h --execute >plan
                job --group new",
            )
        },
        delivers: 0..40,
    },
    Row {
        label: "a new group follows an option",
        setups: EACH_STORAGE,
        cause: |scene| scene.fail(&format!("kzc groups reset-offsets {TO_OFFSET_5} new")),
        advice: "to create the group, write its name first, as in `kzc groups reset-offsets GROUP --topic ...`",
        follow: |scene, _| {
            scene.read(&format!(
                "kzc groups reset-offsets new {TO_OFFSET_5} >plan; job --group new"
            ))
        },
        delivers: 5..40,
    },
    Row {
        label: "the leader lacks the stored epoch",
        setups: &[Setup::Broker],
        cause: |scene| {
            let write_in_new_epoch = || {
                scene.cluster.stop(0).unwrap();
                scene.cluster.restart(0).unwrap();
                scene.produce(0, 40..42);
            };
            write_in_new_epoch();
            scene.run("job");
            write_in_new_epoch();
            scene.cluster.compact(TOPIC, 0, 40..42).unwrap();
            scene.run("job 2>&1")
        },
        advice: "stop the group, and reset this partition with kzc groups reset-offsets and --to-earliest",
        follow: |scene, _| reset_and_read(scene),
        delivers: 0..42,
    },
    Row {
        label: "a job has read only its share",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.add_partitions(TOPIC, 2).unwrap();
            scene.produce(1, 40..60);
            scene.join(TOPIC);
            scene
                .with_largest()
                .fail("job --property auto.commit.enable=false")
        },
        advice: "if they are not workers of this job, use a new group, and remove any auto.offset.reset=largest",
        follow: |scene, _| scene.read("sed -i /largest/d consumer.properties; job --group new"),
        delivers: 0..60,
    },
    Row {
        label: "kzc has printed only a share",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.add_partitions(TOPIC, 2).unwrap();
            scene.produce(1, 40..60);
            scene.join(TOPIC);
            scene.fail("job --no-commit")
        },
        advice: "or read all messages without the group",
        follow: |scene, _| scene.read("job --no-group"),
        delivers: 0..60,
    },
    Row {
        label: "a script waits for the state Stable",
        setups: EACH_STORAGE,
        cause: |scene| scene.fail("kzc groups --describe --group readers --state"),
        advice: "to wait until each partition has an owner, run `kzc groups check --wait",
        follow: |scene, text| {
            let check = between(text, "run `", "`").replace("GROUP", "readers");
            let check = format!("{check} --config consumer.properties");
            scene.fail(&check.replace("--wait 60", "--wait 0"));
            scene.join(TOPIC);
            scene.run(&check);
            scene.leave();
            scene.read("job")
        },
        delivers: 10..40,
    },
    Row {
        label: "start the consumer of an unread topic",
        setups: EACH_STORAGE,
        cause: |scene| describe_with_reader_of(scene, "other"),
        advice: "no member reads orders, so totals exclude it; start its consumer,",
        follow: |scene, _| scene.read("job"),
        delivers: 10..40,
    },
    Row {
        label: "delete the offsets of an unread topic, and keep the others",
        setups: &[Setup::ZooKeeper, Setup::Broker],
        cause: |scene| describe_with_reader_of(scene, TOPIC),
        advice: "if the group will never read it again, delete its offsets with `kzc groups delete",
        follow: |scene, text| {
            let command = between(text, "delete its offsets with `", "`");
            scene.run(&format!("{command} --config consumer.properties --execute"));
            let left = scene.run("kzc groups describe --config consumer.properties");
            assert!(!left.contains("other"), "{left}");
            scene.leave();
            scene.read("job")
        },
        delivers: 10..40,
    },
    Row {
        label: "old brokers cannot delete the offsets of an unread topic",
        setups: &[Setup::Kafka],
        cause: |scene| {
            describe_with_reader_of(scene, TOPIC);
            scene.fail(
                "kzc groups delete readers --topic other --config consumer.properties --execute",
            )
        },
        advice: "to delete only the znodes, pass --zookeeper without the property file,",
        follow: |scene, _| {
            scene.run("kzc groups delete readers --topic other --zookeeper $ZK --execute");
            let left = scene.run("kzc groups describe --config consumer.properties");
            assert!(!left.contains("other"), "{left}");
            scene.leave();
            scene.read("job")
        },
        delivers: 10..40,
    },
    Row {
        label: "a look with the file of a group",
        setups: EACH_STORAGE,
        cause: |scene| scene.fail("kzc consume --config consumer.properties --topic orders"),
        advice: "pass --group readers to join it, or --no-group to leave it alone",
        follow: |scene, _| {
            let job = "kzc consume --config consumer.properties --topic orders --exit-at-end";
            assert_eq!(scene.read(&format!("{job} --no-group")).len(), 40);
            scene.read(&format!("{job} --group readers"))
        },
        delivers: 10..40,
    },
    Row {
        label: "correct a wrong deserializer",
        setups: EACH_STORAGE,
        cause: |scene| scene.fail(WITH_DESERIALIZER),
        advice: "; check the deserializer or formatter;",
        follow: |scene, _| scene.read(&WITH_DESERIALIZER.replace("Long", "String")),
        delivers: 10..40,
    },
    Row {
        label: "skip only the messages that a deserializer rejects",
        setups: &[Setup::ZooKeeper],
        cause: |scene| {
            let values = (40..50_i64).map(i64::to_be_bytes);
            scene.cluster.produce(TOPIC, 0, values).unwrap();
            scene.fail(WITH_DESERIALIZER)
        },
        advice: "to skip such messages, pass --skip-message-on-error",
        follow: |scene, _| scene.read(&format!("{WITH_DESERIALIZER} --skip-message-on-error")),
        delivers: 40..50,
    },
    Row {
        label: "plan a deletion without the property file",
        setups: &[Setup::Kafka],
        cause: |scene| scene.run("kzc groups delete readers --zookeeper $ZK 2>&1"),
        advice: "to delete them too, pass --property offsets.storage=kafka",
        follow: |scene, _| {
            scene.read(
                "kzc groups delete readers --zookeeper $ZK --property offsets.storage=kafka --execute >plan
                job",
            )
        },
        delivers: 0..40,
    },
    Row {
        label: "delete a group without the property file",
        setups: &[Setup::Kafka],
        cause: |scene| scene.run("kzc groups delete readers --zookeeper $ZK --execute 2>&1"),
        advice: "to read from the start instead, run `kzc groups reset-offsets readers",
        follow: |scene, text| {
            let command = between(text, "run `", "`");
            scene.read(&format!("{command} --zookeeper $ZK >plan; job"))
        },
        delivers: 0..40,
    },
];

const COPY_FROM: &str = "kzc groups reset-offsets readers --all-topics --execute --from-storage";

const TO_OFFSET_5: &str = "--config consumer.properties --topic orders --to-offset 5 --execute";

const ONLY_IN_KAFKA: &str = "--property offsets.storage=kafka --property dual.commit.enabled=false";

const WITH_DESERIALIZER: &str =
    "job --value-deserializer org.apache.kafka.common.serialization.LongDeserializer";

#[test]
fn advice_about_a_group_loses_no_message() {
    check(ROWS);
}

/// Reads five messages with both addresses in the file.
fn add_bootstrap_servers(scene: &mut Scene) -> String {
    scene
        .run("echo bootstrap.servers=$BROKERS >>consumer.properties; consume --max-messages 5 2>&1")
}

fn describe_after_retention(scene: &mut Scene) -> String {
    scene.cluster.set_log_start(TOPIC, 0, 20).unwrap();
    scene.run("kzc groups describe --config consumer.properties 2>&1")
}

/// Runs the first job of a new group with `largest`, and returns its log.
fn skip_as_new_group(scene: &mut Scene) -> String {
    scene
        .with_largest()
        .run("sed -i s/readers/new/ consumer.properties; job 2>&1")
}

fn reset_and_read(scene: &Scene) -> Vec<i64> {
    scene.read(
        "kzc groups reset-offsets --config consumer.properties --topic orders:0 --to-earliest --execute >plan
        job",
    )
}

/// Copies the offsets of `readers` as the manual shows, and reads in the copy.
fn copy_and_read(scene: &Scene) -> Vec<i64> {
    let page = include_str!("../../../../docs/kzc.md");
    scene.run(between(page, "in the same cluster:\n\n```bash", "```"));
    assert_eq!(scene.read("job").len(), 30);
    scene.read("job --group copy")
}

fn set_znode(scene: &Scene, data: &str) {
    let shell = ZooKeeperShell::connect(&scene.cluster.connect_string());
    shell.put(ZNODE, data).unwrap();
}

/// Gives the group an offset in the topic `other` too, and describes it while its only member reads `topic`.
fn describe_with_reader_of(scene: &mut Scene, topic: &str) -> String {
    scene.cluster.create_topic("other", 1, 1).unwrap();
    scene.run(
        "kzc groups reset-offsets --config consumer.properties --topic other --to-earliest --execute",
    );
    scene.join(topic);
    scene.run("kzc groups describe --config consumer.properties 2>&1")
}
