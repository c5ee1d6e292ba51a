//! A failed disk operation never causes a wrong success, and the next run completes the archive.

use std::fs;

use kafka_zk_consumer::embedded::BrokerVersion::V4_4;
use rustix::io::Errno;

use super::stepped_run::{Operation, SteppedRun};
use crate::kit::*;
use crate::kzc::archive::fixture::Archive;
use crate::support::search_depth;

/// The start is offset 1, so a run that forgets it stores one message too many.
#[test]
fn each_operation_of_a_first_run_fails_in_turn() {
    let archive = Archive::new(V4_4, 1, 0);
    archive.add_days(0, 3, 100);
    let more = ["--from-time", "1970-01-05", "--max-file-bytes", "1"];
    search(&archive, &more, &[1, 2], None);
}

/// An earlier run was killed after its link. This one must publish that file, record a loss, and store the rest.
#[test]
fn each_operation_of_a_later_run_fails_in_turn() {
    let archive = Archive::new(V4_4, 1, 1);
    let mut killed = SteppedRun::until(&archive, &[], "link .receipt");
    killed.next();
    drop(killed);
    archive.add(0, 1..4);
    archive.cluster.set_log_start(TOPIC, 0, 2).unwrap();
    let loss = "lost: offsets 1 to 1 of orders/0";
    search(&archive, &["--whitelist", "o.*"], &[0, 2, 3], Some(loss));
}

#[test]
fn each_operation_of_a_check_or_a_restore_fails_in_turn() {
    let archive = Archive::new(V4_4, 1, 2);
    archive.succeed(&[]);
    for action in [&["--verify"][..], &["--print", "--topic", TOPIC]] {
        let root = archive.root.to_str().unwrap();
        let words = [&["archive", root, "--allow-moved"], action].concat();
        let start = || SteppedRun::of_words(&archive, &words);
        let output = |run: SteppedRun| {
            let mut run = run.release();
            let lines = Vec::from_iter(run.lines().map(Result::unwrap));
            (run.end(), lines)
        };
        let whole = output(start());
        assert_eq!(whole.0, 0);
        for number in 0..start().count() {
            let mut run = start();
            println!("{action:?} {:?}", run.nth(number).unwrap());
            run.fail(Errno::IO);
            let found = output(run);
            assert!(matches!(found.0, 1 | 3) || found == whole, "{found:?}");
        }
    }
}

#[test]
fn the_error_of_the_disk_decides_the_status_and_the_advice() {
    for (pattern, error, status, part) in [
        ("write .part", Errno::NOSPC, 1, "; free some space"),
        ("sync .part", Errno::DQUOT, 1, "; free some space"),
        ("create .part", Errno::MFILE, 1, "; lower --streams"),
        ("link .receipt", Errno::ROFS, 1, "; check the permissions"),
        // A file system may lack the sync of folders, but not that of files.
        ("sync /tmp", Errno::INVAL, 0, ""),
        ("sync .part", Errno::INVAL, 1, "cannot sync"),
        // NFS reports this once another worker has deleted the file.
        ("write .part", Errno::STALE, 0, ""),
        // The user has just removed the empty folder.
        ("rename", Errno::NOENT, 0, ""),
        ("create lock", Errno::ACCESS, 0, ""),
    ] {
        println!("{pattern}: {error}");
        let archive = Archive::new(V4_4, 1, 3);
        let mut run = SteppedRun::until(&archive, &[], pattern);
        run.fail(error);
        run.ends_with(status, part);
        assert_eq!(archive.offsets(0).len(), if status == 0 { 3 } else { 0 });
        assert_eq!(archive.run(&[]).0, 0);
        archive.assert_holds(0..3);
    }
}

#[test]
fn a_lasting_fault_fails_the_run_and_leaves_no_unused_file() {
    for (pattern, error, staged) in [
        ("write .part", Errno::NOSPC, 0),
        ("write .part", Errno::STALE, 0),
        // The file is committed, so it must stay.
        ("rename", Errno::IO, 1),
    ] {
        println!("{pattern}: {error}");
        let archive = Archive::new(V4_4, 1, 3);
        let mut run = SteppedRun::start(&archive, &[]);
        while run.any(|it| it.is(pattern)) {
            run.fail(error);
        }
        run.ends_with(1, "orders/0: cannot");
        assert_eq!((archive.files().len(), parts(&archive)), (0, staged));
        archive.succeed(&[]);
        archive.assert_holds(0..3);
    }
}

/// Each line is large enough for its own write, and the disk is full only for the first.
#[test]
fn a_failed_write_in_the_middle_of_a_file_commits_nothing() {
    let (archive, more) = (Archive::new(V4_4, 1, 0), ["--compression", "none"]);
    let values = vec!["x".repeat(150_000); 2];
    archive.cluster.produce(TOPIC, 0, values).unwrap();
    let mut run = SteppedRun::until(&archive, &more, "write .part");
    run.fail(Errno::NOSPC);
    run.ends_with(1, "; free some space");
    archive.assert_holds([]);
    assert_eq!(archive.succeed(&more), 2);
    archive.assert_holds(0..2);
}

/// NFS repeats a request whose response is lost, and then reports that the name exists.
#[test]
fn a_link_that_fails_after_its_effect_counts() {
    let archive = Archive::new(V4_4, 1, 3);
    let mut run = SteppedRun::start(&archive, &[]);
    while let Some(link) = run.find(|it| it.is("link")) {
        fs::hard_link(link.source, link.path).unwrap();
    }
    run.ends_with(0, "");
    archive.assert_holds(0..3);
}

#[test]
fn a_report_that_cannot_be_recorded_is_repeated() {
    let (archive, filter) = (Archive::new(V4_4, 1, 0), ["--whitelist", "o.*"]);
    archive.cluster.create_topic("others", 1, 1).unwrap();
    archive.succeed(&filter);
    archive.cluster.delete_topic("others").unwrap();
    archive.cluster.set_log_start(TOPIC, 0, 2).unwrap();
    let mut run = SteppedRun::start(&archive, &filter);
    for pattern in ["remove .unreported", "create /deleted"] {
        run.advance_to(pattern);
        run.fail(Errno::IO);
    }
    run.ends_with(1, "the next run repeats this report");
    let (status, _, stderr) = archive.run(&filter);
    for part in ["lost: offsets 0 to 1 of orders/0", "others was deleted"] {
        assert!(status == 1 && stderr.contains(part), "{stderr}");
    }
    assert_eq!(archive.succeed(&filter), 0);
}

#[test]
fn a_leftover_that_cannot_be_freed_only_causes_a_warning() {
    let archive = Archive::new(V4_4, 1, 3);
    drop(SteppedRun::until(&archive, &[], "sync .part"));
    let mut run = SteppedRun::until(&archive, &[], "remove .part");
    run.fail(Errno::IO);
    run.ends_with(0, "0/tmp stay: cannot remove");
    archive.assert_holds(0..3);
    assert_eq!(parts(&archive), 0);
}

/// Fails each operation of a run in turn, each time in a copy of the present folder.
/// `cargo test` takes only a sample of the operations that are not essential.
fn search(archive: &Archive, more: &[&str], offsets: &[i64], loss: Option<&str>) {
    let before = archive.contents();
    let start = || {
        let _ = fs::remove_dir_all(&archive.root);
        for (path, bytes) in &before {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        SteppedRun::start(archive, more)
    };
    let reports_loss = |text: &str| loss.is_some_and(|it| text.contains(it));
    let sample = if search_depth(10) < 10 { 30 } else { 1 };
    for (must_fail, step) in [(true, 1), (false, sample)] {
        for number in (0..).step_by(step) {
            let mut run = start();
            let mut chosen = run.by_ref().filter(|it| is_essential(it) == must_fail);
            let Some(operation) = chosen.nth(number) else {
                assert!(number > 10, "the relay has missed operations");
                break;
            };
            println!("{number}: {operation:?}");
            run.fail(Errno::IO);
            let (status, stderr) = run.finish();
            if must_fail {
                assert!(status == 1 && stderr.contains("(os error 5)"), "{stderr}");
            } else if status != 1 {
                assert_eq!((status, &*archive.offsets(0), loss), (0, offsets, None));
            }

            let (status, _, next) = archive.run(more);
            assert_eq!(status, i32::from(reports_loss(&next)), "{next}");
            assert_eq!(reports_loss(&(stderr + &next)), loss.is_some());
            archive.assert_holds(offsets.iter().copied());
            assert_eq!(parts(archive), 0);
        }
    }
}

/// Whether a run must report the failure of an operation, because its messages or its commit rely on it.
fn is_essential(operation: &Operation) -> bool {
    ["write", "sync", "link"].contains(&&*operation.name)
}

/// Counts the staged files with messages.
fn parts(archive: &Archive) -> usize {
    let paths = archive.contents().into_keys();
    paths
        .filter(|it| it.extension().is_some_and(|it| it == "part"))
        .count()
}
