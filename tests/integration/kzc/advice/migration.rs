//! The steps of `docs/leaving_zookeeper.md` and `docs/copying.md` that have no block of their own.

use kafka_zk_consumer::embedded::BrokerVersion::V2_3;

use super::scene::Setup;
use super::{Row, between, check};
use crate::kit::*;

const PAGE: &str = include_str!("../../../../docs/leaving_zookeeper.md");
const MOVE_TOPIC: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/examples/move_topic.sh");

const ROWS: &[Row] = &[
    Row {
        label: "an idle partition has no znode",
        setups: &[Setup::Kafka],
        cause: |scene| {
            // The reset that began `readers` has written its znode too.
            scene.run("sed -i s/readers/idle/ consumer.properties");
            scene.run("consume --from-beginning --max-messages 10");
            let offsets = scene.run("kzc groups describe idle --zookeeper $ZK --json");
            assert!(offsets.contains(r#""zookeeper_offset":null"#), "{offsets}");
            PAGE.into()
        },
        advice: "Where `zookeeper_offset` is `null` or stays lower, copy the offset from Kafka,",
        follow: |scene, text| {
            let copy = between(text, "For partition 2, run `", "`");
            let copy = copy.replace("readers", "idle").replace(":2", ":0");
            scene.run(&copy.replace("$ZOOKEEPER", "$ZK"));
            scene.read("sed -i /^offsets.storage/s/kafka/zookeeper/ consumer.properties; job")
        },
        delivers: 10..40,
    },
    Row {
        label: "a log has lost its end before the move to KRaft",
        setups: &[Setup::Migrating],
        cause: |scene| {
            scene.lose_the_end();
            scene.produce(0, 40..45);
            let copy = between(PAGE, "the znodes can be outdated:\n\n   ```sh\n", "```");
            scene.fail(&copy.replace("$ZOOKEEPER", "$ZK"))
        },
        advice: "reset the group with --topic orders:0 --to-earliest",
        follow: |scene, text| {
            let options = between(text, "reset the group with ", "\n");
            scene.read(&format!(
                "kzc groups reset-offsets readers --bootstrap-server $BROKERS {options} --execute >plan
                kzc consume --bootstrap-server $BROKERS --group readers --topic orders --exit-at-end"
            ))
        },
        delivers: 0..45,
    },
    Row {
        label: "a group uses ZooKeeper on the new cluster",
        setups: &[Setup::ZooKeeper],
        cause: |_| include_str!("../../../../docs/copying.md").into(),
        advice: "write its `zookeeper.connect` in the second `echo` below,",
        follow: |scene, _| {
            let builder = quick_cluster().version(V2_3).topic(TOPIC, 1, 1);
            let new = builder.start().unwrap();
            let address = new.connect_string();
            scene.read(&format!(
                "echo zookeeper.connect={address} >new.properties
                '{MOVE_TOPIC}' consumer.properties new.properties orders readers >plan
                sed -i /^zookeeper.connect/d consumer.properties
                cat new.properties >>consumer.properties
                job"
            ))
        },
        delivers: 10..40,
    },
];

#[test]
fn advice_of_the_migration_loses_no_message() {
    check(ROWS);
}
