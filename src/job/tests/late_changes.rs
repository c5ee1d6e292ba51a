//! Ends, offsets and topics that change after the first assignment.

use crate::job::completion::log_status::LogStatus;
use crate::job::failures::dropped_message::DroppedMessage;
use crate::job::failures::reached_time_limit::ReachedTimeLimit;
use crate::partition::Ownership;
use crate::topics::{Sighting, TopicHistory, TopicStamp};

use super::harness::*;
use super::*;

#[test]
fn an_owned_partition_that_the_ends_add_gets_its_stream() {
    // The job commits only partitions that have a stream.
    let (job, _) = owner_of_orders(Vec::new());
    job.on_ends([(orders(), LogEnds::of(0..10))].into(), Vec::new(), true);
    let stream = job.with_lock(|it| partition(&mut it.state).stream());
    assert_eq!(stream, Some(0));
}

#[test]
fn a_later_end_raises_the_limit_and_keeps_the_goal() {
    let (job, owned) = owner_of_orders(vec![orders()]);
    for (end, has_risen) in [(10, false), (9, false), (12, true)] {
        job.on_ends([(orders(), LogEnds::of(0..end))].into(), Vec::new(), false);
        assert_eq!(job.has_old_limits(), has_risen, "end {end}");
    }
    let ends = job
        .with_lock(|it| partition(&mut it.state).log.ends())
        .unwrap();
    assert_eq!((ends.goal, ends.limit, ends.highest), (10, 12, 12));
    job.on_release(&owned);
    job.prepare(&owned);
    assert!(!job.has_old_limits());
}

#[test]
fn an_offset_of_a_new_topic_completes_no_deleted_one() {
    let (mut state, now) = job(GroupCommitted, &[Ended(1), Stored(4), Deleted]);
    state.on_stored(&orders(), Some(10), now);
    let errors = reasons(state.decide(0, true, now));
    assert_eq!(errors, Some(vec![IncompleteReason::TopicDeleted]));
}

#[test]
fn ends_that_arrive_after_the_deletion_revive_no_log() {
    let (mut log, ends) = (LogStatus::Deleted(None), LogEnds::of(0..10));
    assert!(!log.on_ends(ends, true));
    assert_eq!((log.is_deleted(), log.ends()), (true, Some(ends)));
}

#[test]
fn a_shrunk_topic_loses_only_partitions_without_ends() {
    let names = [0, 1, 2].map(|it| TopicPartition::new("orders", it));
    let (job, _) = owner_of_orders(names.to_vec());
    let known = [(names[2].clone(), LogEnds::of(0..10))];
    job.on_ends(known.into(), Vec::new(), false);
    let mut history = TopicHistory::default();
    for partitions in [vec![0, 1, 2], vec![0], vec![0]] {
        let stamp = TopicStamp::Unknown;
        let found = [("orders".into(), Sighting::Present { stamp, partitions })].into();
        history.on_sightings(&found, Duration::ZERO, Instant::now());
    }
    job.on_topics([String::from("orders")].iter(), &history);
    let deleted = job.with_lock(|it| it.state.select(|it| it.log.is_deleted()));
    assert_eq!(deleted, names[1..2]);
}

#[test]
fn only_a_position_past_a_dropped_message_clears_it() {
    let mut dropped = DroppedMessage::default();
    dropped.note(&Progress {
        obstacle: Some(Shortfall::Abandoned(5)),
        ownership: Ownership::Owned,
        ..at(5, 5)
    });
    for (position, expected) in [(5, Some(5)), (6, None)] {
        dropped.on_progress(&at(position, 5));
        assert_eq!(dropped.offset(), expected, "position {position}");
    }
}

#[test]
fn a_failed_fetch_before_queued_messages_fails_no_time_limit() {
    for has_waiting_messages in [false, true] {
        let (mut state, _) = job(GroupCommitted, &[Stream(0)]);
        let progress = &mut partition(&mut state).progress;
        progress.obstacle = Some(Shortfall::Silent);
        progress.has_waiting_messages = has_waiting_messages;
        let limit = ReachedTimeLimit::new(&state.partitions, &state.streams, true, false);
        let obstacle = limit.obstacle(&orders(), partition(&mut state));
        assert_eq!(obstacle.is_none(), has_waiting_messages);
    }
}

/// Returns a job for `partitions` without their ends, and its assignment of `orders`.
fn owner_of_orders(partitions: Vec<TopicPartition>) -> (Job, Arc<OwnedPartitions>) {
    let (context, _) = Context::with(&[]);
    let queues = StreamQueues::of_all_topics(1, &context.config);
    let job = Job::new(GroupCommitted, partitions, &queues, &context);
    let owned = assignment_of_orders(&queues);
    job.prepare(&owned);
    job.on_assign(&owned);
    (job, owned)
}
