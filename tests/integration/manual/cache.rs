//! A cache of a whole topic. Its program prints each value, and `full` between its two phases.

use std::ops::Range;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};
use kafka_zk_consumer::embedded::ConnectionFault;

use super::trial::{BATCH, Disk, MESSAGES, STARTS, Trial, expire_sessions};
use crate::members::old_logs::{OldCluster, Past, timed_message};
use crate::members::*;
use crate::support::{LIMIT, wait_for, wait_until};

/// The values with which each trial begins.
const FIRST: Range<i64> = STARTS[0]..STARTS[0] + MESSAGES;

/// The last of them in each partition, which the second phase repeats.
const LAST: [i64; 2] = [STARTS[1] - 1, FIRST.end - 1];

#[test]
fn a_cache_is_full_only_after_a_large_backlog() {
    // The backlog takes hundreds of fetches, and the other partition only a few.
    let mut trial = Trial::new("cache", "fetch.message.max.bytes=4096");
    let backlog = 10_000..40_000;
    for start in backlog.clone().step_by(100) {
        write(&trial, 1, start..start + 100);
    }
    let _cache = trial.start(Disk::Free);
    assert_full_with(&trial, FIRST.chain(backlog));
    assert_follows(&trial, 2, [LAST[0], 39_999]);
}

#[test]
fn a_cache_of_a_topic_without_messages_is_full() {
    for version in [V0_8_2, V4_4] {
        let mut trial = Trial::on(version, "cache", "");
        trial.cluster.replace(TOPIC, 2);
        let _cache = trial.start(Disk::Free);
        assert_full_with(&trial, []);
        assert_follows(&trial, 2, []);
    }
}

#[test]
fn a_cache_fills_from_logs_that_end_without_a_message() {
    for version in [V2_3, V4_4] {
        let mut trial = Trial::on(version, "cache", "isolation.level=read_committed");
        let cluster = &trial.cluster;
        // Partition 0 ends with an aborted transaction, 1 with a gap of compaction, and 2 is empty.
        cluster.add_partitions(TOPIC, 10).unwrap();
        let id = cluster.begin_transaction().unwrap();
        cluster
            .produce_in_transaction(id, TOPIC, 0, [timed_message("-1", 0)])
            .unwrap();
        cluster.abort_transaction(id).unwrap();
        let gap = FIRST.end - BATCH..FIRST.end;
        let mut values = Vec::from_iter(FIRST.start..gap.start);
        cluster.compact(TOPIC, 1, gap).unwrap();
        let mut last = vec![LAST[0], FIRST.end - BATCH - 1];
        for (partition, past) in (3..).zip(Past::ALL) {
            let value = |offset| i64::from(partition) * 1000 + offset;
            let log = cluster.fill(&orders(partition), past, |it| value(it).to_string());
            values.extend(log.messages.iter().map(|it| value(it.0)));
            last.extend(log.messages.last().map(|it| value(it.0)));
        }

        let _cache = trial.start(Disk::Free);
        assert_full_with(&trial, values);
        assert_follows(&trial, 10, last);
    }
}

#[test]
fn writes_between_the_phases_arrive_once() {
    // The cache can share its file with a service or a job.
    for keys in [
        "auto.offset.reset=largest",
        "auto.commit.enable=false",
        "stop.at.end=true\nfail.on.data.loss=true",
    ] {
        let mut trial = Trial::on(V2_3, "cache", keys);
        trial.cluster.add_partitions(TOPIC, 3).unwrap();
        // The job has noted its ends, and the service has not started. Partition 1 stays quiet.
        let _cache = trial.start_held();
        write(&trial, 0, 10..20);
        write(&trial, 2, 20..30);
        trial.release();
        assert_full_with(&trial, FIRST);
        assert_follows(&trial, 3, (10..30).chain(LAST));
    }
}

#[test]
fn a_quiet_cache_notices_an_unclean_election() {
    let mut trial = Trial::on(V2_3, "cache", "");
    let _cache = trial.start(Disk::Free);
    let is_following = || phases(&trial).is_some_and(|[_, followed]| followed == LAST);
    wait_until(LIMIT, "the first fetch of the service", is_following);
    trial.cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    trial.cluster.truncate(TOPIC, 1, FIRST.end - BATCH).unwrap();
    write(&trial, 1, 100..200);
    trial.cluster.heal(0).unwrap();
    assert_follows(&trial, 2, (100..200).chain(LAST));
}

#[test]
fn an_unclean_election_during_the_fill_skips_nothing() {
    let cut = FIRST.end - BATCH;
    // The new log ends before, at, or after the old one.
    for written in [100..110, 100..100 + BATCH, 100..200] {
        let mut trial = Trial::on(V2_3, "cache", "");
        let _cache = start_held_in_partition_1(&mut trial);
        trial.cluster.truncate(TOPIC, 1, cut).unwrap();
        write(&trial, 1, written.clone());
        trial.release();
        assert_full_with(&trial, STARTS[1]..FIRST.end);
        assert_follows(&trial, 2, written.chain(STARTS[1]..cut));
    }
}

#[test]
fn a_cache_outlasts_the_deletion_of_its_last_message() {
    for is_compacted in [false, true] {
        let mut trial = Trial::on(V2_3, "cache", "");
        let _cache = start_held_in_partition_1(&mut trial);
        write(&trial, 1, 100..110);
        let cluster = &trial.cluster;
        if is_compacted {
            cluster.compact(TOPIC, 1, STARTS[1]..FIRST.end).unwrap();
        } else {
            cluster.set_log_start(TOPIC, 1, FIRST.end).unwrap();
        }
        trial.release();
        assert_full_with(&trial, STARTS[1]..FIRST.end);
        assert_follows(&trial, 2, 100..110);
    }
}

#[test]
fn a_cache_that_cannot_fill_fails_and_is_never_full() {
    let mut trial = Trial::new("cache", "");
    trial.cluster.corrupt(TOPIC, 0, STARTS[0] + 60).unwrap();
    trial.run(Disk::Free, false);
    assert_eq!(phases(&trial), None);
}

#[test]
fn each_start_of_a_cache_gets_the_whole_topic() {
    // The file names a group that has read everything, and would start at the end without one.
    let mut trial = Trial::new("cache", "auto.offset.reset=largest");
    let member = connect(steady_config(&trial.cluster, GROUP).stop_at_end(true));
    member.create_message_stream(TOPIC).unwrap().for_each(drop);
    let await_copies = |trial: &Trial, copies| {
        let all = FIRST.chain(LAST).flat_map(|it| vec![it; copies]);
        let mut all = Vec::from_iter(all);
        all.sort_unstable();
        wait_until(LIMIT, "full caches", || trial.numbers() == all);
    };

    let caches = [trial.start_held(), trial.start_held()];
    expire_sessions(&trial.cluster);
    trial.release();
    await_copies(&trial, 2);
    drop(caches);
    let _restarted = trial.start(Disk::Free);
    await_copies(&trial, 3);
}

/// Empties partition 0, so that the first line proves that the job has fetched the other one.
fn start_held_in_partition_1(trial: &mut Trial) -> KilledOnDrop {
    trial.cluster.set_log_start(TOPIC, 0, STARTS[1]).unwrap();
    trial.start_held()
}

fn write(trial: &Trial, partition: i32, values: Range<i64>) {
    let values = values.map(|it| it.to_string());
    trial.cluster.produce(TOPIC, partition, values).unwrap();
}

/// Returns the sorted values before and after the line `full`.
fn phases(trial: &Trial) -> Option<[Vec<i64>; 2]> {
    let lines = trial.lines();
    let full = lines.iter().position(|it| it == "full")?;
    Some([&lines[..full], &lines[full..]].map(|lines| {
        let mut values = Vec::from_iter(lines.iter().filter_map(|it| it.parse::<i64>().ok()));
        values.sort_unstable();
        values
    }))
}

#[track_caller]
fn assert_full_with(trial: &Trial, values: impl IntoIterator<Item = i64>) {
    let [filled, _] = wait_for(LIMIT, "a full cache", || phases(trial));
    assert_eq!(filled, Vec::from_iter(values));
}

/// Writes its number to each partition, and asserts that the second phase gets only those and `others`.
#[track_caller]
fn assert_follows(trial: &Trial, partitions: i32, others: impl IntoIterator<Item = i64>) {
    let numbers = 0..i64::from(partitions);
    for (partition, number) in (0..).zip(numbers.clone()) {
        write(trial, partition, number..number + 1);
    }
    let followed = wait_for(LIMIT, "the last messages", || {
        let [_, followed] = phases(trial)?;
        let has_all = numbers.clone().all(|it| followed.contains(&it));
        has_all.then_some(followed)
    });
    assert_eq!(followed, Vec::from_iter(numbers.chain(others)));
}
