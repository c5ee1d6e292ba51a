//! Shrunk sequences that have shown a fault.
//!
//! A test for an order of threads belongs in `threads.rs`.

use crate::protocol::MessageFormat;
use crate::tests::member_checker::log::Content::{Bad, Messages};
use crate::tests::member_checker::operation::Handler::Succeeds;
use crate::tests::member_checker::operation::Op::*;
use crate::tests::member_checker::servers::Point;
use crate::tests::member_checker::servers::Reply::{Broken, Entries, Withheld};
use crate::tests::member_checker::setup::{Settings, Setup};
use crate::tests::member_checker::world::run;

const JOB: Setup = Setup {
    settings: Settings {
        stops_at_end: true,
        ..Settings::PLAIN
    },
    ..Setup::PLAIN
};

#[test]
fn a_reset_backwards_survives_a_pause_and_a_rebalance() {
    // Without leader epochs, the member finds the cut only when its offset is out of range.
    let setup = Setup {
        format: MessageFormat::V0,
        ..Setup::PLAIN
    };
    let fetch = Fetch(0, Entries(4));
    let reset = [
        fetch,
        Batch(0, 3),
        Cut(0),
        Cut(0),
        fetch,
        fetch,
        Append(0, Messages),
    ];
    for then in [[Pause(0), Next(0)], [StreamCommit(0), Rebalance]] {
        assert_eq!(run(setup, &[&reset[..], &then].concat()), Ok(()));
    }
}

#[test]
fn a_late_start_offset_of_the_former_leader_is_ignored() {
    let (setup, fetch) = (
        Setup {
            stored: None,
            ..Setup::PLAIN
        },
        Fetch(0, Entries(4)),
    );
    let ops = [
        WaitAt(Point::Lookup),
        fetch,
        Move(0),
        fetch,
        fetch,
        Batch(0, 4),
        StreamCommit(0),
        Continue,
    ];
    assert_eq!(run(setup, &ops), Ok(()));
}

#[test]
fn a_seek_during_the_last_commit_is_refused() {
    for release in [Rebalance, Shutdown] {
        let ops = [
            Fetch(0, Entries(4)),
            Batch(0, 4),
            Next(0),
            WaitAt(Point::Commit),
            release,
            Seek(0, 0),
        ];
        assert_eq!(run(Setup::PLAIN, &ops), Ok(()));
    }
}

#[test]
fn a_batch_does_not_continue_across_a_seek() {
    let fetch = Fetch(0, Entries(1));
    let ops = [
        fetch,
        fetch,
        Next(0),
        WaitAt(Point::Lease),
        FullBatch(0, 6),
        Seek(0, 1),
        fetch,
    ];
    assert_eq!(run(Setup::PLAIN, &ops), Ok(()));
}

#[test]
fn a_job_skips_nothing_that_tiered_storage_withholds() {
    let setup = Setup {
        is_tiered: true,
        ..JOB
    };
    assert_eq!(run(setup, &[Fetch(0, Withheld); 3]), Ok(()));
}

#[test]
fn a_job_ends_at_a_gap_after_a_damaged_entry() {
    let ops = [Append(0, Bad), Append(0, Messages), Compact(0, 0)];
    assert_eq!(run(JOB, &ops), Ok(()));
}

#[test]
fn a_job_commits_again_after_a_lost_commit_backwards() {
    // The store has written offset 0, but the last confirmed commit is still that of the end.
    let read = [Fetch(0, Entries(4)), Batch(0, 4), StreamCommit(0)];
    let back = [Seek(0, 0), RefuseCommits(2), Commit];
    let again = [Fetch(0, Entries(4)), Batch(0, 4), Next(0)];
    assert_eq!(run(JOB, &[read, back, again].concat()), Ok(()));
}

#[test]
fn a_seek_back_keeps_a_job_open_during_the_next_assignment() {
    let read = [Fetch(0, Entries(4)), Batch(0, 4), StreamCommit(0)];
    let listener = [WaitAt(Point::Listener), Rebalance, Next(0)];
    // The commit of the seek is stored, but its response is lost.
    let unconfirmed = [Seek(0, 0), RefuseCommits(3), Rebalance];
    assert_eq!(run(JOB, &[read, unconfirmed, listener].concat()), Ok(()));
}

#[test]
fn a_job_accepts_its_own_commit_after_the_limit() {
    assert_eq!(
        run(JOB, &[Watch, Append(0, Messages), CommitAt(0, 6)]),
        Ok(())
    );
}

#[test]
fn a_commit_ahead_of_the_fetcher_ends_with_its_topic() {
    // The fetch offset is still 0, so the start of the new topic is no move backwards.
    let mut setup = Setup::PLAIN;
    setup.settings.has_origins = true;
    let ops = [CommitAt(0, 4), Recreate(4), Fetch(0, Entries(4)), Commit];
    assert_eq!(run(setup, &ops), Ok(()));
}

#[test]
fn the_start_of_a_new_topic_does_not_undo_a_later_reset() {
    // The stream reads its queue only after the reset has been committed.
    let mut setup = Setup::PLAIN;
    setup.settings.has_origins = true;
    let fetch = Fetch(0, Entries(4));
    let ops = [Recreate(4), fetch, fetch, Expire(0), fetch, Next(0), Commit];
    assert_eq!(run(setup, &ops), Ok(()));
}

#[test]
fn a_job_confirms_a_late_commit_while_another_stream_stalls() {
    let setup = Setup {
        partitions: 2,
        streams: 2,
        ..JOB
    };
    let ops = [Watch, Append(0, Messages), Cut(1), CommitAt(0, 6)];
    assert_eq!(run(setup, &ops), Ok(()));
}

#[test]
fn a_job_notices_a_commit_back_in_an_ended_stream() {
    let mut setup = Setup {
        partitions: 2,
        streams: 2,
        stored: None,
        ..JOB
    };
    setup.settings.reset = "largest";
    let read = [
        Fetch(0, Broken),
        Seek(0, 1),
        Fetch(0, Entries(2)),
        Batch(0, 4),
    ];
    let end = [Visit(0, 6), CommitAt(0, 3), FullBatch(1, 6)];
    assert_eq!(run(setup, &[&read[..], &end].concat()), Ok(()));
}

#[test]
fn a_failed_job_does_not_blame_a_commit_after_its_limit() {
    let setup = Setup {
        partitions: 2,
        streams: 2,
        ..JOB
    };
    let read = [
        Fetch(0, Entries(4)),
        Expire(0),
        Process(1, 6, Succeeds),
        Rebalance,
        Rebalance,
    ];
    let commit = [Append(1, Messages), Process(1, 6, Succeeds), CommitAt(1, 6)];
    assert_eq!(run(setup, &[&read[..], &commit].concat()), Ok(()));
}

#[test]
fn a_rebalance_keeps_a_pause_in_the_recreated_topic() {
    let mut setup = Setup {
        partitions: 2,
        ..Setup::PLAIN
    };
    setup.settings.has_origins = true;
    // Only partition 0 follows the topic before the rebalance.
    let follow = [Move(0), Recreate(0), Fetch(0, Withheld), Move(0)];
    let pause = [Pause(0), Rebalance, Cut(0), Append(0, Messages), Rebalance];
    let read = [Fetch(0, Entries(4)), Fetch(0, Entries(4)), Batch(0, 1)];
    assert_eq!(run(setup, &[&follow[..], &pause, &read].concat()), Ok(()));
}

#[test]
fn a_job_fails_if_a_lost_commit_may_have_gone_back() {
    // The store has written offset 0. The position is at the end again, but no commit follows.
    let read = [Fetch(0, Entries(4)), Batch(0, 4), StreamCommit(0)];
    let back = [Seek(0, 0), RefuseCommits(2), Commit];
    let end = [Seek(0, 4), Lease(false), Shutdown];
    assert_eq!(run(JOB, &[read, back, end].concat()), Ok(()));
}

#[test]
fn a_job_does_not_take_a_commit_ahead_for_a_seek_back() {
    let ops = [CommitAt(0, 2), RefuseCommits(3), CommitAt(0, 4), Lose];
    assert_eq!(run(JOB, &ops), Ok(()));
}

#[test]
fn a_seek_back_in_on_assign_keeps_a_finished_job_open() {
    let read = [
        Fetch(0, Entries(4)),
        Batch(0, 4),
        StreamCommit(0),
        Rebalance,
    ];
    let listener = [WaitAt(Point::Listener), Rebalance, Seek(0, 1), Next(0)];
    assert_eq!(run(JOB, &[read, listener].concat()), Ok(()));
}

#[test]
fn a_commit_stores_no_start_that_a_lost_seek_has_set() {
    let setup = Setup {
        stored: None,
        ..Setup::PLAIN
    };
    let ops = [Seek(0, 1), Lose, Rebalance, StreamCommit(0)];
    assert_eq!(run(setup, &ops), Ok(()));
}
