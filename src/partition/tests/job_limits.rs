//! The offsets that a job reads, and the gaps that it may pass.

use crate::error::Shortfall;

use super::*;

#[test]
fn a_job_fetches_nothing_before_it_knows_its_end() {
    let mut state = job_at(5, OffsetRanges::default());
    assert_eq!(state.next(), Next::Wait);
    jobs::set_span(&mut state, Some(0..10));
    assert_eq!(fetch(&mut state).offset, 5);
}

#[test]
fn exact_ranges_follow_each_other_without_a_reset() {
    let mut ranges = OffsetRanges::default();
    ranges.extend([2..4, 7..9]);
    let mut state = job_at(2, ranges);
    jobs::set_span(&mut state, Some(0..9));
    assert_eq!(state.rule(AutoOffsetReset::Largest), AutoOffsetReset::None);
    for (end_of_set, next) in [(3, 3), (4, 7)] {
        receive(&mut state, end_of_set);
        state.on_set_end(end_of_set);
        assert_eq!(
            (fetch(&mut state).offset, state.committable()),
            (next, Some(2))
        );
    }
}

#[test]
fn a_job_after_its_limit_ends_at_a_response_until_a_seek() {
    for is_empty in [true, false] {
        let mut state = PartitionState::new(Some(12)).with_limit(Some(10));
        let ticket = fetch(&mut state);
        if is_empty {
            assert_eq!(state.on_empty(ticket, EmptyResponse::Complete), None);
        } else {
            assert!(!state.on_messages(ticket, &[], 15));
        }
        assert_eq!((state.next(), state.committable()), (Next::AtEnd, Some(12)));
        state.seek(3);
        assert_eq!(fetch(&mut state).offset, 3);
    }
}

#[test]
fn a_reset_backwards_fails_a_job_only_within_its_offsets() {
    for (from, obstacle) in [(10, Some(Shortfall::TruncatedDuringJob)), (11, None)] {
        let mut state = PartitionState::new(Some(from)).with_limit(Some(10));
        assert!(state.on_start(state.ticket(), 2));
        assert_eq!(Progress::of(&state).obstacle, obstacle);
    }
}

#[test]
fn a_job_passes_only_the_gap_that_it_has_reported() {
    let mut state = job_at(2, OffsetRanges::default());
    jobs::set_span(&mut state, Some(4..10));
    let late = state.ticket();
    state.on_new_leader();
    let ticket = state.ticket();
    assert_eq!(jobs::choose_reset_or_stop(&mut state, ticket, 7), None);
    state.pass_gap(late, &(4..7));
    state.pass_gap(ticket, &(4..8));
    assert_eq!((state.next(), state.committable()), (Next::Wait, Some(2)));
    state.pass_gap(ticket, &(4..7));
    assert_eq!(
        (fetch(&mut state).offset, state.committable()),
        (7, Some(7))
    );
    // These offsets had expired before the job, so they need their own report.
    assert_eq!(Progress::of(&state).loss, Some(Shortfall::Skipped(2..4)));
}

fn job_at(stored: i64, ranges: OffsetRanges) -> PartitionState {
    let mut state = PartitionState::new(Some(stored));
    jobs::begin(&mut state, ranges);
    state
}
