//! Positions in a log that gets another leader, loses messages, or is created again.

use std::assert_matches;

use crate::cluster::TopicId;
use crate::error::Shortfall;

use super::*;

#[test]
fn a_recreated_topic_starts_at_its_first_message() {
    for stored in [None, Some(0), Some(50)] {
        let mut state = in_topic_1(stored);
        state.gap.on_high_watermark(Some(60));
        state.damage.set_misplaced(55, String::new());
        state.allow_commit(&partition(), 58).unwrap();
        assert!(state.on_topic_id(state.ticket(), TopicId::new(2)));
        assert_eq!(state.begin_commit(), Some(0));
        assert_eq!(state.gap.high_watermark(), None);
        assert!(!state.damage.is_known());
        assert_eq!(state.next(), Next::FindStart(state.ticket()));
        assert_eq!(state.rule(AutoOffsetReset::None), AutoOffsetReset::Smallest);

        // Retention has deleted three messages of the new topic already.
        assert!(state.on_start(state.ticket(), 3));
        assert_eq!(state.begin_commit(), Some(3));
        let recreated = (stored.unwrap_or(0), 0, JumpCause::Recreated);
        assert_eq!(jumps(&mut state), [recreated, (0, 3, JumpCause::Expired)]);

        assert_eq!(state.rule(AutoOffsetReset::None), AutoOffsetReset::None);
        assert!(state.on_start(state.ticket(), 7));
        assert_eq!(jumps(&mut state), [(3, 7, JumpCause::Expired)]);
    }
}

#[test]
fn a_late_or_equal_topic_id_repeats_nothing() {
    type Change = fn(&mut PartitionState);
    let rows: [(Change, _); 3] = [
        (|_| (), 1),
        (|it| it.on_new_leader(), 2),
        (|it| it.set_ownership(Ownership::Revoking), 2),
    ];
    for (change, id) in rows {
        let mut state = in_topic_1(Some(5));
        let ticket = state.ticket();
        change(&mut state);
        assert!(!state.on_topic_id(ticket, TopicId::new(id)));
        assert_eq!(state.begin_commit(), Some(5));
    }
}

#[test]
fn a_job_wakes_its_stream_and_stops_at_a_recreated_topic() {
    let mut state = in_topic_1(Some(5)).with_limit(Some(10));
    assert!(!state.on_topic_id(state.ticket(), TopicId::new(2)));
    assert_matches!(state.take_notice(), Some(Notice::Reposition(5)));
    assert_eq!((state.next(), state.begin_commit()), (Next::Wait, None));
}

#[test]
fn messages_after_an_unnoticed_election_wait_for_a_check() {
    let mut state = PartitionState::new(Some(5));
    assert!(state.on_messages(state.ticket().at(5), &batch(5, 3), 9));
    assert!(!state.on_messages(state.ticket().at(9), &batch(9, 4), 12));
    assert_matches!(state.next(), Next::Verify(it) if it.ticket.offset == 9);
    assert!(state.on_truncation(state.ticket().at(9), 7));
    assert_eq!(jumps(&mut state), [(9, 7, JumpCause::Truncated)]);
}

#[test]
fn only_a_returned_message_gives_a_commit_its_leader_epoch() {
    let mut state = PartitionState::new(Some(5));
    assert!(state.on_messages(state.ticket().at(5), &batch(5, 3), 9));
    state.on_stream_offsets(Some(8), Some(7));
    let epochs = [7, 8, 9].map(|it| state.origin(it).leader_epoch);
    assert_eq!(epochs, [Some(3), Some(3), None]);

    // With the old epoch, the next owner would find a truncation.
    state.on_stream_offsets(Some(9), Some(9));
    assert!(state.on_start(state.ticket(), 20));
    assert_eq!(state.origin(20).leader_epoch, None);
}

#[test]
fn only_the_present_leader_ends_a_failure_and_sets_the_lag() {
    let mut state = PartitionState::new(Some(5));
    let late = fetch(&mut state);
    state.on_new_leader();
    let failure = Shortfall::Unfetched("no leader".into());
    state.failure = Some(Box::new(failure.clone()));
    for (ticket, obstacle, end) in [
        (late, Some(failure), None),
        (fetch(&mut state), None, Some(9)),
    ] {
        println!("obstacle {obstacle:?}, end {end:?}");
        state.on_log_end(ticket, Some(9), Some(9), Instant::now());
        assert_eq!(Progress::of(&state).obstacle, obstacle);
        assert_eq!(state.gap.high_watermark(), end);
    }
}

#[test]
fn late_empty_responses_start_no_search_for_a_gap() {
    let mut state = PartitionState::new(Some(5));
    let late = fetch(&mut state);
    state.on_log_end(late, Some(9), Some(9), Instant::now());
    state.seek(2);
    for (ticket, step) in [
        (late, None),
        (fetch(&mut state), Some(GapStep::Prove { end: 9 })),
    ] {
        assert_eq!(state.on_empty(ticket, EmptyResponse::Complete), None);
        assert_eq!(state.on_empty(ticket, EmptyResponse::Complete), step);
    }
}

#[test]
fn a_reset_to_the_same_offset_does_not_count() {
    let mut state = PartitionState::new(Some(5));
    assert!(!state.on_start(state.ticket(), 5));
    assert_eq!(jumps(&mut state), []);
}

#[test]
fn damage_starts_a_check_for_a_recreated_topic() {
    let mut state = in_topic_1(Some(5));
    state.on_topic_id(state.ticket(), TopicId::new(1));
    let ticket = fetch(&mut state);
    bad_messages::on_corrupt_response(&mut state, ticket);
    assert_eq!(state.next(), Next::Identify, "found by the fetcher");

    state.on_topic_id(state.ticket(), TopicId::new(1));
    let version = fetch(&mut state).position_version;
    bad_messages::on_corrupt_entry(&mut state, StoppedAt::before(6), 6, version);
    assert_eq!(state.next(), Next::Identify, "found by the stream");
}

#[test]
fn each_unnoticed_election_needs_its_own_check() {
    let mut state = stored_at_5_in_epoch_3();
    for (label, offset, epoch) in [
        ("a truncation since the commit goes unnoticed", 5, 4),
        ("a second truncation goes unnoticed", 6, 5),
    ] {
        assert!(!receive_batch(&mut state, offset, epoch), "{label}");
        state.on_verified(state.ticket().at(offset));
        assert!(receive_batch(&mut state, offset, epoch), "{label}");
    }
}

#[test]
fn only_a_leader_that_can_have_lost_messages_is_checked() {
    for (label, has_fetched, epoch, is_checked) in [
        ("an election since the commit", false, 4, true),
        ("the leader of the commit", false, 3, false),
        ("that leader has restarted after a fetch", true, 3, true),
        ("the topic was created again", true, 0, false),
    ] {
        println!("{label}");
        let mut state = stored_at_5_in_epoch_3();
        if has_fetched {
            assert!(receive_batch(&mut state, 5, 3));
        }
        state.leaders.set_epoch(Some(epoch));
        state.on_new_leader();
        assert_eq!(
            matches!(state.next(), Next::Verify(_)),
            is_checked,
            "{label}"
        );
    }
}

#[test]
fn a_commit_has_the_leader_epoch_of_the_message_before_it() {
    // With another epoch, the next owner misses a truncation, or reports a false one.
    for (label, second_epoch, consumed, epoch) in [
        ("nothing is consumed yet", 3, 5, Some(3)),
        ("a new leader's first message is next", 4, 6, Some(3)),
        ("that message is consumed", 4, 7, Some(4)),
        ("damage has lowered an epoch", 2, 7, Some(3)),
        ("damage has raised it above the leader's", 9, 7, None),
    ] {
        println!("{label}");
        let mut state = stored_at_5_in_epoch_3();
        state.leaders.set_epoch(Some(4));
        assert!(receive_batch(&mut state, 5, 3));
        state.on_verified(state.ticket().at(6));
        assert!(receive_batch(&mut state, 6, second_epoch));
        state.on_stream_offsets(Some(consumed), Some(consumed));
        assert!(receive_batch(&mut state, 7, 3));
        assert_eq!(state.origin(consumed).leader_epoch, epoch, "{label}");
    }
}

#[test]
fn batches_after_an_old_format_keep_their_epochs() {
    // The next leader is asked where the last epoch ends. An earlier epoch ends before our position, like a truncated
    // one. Without any epoch, we would not ask, and miss a real truncation.
    let rollback = [batch(5, 3), old_message(6), batch(7, 4)];
    let upgrade = [old_message(5), old_message(6), batch(7, 4)];
    for (label, entries, first_epoch) in [
        ("formats 2, 1 and 2", rollback, Some(3)),
        ("formats 1 and 2", upgrade, None),
    ] {
        let mut state = PartitionState::new(Some(5));
        assert!(state.on_messages(state.ticket().at(5), &entries.concat(), 8));
        state.on_stream_offsets(Some(8), Some(5));
        let epochs = [6, 8].map(|it| state.origin(it).leader_epoch);
        assert_eq!(epochs, [first_epoch, Some(4)], "{label}");
        state.on_new_leader();
        let is_verified =
            matches!(state.next(), Next::Verify(it) if it.last_epoch.leader_epoch == 4);
        assert!(is_verified, "{label}");
    }
}

#[test]
fn a_stored_epoch_applies_to_no_other_message() {
    let mut state = stored_at_5_in_epoch_3();
    assert_eq!(state.origin(4).leader_epoch, None, "an earlier message");
    assert!(state.on_truncation(state.ticket().at(5), 2));
    state.seek(5);
    assert_eq!(state.origin(5).leader_epoch, None, "a replaced message");
}

fn stored_at_5_in_epoch_3() -> PartitionState {
    let origin = LogOrigin {
        leader_epoch: Some(3),
        ..LogOrigin::default()
    };
    PartitionState::new(Some(5)).with_origin(origin, None)
}

/// Returns whether the partition accepts a batch of one message.
fn receive_batch(state: &mut PartitionState, offset: i64, leader_epoch: u8) -> bool {
    state.on_messages(
        state.ticket().at(offset),
        &batch(offset, leader_epoch),
        offset + 1,
    )
}

fn in_topic_1(stored: Option<i64>) -> PartitionState {
    let origin = LogOrigin {
        topic_id: TopicId::new(1),
        ..LogOrigin::default()
    };
    PartitionState::new(stored).with_origin(origin, None)
}

/// Returns the header of a record batch.
fn batch(offset: i64, leader_epoch: u8) -> Vec<u8> {
    let length_epoch_and_magic = [0, 0, 0, 49, 0, 0, 0, leader_epoch, 2];
    [&offset.to_be_bytes()[..], &length_epoch_and_magic, &[0; 44]].concat()
}

/// Returns an empty message of format 1.
fn old_message(offset: i64) -> Vec<u8> {
    let length_checksum_and_magic = [0, 0, 0, 22, 0, 0, 0, 0, 1];
    [
        &offset.to_be_bytes()[..],
        &length_checksum_and_magic,
        &[0; 17],
    ]
    .concat()
}

fn jumps(state: &mut PartitionState) -> Vec<(i64, i64, JumpCause)> {
    let jumps = state.jumps.take_unreported().into_iter();
    jumps.map(|it| (it.from, it.to, it.cause)).collect()
}
