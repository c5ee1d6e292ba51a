//! Runs the shell blocks of the manual on logs with a past.

mod lost_end;
mod old_topic;
mod outputs;
mod recipe;
mod variants;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};

use crate::support::assert_none;
use old_topic::{ALICE, ALL, DAY, FROM_DAY};
use recipe::{Recipe, blocks, check};

const PAGES: [&str; 12] = [
    README,
    GUARANTEES,
    KZC,
    JOBS,
    ARCHIVE,
    MIGRATION,
    LEAVING,
    COPYING,
    PRODUCTION,
    COMPATIBILITY,
    TOUR,
    TROUBLESHOOTING,
];
const README: &str = "README.md";
const GUARANTEES: &str = "docs/guarantees.md";
const KZC: &str = "docs/kzc.md";
const JOBS: &str = "docs/jobs.md";
const ARCHIVE: &str = "docs/archive.md";
const MIGRATION: &str = "docs/migration.md";
const LEAVING: &str = "docs/leaving_zookeeper.md";
const COPYING: &str = "docs/copying.md";
const PRODUCTION: &str = "docs/production.md";
const COMPATIBILITY: &str = "docs/reference/compatibility.md";
const TOUR: &str = "docs/tour.md";
const TROUBLESHOOTING: &str = "docs/troubleshooting.md";
const EXPORT_ORDERS: &str = "docs/examples/export_orders.sh";
const LOST_LOG: &str = "docs/examples/lost_log.sh";

/// The blocks that cannot run here: the page, a part of the block, and the reason.
#[rustfmt::skip]
const NOT_RUN: [(&str, &str, &str); 8] = [
    (README, "--example threads", "installs packages; tests/run.sh runs the example"),
    (README, "tests/run.sh", "runs this test"),
    (README, "cargo install", "installs a program, and listens on fixed ports"),
    (GUARANTEES, "reset-offsets", "needs a log that has lost its end; lost_end.rs runs it"),
    (COMPATIBILITY, "apt-get", "installs packages; tests/run.sh --all-brokers builds for that target"),
    (ARCHIVE, "group by all", "needs DuckDB; real/manual_queries.rs runs it"),
    (ARCHIVE, "new_files", "needs DuckDB; real/manual_queries.rs runs it"),
    (ARCHIVE, "value::int", "needs DuckDB; real/manual_queries.rs runs it"),
];

/// Starts a member of `readers`, and waits until it has committed the last message.
const MEMBER: &str =
    "kzc consume --config consumer.properties --group readers --topic orders >/dev/null &
    trap \"kill $!; wait\" EXIT
    until kzc groups describe readers $CLUSTER | grep -E ' 6 +[34] '; do sleep 0.1; done";

/// Leaves `readers` at offset 2 of each partition.
const STOPPED: &str =
    "kzc groups reset-offsets readers $CLUSTER --topic orders --to-offset 2 --execute";

/// The messages from offset 2 on.
const REST: &str = "0.2 1.2 1.3 1.4 3.2 3.3 4.2 4.3 4.4 6.2 \
    0.2423 0.2500 0.2523 0.2600 1.2423 1.2500 1.2523 1.2600 \
    3.2423 3.2500 3.2523 3.2600 4.2423 4.2500 4.2523 4.2600";

/// Appends the values [`NEW`] to three partitions.
const ARRIVALS: &str =
    "for it in 0 2 4; do echo $it.9 | kzc produce $CLUSTER --topic orders --partition $it; done";
const NEW: &str = "0.9 2.9 4.9";

const ARCHIVED: &str = "kzc archive data/kafka $CLUSTER --topic orders";

/// Runs an export, and a second one that fails just before the first publishes its file.
const OVERLAPPING_EXPORTS: &str = "rm data/*; umask 022
    kzc() { command kzc \"$@\" && (kzc() { false; }; export -f kzc; ! bash recipe 2>mail); }
    export -f kzc
    bash recipe; cat data/*; ls -l data/* | cut -c 1-10; ls data/*";

/// Sends SIGTERM to an export that has written its lines.
const KILLED_EXPORT: &str = "rm data/*
    kzc() { command kzc \"$@\" && kill $$; }
    export -f kzc
    bash recipe 2>mail || echo $?; grep -o 'export failed' mail; ls data";

/// Replaces rclone by a function for which the bucket is the folder `bucket`.
const RCLONE: &str = r#"rclone() {
        local source=${*: -2:1} target=${*: -1}
        mkdir -p "${target#s3:}" && cp -rf "$source/." "${target#s3:}"
        [ "$1" = copy ] || find "$source" -type f -delete
    }
    export -f rclone"#;

/// Runs the block while a file of the archive is cut, which must move nothing, and then restores that file.
const CUT_FILE: &str = "file=$(ls data/kafka/orders/0-*); mv $file whole; head -c 20 whole >$file
    bash recipe && exit 1
    test ! -e bucket; mv -f whole $file";

#[test]
fn each_block_is_run_or_listed() {
    let all = [
        readme(),
        consuming(),
        with_jq(),
        groups(),
        jobs(),
        archive(),
        migration(),
        tour(),
    ];
    let run = all.iter().flatten().map(|it| (it.page, it.part));
    let listed = NOT_RUN.iter().map(|it| (it.0, it.1));
    let known = Vec::from_iter(
        run.chain(listed)
            .map(|(page, part)| recipe::block(page, part)),
    );
    let mut unknown = Vec::from_iter(PAGES.into_iter().flat_map(blocks));
    unknown.retain(|it| !known.contains(it));
    assert_none(
        &unknown,
        "give each block a Recipe with its expected output, or add it to NOT_RUN with the reason",
    );
}

#[test]
fn the_readme_and_consume_print_the_right_messages() {
    check([readme(), consuming()].concat());
}

#[test]
fn the_readme_uses_the_address_of_dev_cluster() {
    // `kzc dev-cluster` listens on 127.0.0.1, so it starts even if a Kafka listens on ::1.
    assert!(
        !recipe::block(README, "seq 10").contains("localhost"),
        "write 127.0.0.1, because localhost can lead to the reader's own Kafka on ::1"
    );
}

#[test]
#[cfg_attr(not(feature = "real-brokers"), ignore = "needs jq")]
fn jq_selects_messages_by_key() {
    check(with_jq());
}

#[test]
fn groups_continue_at_the_right_messages() {
    check(groups());
}

#[test]
fn jobs_print_the_right_messages() {
    check(jobs());
}

#[test]
fn archives_hold_the_right_messages() {
    check(archive());
}

#[test]
fn migrated_groups_continue_at_the_right_messages() {
    check(migration());
}

#[test]
fn the_tour_resets_to_both_ends_of_the_log() {
    check(tour());
}

fn readme() -> Vec<Recipe> {
    let values = format!("{ALL} 1 2 3 4 5 6 7 8 9 10");
    vec![
        Recipe::new(README, "seq 10")
            .after("grep -v '^archived 45 messages ' out; kzc archive data --print --topic orders | values")
            .prints(&format!("{values} {values}")),
    ]
}

fn consuming() -> Vec<Recipe> {
    vec![
        Recipe::new(KZC, "--topic orders --exit-at-end\n```").prints(ALL),
        Recipe::new(KZC, "--no-group")
            .before("echo auto.offset.reset=largest >>consumer.properties")
            .prints(ALL),
        // Each partition has fewer than ten messages.
        Recipe::new(KZC, "--offset -2")
            .before("sed -i 's/--offset -2/--offset -10/' recipe")
            .prints(ALL),
        Recipe::new(KZC, "--max-messages 2").prints(&format!("{ALL} ---")),
        Recipe::new(KZC, "1 --json")
            .after("values <out")
            .prints("0.0"),
        Recipe::new(KZC, "line.separator")
            .after("cat value.bin; echo /end")
            .prints("0.2/end"),
        Recipe::new(KZC, "--key-separator")
            .after("read_all orders --print key,value | grep -v '[.]' | tr '\t' :")
            .prints("alice:tea bob:milk alice:cake"),
        // The value and its tombstone must be in one partition.
        Recipe::new(KZC, r#""value":null"#)
            .before("echo alice:1 | kzc produce $CLUSTER --topic orders --key-separator : --partitioner murmur2")
            .after(r#"read_all orders --json | grep alice | grep -v '[.]2600' >found
                cut -d, -f2 found | uniq | wc -l; grep -o '"value":[^,}]*' found"#)
            .prints(r#"1 "value":"1" "value":null"#),
        Recipe::new(COPYING, "--topic copy")
            .after("read_all copy --print partition,value | sed -E 's/^(.)\t(\\1)/\\2/'")
            .prints(ALL),
        Recipe::new(KZC, "dev-cluster")
            .on(&[V0_8_2])
            .after("column 2")
            .prints("0 1"),
        Recipe::new(TROUBLESHOOTING, "kzc perf")
            .after("tail -n 1 out | cut -d, -f5")
            .prints("35"),
    ]
}

fn with_jq() -> Vec<Recipe> {
    vec![Recipe::new(KZC, "jq -r").prints(ALICE)]
}

fn groups() -> Vec<Recipe> {
    vec![
        Recipe::new(KZC, "groups describe")
            .before(STOPPED)
            .after("column 3")
            .prints("0 1 2 3 4 5 6"),
        Recipe::new(KZC, "--progress")
            .before(MEMBER)
            .after("cat out >&2"),
        Recipe::new(KZC, "--by-duration")
            .before(STOPPED)
            .warns("no timestamps")
            .after("read_all orders --group readers")
            .prints(REST),
        Recipe::new(KZC, "--to-datetime")
            .on(&[V2_3])
            .after("read_all orders --group nightly")
            .prints(FROM_DAY),
        Recipe::new(KZC, "--to-datetime")
            .on(&[V4_4])
            .warns("no timestamps")
            .after("read_all orders --group nightly")
            .prints(&format!("{FROM_DAY} 5.0 5.1")),
        Recipe::new(KZC, "export-offsets")
            .before(STOPPED)
            .after("read_all orders --group copy")
            .prints(REST),
    ]
}

fn jobs() -> Vec<Recipe> {
    let day = Recipe::new(JOBS, "yesterday 00:00").prints(DAY);
    let day = day.warns("the start time is before the log");
    let cron = Recipe::new(EXPORT_ORDERS, "#!/bin/bash").prints(DAY);
    let cron = cron.after("cat out data/orders-2020-10-25.txt");
    vec![
        // The second run has only the new messages, and the third has nothing left.
        Recipe::new(JOBS, "--exit-at-end\n```")
            .after(&format!("cat out; {ARRIVALS}; bash recipe; bash recipe"))
            .prints(&format!("{ALL} {NEW}")),
        // The disk is full in the first night, and the third must keep the lines of the second.
        Recipe::new(JOBS, "MAILTO=")
            .before("ln -s /dev/full data/orders.txt; bash recipe && exit 1; rm data/orders.txt")
            .after(&format!(
                "{ARRIVALS}; bash recipe; cat out log data/orders.txt"
            ))
            .prints(&format!("{ALL} {NEW}")),
        day.clone().on(&[V2_3]),
        // The window of the next day continues in each partition.
        day.clone()
            .on(&[V2_3])
            .after("cat out; TODAY=2020-10-27 bash recipe")
            .prints(&format!("{DAY} 0.2600 1.2600 3.2600 4.2600")),
        day.on(&[V4_4]).warns("have no timestamps"),
        cron.clone().on(&[V2_3]),
        cron.clone().on(&[V4_4]).warns("have no timestamps"),
        cron.clone()
            .on(&[V2_3])
            .after(OVERLAPPING_EXPORTS)
            .prints(&format!("{DAY} -rw-r--r-- data/orders-2020-10-25.txt")),
        cron.clone()
            .on(&[V2_3])
            .after(KILLED_EXPORT)
            .prints("143 export failed"),
        // This day has not ended.
        cron.clone()
            .on(&[V2_3])
            .after("bash recipe 2020-10-26 2>mail || echo $?; head -n 1 mail; ls data/*")
            .prints("1 2020-10-26 has not ended data/orders-2020-10-25.txt"),
        // Retention may have deleted a part of that day.
        cron.on(&[V2_3])
            .after("bash recipe 2020-09-13 2>mail || echo $?; tail -n 1 mail | tr ' ' _; ls data/*")
            .prints(
                "1 export_failed;_repeat_it_with:_recipe_2020-09-13 data/orders-2020-10-25.txt",
            ),
        // The ranges exclude the messages that arrive later.
        Recipe::new(JOBS, "--ranges-out")
            .after(&format!("cat out; {ARRIVALS}; tail -n 1 recipe | bash"))
            .prints(&format!("{ALL} {ALL} {ALL}")),
    ]
}

fn archive() -> Vec<Recipe> {
    vec![
        Recipe::new(ARCHIVE, "--by-day")
            .warns("without a usable timestamp")
            .after("kzc archive data/kafka --print --topic orders | values")
            .prints(ALL),
        Recipe::new(ARCHIVE, "--verify\n```")
            .before(ARCHIVED)
            .after("cut -d' ' -f1-3 out")
            .prints("verified 35 messages"),
        // In the second night, the files of the first have moved.
        Recipe::new(ARCHIVE, "rclone")
            .on(&[V2_3])
            .before(&format!("{ARCHIVED}; {RCLONE}; {CUT_FILE}"))
            .after(&format!(
                "echo 7 | kzc produce $CLUSTER --topic orders; {ARCHIVED} >&2; bash recipe >&2
                find data/kafka/orders -type f; kzc archive bucket --print --topic orders | values"
            ))
            .prints(&format!("{ALL} 7")),
        Recipe::new(COPYING, "--topic restored")
            .before(ARCHIVED)
            .after("read_all restored")
            .prints(ALL),
        Recipe::new(ARCHIVE, "_until-")
            .before(ARCHIVED)
            .after(&format!(
                "{ARCHIVED} --quiet
                for it in data/kafka data/kafka/_until-*; do kzc archive $it --print --topic orders | values; done"
            ))
            .prints(&format!("{ALL} {ALL}")),
    ]
}

fn migration() -> Vec<Recipe> {
    vec![
        Recipe::new(MIGRATION, "--wait 60")
            .before(MEMBER)
            .after("grep '^readers  *orders' out | tr -s ' ' | cut -d' ' -f3")
            .prints("0 1 2 3 4 5 6"),
        Recipe::new(LEAVING, "--zookeeper $ZOOKEEPER --all-topics")
            .on(&[V0_8_2, V2_3])
            .before(STOPPED)
            .after(
                "read_all orders --group readers --property offsets.storage=kafka --property dual.commit.enabled=false",
            )
            .prints(REST),
        Recipe::new(LEAVING, "zookeeper.connect=$ZOOKEEPER")
            .on(&[V4_4])
            .before(&STOPPED.replace("$CLUSTER", "--zookeeper $ZOOKEEPER"))
            .after("read_all orders --group readers")
            .prints(REST),
        Recipe::new(COPYING, "move_topic.sh")
            .on(&[V2_3])
            .before(&STOPPED.replace("readers", "billing audit"))
            .after("CLUSTER=\"--bootstrap-server $NEW_BROKERS\"; read_all orders --group billing")
            .prints(REST),
    ]
}

fn tour() -> Vec<Recipe> {
    vec![
        // The script starts its own cluster.
        Recipe::new(LOST_LOG, "#!/bin/bash")
            .on(&[V0_8_2])
            .warns("offset 20 of orders/0 is outside the log")
            .after(
                "tail -n +20 out; grep -o 'continuing at [0-9]*' log | cut -d' ' -f3 | paste -sd,",
            )
            .prints("20 new-1 new-2 new-3 0,3"),
    ]
}
