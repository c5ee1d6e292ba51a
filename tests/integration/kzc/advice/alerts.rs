//! The summaries in `docs/examples/alerts.yml`. A row causes the fault, but Prometheus does not evaluate the rule.

use super::scene::{EACH_STORAGE, Scene, Setup};
use super::{Row, between, check};
use crate::kit::*;

const ALERTS: &str = include_str!("../../../../docs/examples/alerts.yml");
const LEAVING: &str = include_str!("../../../../docs/leaving_zookeeper.md");

const ROWS: &[Row] = &[
    Row {
        label: "all replicas are down",
        setups: &[Setup::Replicated],
        cause: |scene| {
            scene.cluster.stop(0).unwrap();
            scene.produce(0, 40..50);
            scene.cluster.stop(1).unwrap();
            summary("cannot reach the leader")
        },
        advice: "start its replicas, beginning with the broker that stopped last",
        follow: |scene, _| {
            scene.cluster.restart(1).unwrap();
            scene.cluster.restart(0).unwrap();
            scene.read("job")
        },
        delivers: 10..50,
    },
    Row {
        label: "the brokers have moved to KRaft",
        setups: &[Setup::Migrating],
        cause: |_| summary("gets no metadata"),
        advice: "after a move to KRaft, follow docs/leaving_zookeeper.md#after-the-move-to-kraft",
        follow: |scene, _| {
            let (_, section) = LEAVING.split_once("## After the move to KRaft").unwrap();
            let copy = between(section, "```sh", "```");
            scene.run(&copy.replace("$ZOOKEEPER", "$ZK"));
            scene.read(
                "sed -i \"s/^zookeeper.connect=.*/bootstrap.servers=$BROKERS/\" consumer.properties; job",
            )
        },
        delivers: 10..40,
    },
    Row {
        label: "the log of a service with `largest` has lost its end",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.lose_the_end();
            skip_to_the_end(scene);
            summary("has lost messages")
        },
        advice: "stop the group, and reset that partition with \
                 `kzc groups reset-offsets` and --to-earliest",
        follow: reset_while_retention_continues,
        delivers: 25..40,
    },
    Row {
        label: "a service has no offset",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.run("sed -i s/readers/renamed/ consumer.properties");
            skip_to_the_end(scene);
            summary("may have skipped messages")
        },
        advice: "stop the group, reset them with `kzc groups reset-offsets` and --to-earliest, \
                 and remove any auto.offset.reset=largest",
        follow: |scene, text| {
            scene.run("sed -i /largest/d consumer.properties");
            reset_while_retention_continues(scene, text)
        },
        delivers: 25..40,
    },
];

#[test]
fn advice_of_an_alert_loses_no_message() {
    check(ROWS);
}

fn summary(part: &str) -> String {
    let mut summaries = ALERTS.lines().filter(|it| it.contains("summary:"));
    summaries.find(|it| it.contains(part)).unwrap().to_owned()
}

/// Runs a service with `largest` whose group has no valid offset, until it has stored the end of the log.
fn skip_to_the_end(scene: &mut Scene) {
    scene.with_largest();
    scene.join(TOPIC);
    scene.wait_for_position(40);
    scene.leave();
    assert_eq!(scene.run("job"), "");
}

/// The first messages expire between the reset and the restart, which must not skip the others.
fn reset_while_retention_continues(scene: &mut Scene, _: &str) -> Vec<i64> {
    scene.run(
        "kzc groups reset-offsets --config consumer.properties --topic orders:0 --to-earliest --execute",
    );
    scene.cluster.set_log_start(TOPIC, 0, 25).unwrap();
    scene.read("consume --max-messages 15")
}
