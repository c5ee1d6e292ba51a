//! The help of `kzc consume`.

use super::scene::{EACH_STORAGE, Scene, Setup};
use super::{Row, between, check};
use crate::kit::*;

const ROWS: &[Row] = &[
    Row {
        label: "the example replays both attempts of a job",
        setups: &[Setup::ZooKeeper],
        cause: help,
        advice: "| kzc consume --ranges -",
        follow: |scene, text| {
            let start = "kzc consume --topic orders --group nightly";
            let attempt = format!("{start}{}", between(text, start, "\n  cat "));
            let replay = between(text, "\n  cat ", "\n");
            // The clock does not advance, as for a quick retry, or for two workers that one scheduler starts.
            scene.read(&format!(
                "export ZOOKEEPER=$ZK
                date() {{ command date --date 2026-12-24T03:00 \"$@\"; }}
                {attempt} --max-messages 10 >first
                {attempt} >second
                cat {replay}"
            ))
        },
        delivers: 0..40,
    },
    Row {
        label: "a service of a group needs no --from-beginning",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.cluster.set_log_start(TOPIC, 0, 20).unwrap();
            help(scene)
        },
        advice: "That is the default with --group or --exit-at-end, unless",
        follow: |scene, _| scene.read("consume --max-messages 20"),
        delivers: 20..40,
    },
    Row {
        label: "a preview in a group with offsets",
        setups: EACH_STORAGE,
        cause: |scene| scene.run("consume --no-commit --max-messages 5; kzc consume --help"),
        advice: "The next run reads the same messages again,",
        follow: |scene, _| scene.read("job"),
        delivers: 10..40,
    },
    Row {
        label: "a preview in a new group",
        setups: EACH_STORAGE,
        cause: |scene| {
            scene.run("consume --group new --no-commit --max-messages 5; kzc consume --help")
        },
        advice: "The next run reads the same messages again,",
        follow: |scene, _| scene.read("job --group new"),
        delivers: 0..40,
    },
];

#[test]
fn advice_of_the_help_loses_no_message() {
    check(ROWS);
}

fn help(scene: &mut Scene) -> String {
    scene.run("kzc consume --help")
}
