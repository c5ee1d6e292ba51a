//! Messages that hold commits back, with `consumed.on=ack`.

use super::*;

#[test]
fn a_release_keeps_the_position_before_unfinished_messages() {
    type Handler = fn(&mut PartitionState);
    let rows: [(Handler, i64); 4] = [
        (|_| (), 6),
        (|it| it.acks.mark_for_redelivery(id(6)), 6),
        (|it| assert!(it.acks.acknowledge(id(6))), 8),
        (|it| it.acks.mark_for_redelivery(id(5)), 6),
    ];
    for (handle, expected) in rows {
        let mut state = returned_5_to_7();
        assert!(state.acks.acknowledge(id(5)) && state.acks.acknowledge(id(7)));
        handle(&mut state);
        state.release();
        let view = state.stream_view();
        let positions = [state.committable(), state.released_at, view.returned];
        assert_eq!(positions, [Some(expected); 3]);
        // The marks of the stream count only in their position version.
        assert_eq!(view.position_version == 0, expected == 8);
        assert_eq!(view.unacknowledged, AckCounts::default());
    }
}

#[test]
fn a_message_from_before_a_seek_holds_no_commit_back() {
    let mut state = returned_5_to_7();
    state.seek(20);
    assert!(!state.on_unacknowledged(id(8), Instant::now()));
    assert_eq!(state.begin_commit(), Some(20));
}

#[test]
fn a_lent_message_counts_until_its_partition_is_revoked() {
    // A rebalance waits for the handler, so its batch counts. After the release, nothing would remove the message.
    for (ownership, counts) in [
        (Ownership::Owned, true),
        (Ownership::Revoking, true),
        (Ownership::Revoked, false),
    ] {
        let mut state = PartitionState::new(Some(5));
        state.set_ownership(ownership);
        let is_ack_handle = state.on_lent(id(5), false, Instant::now());
        assert_eq!(is_ack_handle, counts, "{ownership:?}");
        assert_eq!(state.acks.len(), usize::from(counts), "{ownership:?}");
    }
}

#[test]
fn a_commit_goes_back_for_a_second_message_of_an_offset() {
    // The messages of a nested compressed message share their offset.
    let mut state = PartitionState::new(Some(5));
    state.on_stream_offsets(Some(6), Some(6));
    assert_eq!(state.begin_commit(), Some(6));
    assert!(state.on_unacknowledged(MessageId::new(0, 5, 1), Instant::now()));
    assert_eq!(state.begin_commit(), Some(5));
}

#[test]
fn only_the_last_clone_of_a_peeked_message_abandons_it() {
    // The cloned message, the dropped one, the next one of the stream, and its ack handles.
    for (cloned, dropped, next, ack_handles) in
        [(7, 6, 7, 2), (7, 7, 7, 1), (6, 5, 7, 1), (7, 6, 8, 1)]
    {
        let mut acks = returned_5_to_7().acks;
        acks.set_peeked(id(7));
        acks.add_ack_handle(id(cloned));
        acks.remove_ack_handle(id(dropped));
        acks.add(id(next), Instant::now());
        let drops = (1..9).find(|_| acks.remove_ack_handle(id(next)));
        assert_eq!(drops, Some(ack_handles), "{cloned} {dropped} {next}");
    }
}

fn returned_5_to_7() -> PartitionState {
    let mut state = PartitionState::new(Some(5));
    receive(&mut state, 10);
    for offset in 5..8 {
        assert!(state.on_unacknowledged(id(offset), Instant::now()));
    }
    state.on_stream_offsets(Some(8), Some(8));
    state
}

fn id(offset: i64) -> MessageId {
    MessageId::new(0, offset, 0)
}
