//! A worker waits for the lock of another one, but not forever.

use std::fs::{self, File};
use std::time::Duration;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V4_4};
use rustix::fs::{FlockOperation, flock};
use rustix::process::Signal;

use super::fixture::Archive;
use crate::kit::*;
use crate::kzc::running::Running;
use crate::support::*;

#[test]
fn a_lock_without_progress_is_ignored() {
    let archive = Archive::new(V0_8_2, 2, 3);
    let _lock = lock_partition_0(&archive);
    let (status, _, stderr) = archive.run(&["--property", "stop.wait.ms=300"]);
    assert!(
        status == 0 && stderr.contains("taking over orders/0"),
        "{stderr}"
    );
    assert_eq!(archive.offsets(0), [0, 1, 2]);
}

#[test]
fn a_signal_ends_the_wait_with_a_failure() {
    let archive = Archive::new(V0_8_2, 2, 3);
    let _lock = lock_partition_0(&archive);
    let mut worker = start_until_it_waits(&archive);
    assert_eq!(worker.signal(Signal::TERM), 1);
    assert!(worker.stderr().contains("interrupted by a signal"));
    assert_eq!(
        [archive.offsets(0), archive.offsets(1)],
        [vec![], vec![0, 1, 2]]
    );
}

#[test]
fn a_waiting_worker_reports_the_loss_that_another_records() {
    let archive = Archive::new(V0_8_2, 2, 3);
    let lock = lock_partition_0(&archive);
    let mut worker = start_until_it_waits(&archive);
    archive.cluster.set_log_start(TOPIC, 0, 2).unwrap();
    assert_eq!(archive.run(&["--property", "stop.wait.ms=300"]).0, 1);
    drop(lock);
    assert_eq!(worker.end(), 1);
    assert!(worker.stderr().contains("lost: offsets 0 to 1 of orders/0"));
    assert_eq!(archive.offsets(0), [2]);
}

#[test]
fn a_topic_that_is_replaced_during_the_wait_is_not_read() {
    let archive = Archive::new(V0_8_2, 2, 3);
    let lock = lock_partition_0(&archive);
    let mut worker = start_until_it_waits(&archive);
    archive.cluster.delete_topic(TOPIC).unwrap();
    archive.cluster.create_topic(TOPIC, 2, 1).unwrap();
    archive.add(0, 10..20);
    drop(lock);
    assert_eq!(worker.end(), 1);
    assert!(worker.stderr().contains("was replaced during the run"));
    assert_eq!(archive.offsets(0), [0; 0]);
}

#[test]
fn a_worker_succeeds_after_a_suspension_beyond_its_timer() {
    let archive = Archive::new(V4_4, 1, 3);
    let slow = |time| {
        archive
            .cluster
            .slow_remote_reads(TOPIC, 0, 3, time)
            .unwrap()
    };
    slow(LIMIT);
    let words = archive.words(&["--property", "stop.wait.ms=1000"]);
    let mut worker = Running::start(&Vec::from_iter(words.iter().map(|it| &**it)));
    let lock = archive.root.join("_kzc/orders/0/lock");
    wait_until(LIMIT, "a read", || {
        fs::read(&lock).is_ok_and(|it| !it.is_empty())
    });
    worker.0.signal(Signal::STOP);
    slow(Duration::ZERO);
    archive.run(&["--property", "stop.wait.ms=1100"]);
    assert_eq!(worker.signal(Signal::CONT), 0);
    assert_eq!(archive.offsets(0), [0, 1, 2]);
}

#[test]
fn the_next_run_repeats_the_loss_of_a_killed_one() {
    let archive = Archive::new(V0_8_2, 2, 0);
    archive.succeed(&[]);
    (0..2).for_each(|it| archive.add(it, 0..3));
    archive.cluster.set_log_start(TOPIC, 1, 2).unwrap();
    let (lock, loss) = (
        lock_partition_0(&archive),
        "lost: offsets 0 to 1 of orders/1",
    );
    let mut killed = start_until_it_waits(&archive);
    killed.wait_for_error(loss);
    drop((killed, lock));
    let (status, _, stderr) = archive.run(&[]);
    assert!(status == 1 && stderr.contains(loss), "{stderr}");
    assert_eq!(archive.succeed(&[]), 0);
}

#[test]
fn staged_files_of_killed_runs_are_freed_or_named() {
    let archive = Archive::new(V0_8_2, 1, 3);
    archive.succeed(&[]);
    let staging = archive.root.join("_kzc/orders/0/tmp");
    fs::write(staging.join("notes.part"), "").unwrap();
    let paths = ["a-0.part", "a-1.part", "b-0.part", "b.draft"]
        .map(|it| staging.join(format!("0000000001-{it}")));
    paths.iter().for_each(|it| fs::write(it, "lines").unwrap());
    let lock = lock_partition_0(&archive);
    archive.refuse(&[], 0, "");
    drop(lock);
    let (status, _, stderr) = archive.run(&[]);
    assert!(status == 0 && stderr.contains("b-0.part stays"), "{stderr}");
    assert_eq!(paths.map(|it| it.exists()), [false, false, true, true]);
    assert!(staging.join("notes.part").exists());
}

#[test]
fn a_replaced_topic_does_not_stop_the_rest_of_its_wave() {
    let archive = Archive::new(V0_8_2, 2, 3);
    let create = || {
        archive.cluster.create_topic("others", 1, 1).unwrap();
        archive.cluster.produce("others", 0, ["a"]).unwrap();
    };
    create();
    // One lock for both topics releases them in the same round.
    let (lock, state) = (lock_partition_0(&archive), archive.root.join("_kzc"));
    fs::create_dir_all(state.join("others/0")).unwrap();
    fs::hard_link(state.join("orders/0/lock"), state.join("others/0/lock")).unwrap();
    let words = archive.words(&["--whitelist", "o.*"]);
    let mut worker = Running::start(&Vec::from_iter(words.iter().map(|it| &**it)));
    worker.wait_for_error("waiting for the worker");
    archive.cluster.delete_topic("others").unwrap();
    create();
    drop(lock);
    assert_eq!((worker.end(), archive.offsets(0)), (1, vec![0, 1, 2]));
}

fn lock_partition_0(archive: &Archive) -> File {
    let folder = archive.root.join("_kzc/orders/0");
    fs::create_dir_all(&folder).unwrap();
    let file = File::create(folder.join("lock")).unwrap();
    flock(&file, FlockOperation::LockExclusive).unwrap();
    file
}

fn start_until_it_waits(archive: &Archive) -> Running {
    let words = archive.words(&[]);
    let worker = Running::start(&Vec::from_iter(words.iter().map(|it| &**it)));
    wait_until(LIMIT, "the file of partition 1", || {
        archive.files().len() == 1
    });
    worker
}
