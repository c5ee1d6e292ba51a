//! Follows the advice around the blocks: with a consumer's file, another storage, or a second attempt.

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};

use super::old_topic::{ALL, DAY, FROM_DAY};
use super::recipe::{Recipe, check, quoted};
use super::{ARCHIVE, COPYING, EXPORT_ORDERS, JOBS, KZC, REST, STOPPED};

/// Makes the group of `consumer.properties` ignore offsets in ZooKeeper.
const ONLY_IN_KAFKA: &str =
    "printf '%s\\n' offsets.storage=kafka dual.commit.enabled=false >>consumer.properties";

/// Reads the rest of a group's messages. With `largest`, it prints nothing if the group has no offsets.
const CONTINUE: &str = "kzc consume --consumer.config consumer.properties --topic orders --exit-at-end \
                        --property auto.offset.reset=largest";

/// Runs an export whose sync prints the file that it gets, and then fails.
const UNSYNCED_EXPORT: &str = "rm data/*
    sync() { cat \"$1\"; false; }
    export -f sync
    bash recipe 2>mail || echo $?; ls data";

/// Replays two attempts of a job in a group, alone and together with the overlapping ranges of the block.
const REPLAYED_ATTEMPTS: &str = "
    attempt() { head -n 1 recipe | sed \"s/run.csv/$* --group nightly/\" | bash >/dev/null; }
    attempt first.csv --max-messages 10; attempt second.csv
    mv run.csv whole.csv
    cat first.csv second.csv >run.csv; tail -n 1 recipe | bash
    cat whole.csv >>run.csv; tail -n 1 recipe | bash";

#[test]
fn no_group_reads_all_and_leaves_the_group_alone() {
    check(vec![
        Recipe::new(KZC, "--no-group")
            .on(&[V0_8_2, V4_4])
            .before(STOPPED)
            .after(&format!("cat out; {CONTINUE}"))
            .prints(&format!("{ALL} {REST}")),
    ]);
}

#[test]
fn a_second_attempt_with_no_group_copies_all() {
    let consume = "consume --config consumer.properties --topic orders --no-group";
    // The first attempt reads all messages, and sends none.
    let before = format!(
        "sed -i 's/consume.*--topic orders/{consume}/' recipe
        sed 's/kzc produce.*/cat >unsent/' recipe | bash; test -s unsent"
    );
    check(vec![
        Recipe::new(COPYING, "--topic copy")
            .on(&[V0_8_2, V4_4])
            .before(&before)
            .after("read_all copy")
            .prints(ALL),
    ]);
}

#[test]
fn a_new_group_gets_offsets_in_the_storage_of_its_file() {
    check(vec![
        Recipe::new(KZC, "--to-datetime")
            .on(&[V2_3])
            .before(ONLY_IN_KAFKA)
            .after(&format!("{CONTINUE} --group nightly"))
            .prints(FROM_DAY),
        Recipe::new(KZC, "export-offsets")
            .on(&[V0_8_2, V2_3])
            .before(&format!(
                "{ONLY_IN_KAFKA}; {}",
                STOPPED.replace("$CLUSTER", "--config consumer.properties")
            ))
            .after(&format!("{CONTINUE} --group copy"))
            .prints(REST),
    ]);
}

#[test]
fn a_day_whose_sync_fails_gets_no_file() {
    let export = Recipe::new(EXPORT_ORDERS, "#!/bin/bash").on(&[V2_3]);
    check(vec![
        export.after(UNSYNCED_EXPORT).prints(&format!("{DAY} 1")),
    ]);
}

#[test]
fn the_ranges_of_all_attempts_replay_each_message_once() {
    let ranges = Recipe::new(JOBS, "--ranges-out").on(&[V0_8_2, V4_4]);
    check(vec![
        ranges
            .after(REPLAYED_ATTEMPTS)
            .prints(&format!("{ALL} {ALL}")),
    ]);
}

#[test]
fn an_archive_without_its_start_option_gets_added_topics() {
    // Only the first run has the option, and its filter does not match `orders` yet.
    let before = format!(
        "sed 's/--topic orders/--whitelist copy {} 2020-10-26Z/' recipe | bash
        sed -i \"s/--topic orders/--whitelist 'copy|orders'/\" recipe",
        quoted(ARCHIVE, "--from-time")
    );
    check(vec![
        Recipe::new(ARCHIVE, "--by-day")
            .on(&[V2_3])
            .before(&before)
            .warns("without a usable timestamp")
            .after("kzc archive data/kafka --print --topic orders | values")
            .prints(ALL),
    ]);
}
