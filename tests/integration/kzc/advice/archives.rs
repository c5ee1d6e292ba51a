//! The errors and the help of `kzc archive`. The user's command has `--from-group`, which skips ten messages.

use super::scene::{Scene, Setup};
use super::{Row, check};
use crate::kit::*;

const OLD_AND_NEW: &[Setup] = &[Setup::ZooKeeper, Setup::Broker];

/// A run without its folder and its start option.
const RUN: &str = "kzc archive --config consumer.properties --topic orders";

/// The arguments of the user's scheduled run.
const USUAL: &str = "data --from-group readers";

const ROWS: &[Row] = &[
    Row {
        label: "files have no receipts",
        setups: OLD_AND_NEW,
        cause: |scene| fail_after(scene, "rm -r data/_kzc"),
        advice: "move them all out of the archive and keep them, because a run stores again only what the log still \
                 has; omit --from-time and --from-group in that run",
        follow: |scene, text| {
            for name in archived_files(&scene.path().join("data")) {
                assert!(text.contains(&name), "{text}");
                scene.run(&format!("mv data/{name} ."));
            }
            archive(scene, "data")
        },
        delivers: 0..50,
    },
    Row {
        label: "the topic was created again",
        setups: OLD_AND_NEW,
        cause: |scene| {
            archive(scene, USUAL);
            scene.cluster.delete_topic(TOPIC).unwrap();
            scene.cluster.create_topic(TOPIC, 1, 1).unwrap();
            scene.produce(0, 100..150);
            scene.fail(&format!("{RUN} {USUAL}"))
        },
        advice: "; start the topic again",
        follow: |scene, text| {
            scene.run(text.lines().last().unwrap());
            archive(scene, USUAL)
        },
        delivers: 100..150,
    },
    Row {
        label: "another cluster",
        setups: &[Setup::Broker],
        cause: |scene| {
            archive(scene, USUAL);
            scene.replace_cluster();
            scene.fail(&format!("{RUN} {USUAL}"))
        },
        advice: "archive it to a new folder, without --from-time and --from-group",
        follow: |scene, _| archive(scene, "new"),
        delivers: 0..40,
    },
    Row {
        label: "other options",
        setups: &[Setup::Broker],
        cause: |scene| {
            archive(scene, USUAL);
            scene.fail(&format!("{RUN} {USUAL} --by-day"))
        },
        advice: "or use a new folder, without --from-time and --from-group",
        follow: |scene, _| archive(scene, "new --by-day"),
        delivers: 0..40,
    },
    Row {
        label: "a damaged run file without a backup",
        setups: OLD_AND_NEW,
        cause: |scene| fail_after(scene, "echo >data/_kzc/+0.start"),
        advice: "restore it from a backup, or use a new folder, without --from-time and --from-group",
        follow: |scene, _| archive(scene, "new"),
        delivers: 0..50,
    },
    Row {
        label: "a missing run file with a backup",
        setups: OLD_AND_NEW,
        cause: |scene| fail_after(scene, "mv data/_kzc/+0.start backup"),
        advice: "is missing; restore it from a backup, or use a new folder, without --from-time and --from-group",
        follow: |scene, _| {
            scene.run("cp backup data/_kzc/+0.start");
            archive(scene, USUAL)
        },
        delivers: 10..50,
    },
    Row {
        label: "the group is after the end of the log",
        setups: OLD_AND_NEW,
        cause: |scene| {
            scene.lose_the_end();
            scene.fail(&format!("{RUN} {USUAL}"))
        },
        advice: "which is 40; omit --from-group to begin at the oldest message",
        follow: |scene, _| archive(scene, "data"),
        delivers: 0..40,
    },
    Row {
        label: "the group has no offset of the topic",
        setups: &[Setup::Broker],
        cause: |scene| {
            scene.cluster.create_topic("other", 1, 1).unwrap();
            scene.run(
                "kzc groups reset-offsets new --config consumer.properties --topic other --to-earliest --execute",
            );
            scene.fail(&format!("{RUN} data --from-group new"))
        },
        advice: "it has none for orders; omit --from-group to begin at the oldest message",
        follow: |scene, _| archive(scene, "data"),
        delivers: 0..40,
    },
    Row {
        label: "a topic comes after the first run",
        setups: OLD_AND_NEW,
        cause: |scene| {
            scene.cluster.create_topic("other", 1, 1).unwrap();
            scene.run(
                "kzc archive data --config consumer.properties --topic other --from-time 0s
                kzc archive --help",
            )
        },
        advice: "applies only to a new archive, so a topic that comes later is stored whole.",
        follow: |scene, _| archive(scene, "data --topic other --from-time 0s"),
        delivers: 0..40,
    },
];

#[test]
fn advice_about_an_archive_loses_no_message() {
    check(ROWS);
}

/// Runs with `arguments`, which begin with the folder. Returns the numbers that this folder then has.
fn archive(scene: &Scene, arguments: &str) -> Vec<i64> {
    scene.run(&format!("{RUN} {arguments}"));
    let root = scene.path().join(arguments.split(' ').next().unwrap());
    let files = archived_files(&root).into_iter();
    let lines = files.flat_map(|it| archived_lines(&root.join(it)).unwrap());
    Vec::from_iter(lines.map(|it| it["value"].as_str().unwrap().parse().unwrap()))
}

/// Returns the error of the second run. Before that run, the group reads ten new messages, and `damage` happens.
fn fail_after(scene: &Scene, damage: &str) -> String {
    archive(scene, USUAL);
    scene.produce(0, 40..50);
    scene.run(&format!("job; {damage}"));
    scene.fail(&format!("{RUN} {USUAL}"))
}
