//! Positions after the skip of a bad message.

use std::assert_matches;

use super::*;

const DAMAGED: &[u8] = &[0xff; 40];

#[test]
fn a_revoked_partition_skips_and_reports_no_bad_message() {
    let mut state = stopped_at_5();
    assert!(bad_messages::on_halt(&mut state, 0));
    state.set_ownership(Ownership::Revoked);
    assert!(!bad_messages::on_halt(&mut state, 0));
    assert_eq!((state.skip(), state.committable()), (None, Some(5)));
}

#[test]
fn a_skip_applies_to_no_message_after_a_seek_or_a_reset() {
    let moves: [fn(&mut PartitionState); 3] = [
        |it| assert!(it.seek(5)),
        |it| assert!(it.on_start(it.ticket(), 9)),
        |it| {
            let ticket = it.ticket();
            assert_eq!(jobs::choose_reset_or_stop(it, ticket, 9), None);
            it.pass_gap(ticket, &(6..9));
        },
    ];
    for change in moves {
        let mut state = after_skip();
        change(&mut state);
        let ticket = fetch(&mut state);
        let start = state.pass_damage(ticket, DAMAGED, Some(20));
        assert_matches!(start, UsablePart::At(it, 0) if it == ticket);
    }
}

#[test]
fn the_stream_passes_a_skipped_entry_at_the_end_of_the_log() {
    let mut state = after_skip();
    assert_eq!(next_after_damage(&mut state, 7), 7);
    assert_matches!(state.take_notice(), Some(Notice::Reposition(7)));
}

#[test]
fn a_search_after_a_skip_begins_again_after_a_pause() {
    let mut state = after_skip();
    for _ in 0..2 {
        assert_eq!(next_after_damage(&mut state, 20), 8);
        assert_eq!(next_after_damage(&mut state, 20), 12);
        state.rewind(Some(6), state.ticket().position_version);
    }
}

#[test]
fn a_gap_that_ends_the_search_is_checked_again_without_delay() {
    let mut state = after_skip();
    assert_eq!(next_after_damage(&mut state, 8), 7);
    let ticket = fetch(&mut state);
    state.on_log_end(ticket, Some(20), Some(20), Instant::now());
    for next in [7, 20] {
        // Each check of the same gap would wait for twice as many responses.
        let steps = [(); 4].map(|()| state.on_empty(ticket, EmptyResponse::Complete));
        assert_eq!(steps[1], Some(GapStep::Prove { end: 20 }));
        state.on_finding(ticket, Finding::Gap { end: 20 });
        assert_eq!(state.ticket().offset, Some(next));
    }
}

#[test]
fn overlap_counts_as_damage_until_an_election_or_a_skip() {
    let changes: [fn(&mut PartitionState); 2] = [
        |it| it.on_new_leader(),
        |it| {
            confirm_damage(it, StoppedAt::before(8), 8);
            it.skip().unwrap();
        },
    ];
    for change in changes {
        let mut state = PartitionState::new(Some(5));
        receive(&mut state, 9);
        assert!(state.damage.is_entry_start(9));
        change(&mut state);
        assert!(!state.damage.is_entry_start(9));
    }
}

#[test]
fn a_high_watermark_that_lags_does_not_end_the_search() {
    for (label, log_end) in [("the position goes back", 5), ("the position stays", 6)] {
        assert_eq!(next_after_damage(&mut after_skip(), log_end), 8, "{label}");
    }
}

/// Returns a job that has skipped a damaged entry at offset 5.
fn after_skip() -> PartitionState {
    let mut state = PartitionState::new(Some(5)).with_limit(Some(20));
    confirm_damage(&mut state, StoppedAt::before_damaged(5, DAMAGED), 5);
    state.skip().unwrap();
    state
}

/// Returns the fetch offset after a response that has only the damaged entry.
fn next_after_damage(state: &mut PartitionState, log_end: i64) -> i64 {
    let ticket = fetch(state);
    state.pass_damage(ticket, DAMAGED, Some(log_end));
    fetch(state).offset
}
