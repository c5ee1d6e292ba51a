//! Another worker, the user or a signal acts between two operations of a run.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;
use rustix::io::Errno;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::stepped_run::SteppedRun;
use crate::kit::*;
use crate::kzc::archive::fixture::Archive;

#[test]
fn a_waiting_worker_publishes_the_file_of_a_killed_one() {
    let archive = Archive::new(V4_4, 1, 3);
    let mut killed = SteppedRun::until(&archive, &[], "link .receipt");
    let waiting = start_until_it_waits(&archive);
    killed.advance_to("rename");
    drop(killed);
    waiting.ends_with(0, "");
    archive.assert_holds(0..3);
}

#[test]
fn a_receipt_that_is_damaged_during_the_wait_fails_the_run() {
    let archive = Archive::new(V4_4, 1, 3);
    let owner = SteppedRun::until(&archive, &[], "link .receipt");
    let waiting = start_until_it_waits(&archive);
    owner.ends_with(0, "");
    fs::write(archive.receipt(0), "").unwrap();
    waiting.ends_with(1, "0.receipt is damaged");
    assert_eq!(archive.offsets(0), [0, 1, 2]);
}

/// The winner is killed before it reads a message. The messages are from the days 0, 7 and 14.
#[test]
fn two_first_runs_use_the_start_that_is_stored_first() {
    let later = ["--from-time", "1970-01-05"];
    for (loser, winner, status, offsets) in [
        (&later[..], &[][..], 0, &[0, 1, 2][..]),
        (&[], &later, 0, &[1, 2]),
        (&[], &["--by-day"], 2, &[]),
    ] {
        println!("loser {loser:?}, winner {winner:?}");
        let archive = Archive::new(V4_4, 1, 0);
        archive.add_days(0, 3, 100);
        let run = SteppedRun::until(&archive, loser, "link /start");
        drop(SteppedRun::until(&archive, winner, "link .start"));
        run.ends_with(status, "");
        archive.assert_holds(offsets.iter().copied());
    }
}

#[test]
fn first_runs_of_two_topics_both_list_their_start() {
    let archive = Archive::new(V4_4, 1, 3);
    archive.cluster.create_topic("others", 1, 1).unwrap();
    let run = SteppedRun::until(&archive, &[], "link +0.start");
    archive.succeed(&["--topic", "others"]);
    run.ends_with(0, "");
    assert_eq!(archive.succeed(&[]), 0);
    archive.assert_holds(0..3);
}

/// The second worker does not see the lock, as on a file system without locks.
#[test]
fn a_worker_whose_files_another_has_deleted_succeeds() {
    for (pattern, error, other_commits) in [
        ("sync .part", None, false),
        ("sync .part", Some(Errno::IO), true),
        ("link .receipt", None, true),
    ] {
        println!("{pattern}, error {error:?}, other_commits {other_commits}");
        let archive = Archive::new(V4_4, 1, 3);
        let mut run = SteppedRun::until(&archive, &["--json"], pattern);
        fs::remove_file(archive.root.join("_kzc/orders/0/lock")).unwrap();
        if other_commits {
            assert_eq!(archive.run(&[]).0, 0);
        } else {
            drop(SteppedRun::until(&archive, &[], "create .probe"));
        }
        if let Some(error) = error {
            run.fail(error);
        }
        let mut run = run.release();
        let summary: Value = run.lines().next().unwrap().unwrap().parse().unwrap();
        assert_eq!(run.end(), 0, "{summary}");
        assert_eq!(summary["messages"], if other_commits { 0 } else { 3 });
        archive.assert_holds(0..3);
    }
}

#[test]
fn a_file_that_appears_during_the_run_is_not_repeated() {
    for ending in ["jsonl.zst", "jsonl.gz", "jsonl"] {
        let archive = Archive::new(V4_4, 1, 3);
        let run = SteppedRun::until(&archive, &[], "create .part");
        let name = format!("orders/0-00000000000000000000.{ending}");
        fs::create_dir(archive.root.join(TOPIC)).unwrap();
        fs::write(archive.root.join(&name), "restored").unwrap();
        run.ends_with(1, &format!("{name} is missing"));
        assert_eq!(fs::read(archive.root.join(&name)).unwrap(), b"restored");
        assert!(archive.files() == [name] && !archive.receipt(0).exists());
    }
}

#[test]
fn a_file_that_is_moved_away_during_a_check_is_not_unknown() {
    let archive = Archive::new(V4_4, 1, 3);
    archive.succeed(&[]);
    fs::write(archive.root.join("orders/upload"), "").unwrap();
    let words = ["archive", archive.root.to_str().unwrap(), "--verify"];
    let mut check = SteppedRun::of_words(&archive, &words);
    fs::remove_file(check.advance_to("find /upload").path).unwrap();
    check.ends_with(0, "");
}

/// Two partitions have new messages, and the third only needs a comparison.
#[test]
fn a_signal_commits_the_staged_messages_and_fails_the_run() {
    let archive = Archive::new(V4_4, 3, 1);
    archive.succeed(&[]);
    (0..2).for_each(|it| archive.add(it, 1..3));
    let path = archive.root.with_file_name("summary.json");
    let more = ["--summary-json", path.to_str().unwrap()];
    let run = SteppedRun::until(&archive, &more, "create .part");
    run.signal(Signal::TERM);
    run.ends_with(1, "interrupted by a signal");
    let summary: Value = fs::read_to_string(path).unwrap().parse().unwrap();
    let found = ["ended_by", "messages", "files"].map(|it| &summary[it]);
    assert_eq!(json!(found), json!(["signal", 2, 1]));
    for partition in 0..3_u8 {
        let position = &summary["partitions"][usize::from(partition)]["position"];
        assert_eq!(*position, archive.offsets(partition.into()).len());
    }
    assert_eq!(archive.succeed(&[]), 2);
    archive.assert_holds(0..3);
    assert_eq!(archive.offsets(1), [0, 1, 2]);
}

#[test]
fn a_signal_before_the_comparison_is_no_success() {
    let archive = Archive::new(V4_4, 1, 3);
    archive.succeed(&[]);
    let run = SteppedRun::until(&archive, &[], "find .draft");
    run.signal(Signal::TERM);
    run.ends_with(1, "interrupted by a signal");
}

/// Returns a run that has found the lock busy, and watches the progress of its owner.
fn start_until_it_waits(archive: &Archive) -> SteppedRun {
    let mut run = SteppedRun::until(archive, &[], "create .probe");
    run.advance_to("create lock");
    run.advance_to("read lock");
    run
}
