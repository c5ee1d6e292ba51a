//! Histories of jobs with a name. Each runs in several orders of threads, and must keep all rules.

use std::time::Duration;

use crate::embedded::{AccessRight, Api};
use crate::support::Random;
use crate::tests::connector_checker::cluster::run;
use crate::tests::connector_checker::history::Step::{self, *};
use crate::tests::connector_checker::history::{
    BrokerFault, History, Outage, Reaction, Streams, end_lease,
};
use crate::tests::connector_checker::layout::Layout;
use crate::tests::connector_checker::load::{Backlog, Load};
use crate::zk::tests::in_memory::{Fault, Target, Trap};

const ORDERS: u64 = 3;

/// More messages than any history has.
const ALL: usize = 99;

/// Members 0 and 2 get one of two partitions each.
const TWO_WORKERS: [Step; 4] = [Join(0), Wait(1), Join(2), Wait(800)];

const DELETED: &str = "the topic was deleted";
const LOST: &str = "the log has lost";

#[test]
fn job_reads_the_share_of_a_crashed_member() {
    // Member 0 crashes before member 2 starts, or while that waits for its commit.
    let before = vec![Join(0), Wait(200), Crash(0), Wait(1), Join(2)];
    let during = [&TWO_WORKERS[..], &[Consume(2, ALL), Wait(20), Crash(0)]].concat();
    for steps in [before, during] {
        expect_in_both_modes(History::new(2, &steps), &[]);
    }
}

#[test]
fn a_slow_handler_with_a_quiet_topic_causes_no_flood() {
    // This seed breaks the rule `flood` unless a full queue is also reported to partitions out of turn.
    let seed = 51;
    let history = History::uneven(&mut Random::new(!seed));
    assert_eq!(history.streams, Streams::ByTopic);
    assert!(!history.load.unwrap().handler.is_zero());
    run(&history, seed).unwrap();
}

#[test]
fn a_last_commit_ends_after_its_topic_was_replaced() {
    // In this seed, the new topic lacks two partitions of a worker that has nothing to fetch.
    let seed = 3074;
    let history = History::near(&mut Random::new(!seed));
    assert!(history.is_job && !history.auto_commits);
    assert!(
        history
            .steps
            .iter()
            .any(|it| matches!(it, Create("t", 1, 0)))
    );
    run(&history, seed).unwrap();
}

#[test]
fn a_job_that_leaves_in_an_outage_reports_its_commit() {
    let outage = Disconnect {
        member: 0,
        silence: 0,
        outage: 9000,
    };
    let steps = [
        Join(0),
        Wait(200),
        Consume(0, 2),
        Wait(100),
        outage,
        Leave(0),
        Wait(9000),
    ];
    let history = History {
        messages: 4,
        ..History::new(1, &steps)
    };
    expect_in_both_modes(history, &[("t/0", "the offset is not committed")]);
}

#[test]
fn small_backlogs_in_small_responses_cause_no_flood() {
    let history = History {
        is_job: false,
        streams: Streams::ByTopic,
        topics: 1,
        messages: 0,
        layout: Layout {
            round_trip: 2000,
            pace: 10,
            ..Layout::NEAR
        },
        load: Some(Load {
            backlog: Backlog::Small,
            response: 1,
            has_one_leader: true,
            ..Load::EVEN
        }),
        ..History::new(80, &[Fill, Join(0), Consume(0, usize::MAX), Watch])
    };
    run(&history, 0).unwrap();
}

#[test]
fn written_partitions_get_turns_in_an_old_fetch_session() {
    // Each broker leads four partitions, and two of them fill a response.
    let load = Load {
        handler: Duration::from_millis(300),
        response: 2,
        is_written: true,
        ..Load::EVEN
    };
    let history = History {
        messages: 0,
        layout: Layout {
            pace: 10,
            ..Layout::NEAR
        },
        load: Some(load),
        ..History::new(12, &[Fill, Join(0), Consume(0, usize::MAX), Watch])
    };
    expect(history, &[]);
}

#[test]
fn a_postponed_message_comes_again_after_a_lost_lease() {
    expect(lost_during_a_message(Reaction::Postpone), &[]);
}

#[test]
fn a_batch_that_a_commit_omits_comes_again() {
    let history = History {
        is_job: false,
        auto_commits: false,
        ..lost_during_a_message(Reaction::Commit)
    };
    expect(history, &[]);
}

#[test]
fn a_job_reads_a_lost_partition_again() {
    let history = History {
        auto_commits: false,
        ..lost_during_a_message(Reaction::Commit)
    };
    expect(history, &[("", "read again")]);
}

/// Returns a history in which a lease ends during the second message, and the session survives.
fn lost_during_a_message(reaction: Reaction) -> History {
    let first = [Join(0), Consume(0, 1), Wait(400), Commit(0), Wait(20)];
    let second = [Hold(0, reaction), Wait(20), end_lease(0), Wait(900)];
    History::new(1, &[&first[..], &second].concat())
}

#[test]
fn a_bad_part_stops_only_itself() {
    for (fault, expected) in [
        (
            Fail(1, Outage::Unreachable),
            &[("t/1", "broker kafka:")][..],
        ),
        (Deny(AccessRight::ReadTopic, "t"), &[("t/0", "grant READ")]),
        (
            Deny(AccessRight::DescribeTopic, "t"),
            &[("t", "grant READ")],
        ),
    ] {
        let topics = 1 + usize::from(matches!(fault, Deny(..)));
        let history = History {
            topics,
            bad_part: Some(fault),
            ..History::new(3 - topics, &[])
        };
        expect_in_both_modes(history, expected);
    }
}

#[test]
fn the_error_names_a_leader_that_fails_during_the_job() {
    let late = Break(0, Api::Fetch, BrokerFault::Delay(900));
    let outage = Fail(0, Outage::Unreachable);
    let steps = [
        Join(0),
        late,
        Wait(400),
        outage,
        Consume(0, ALL),
        Wait(9000),
    ];
    expect(History::new(1, &steps), &[("t/0", "broker kafka:")]);
}

#[test]
fn a_topic_that_gets_hidden_is_not_called_deleted() {
    let hide = Deny(AccessRight::DescribeTopic, "t");
    let steps = |time| [Join(0), Wait(800), hide, Consume(0, ALL), Wait(time)];
    let history = |time| History {
        has_zookeeper: false,
        ..History::new(1, &steps(time))
    };
    expect(history(7500), &[("t/0", "grant READ")]);
    expect(history(2000), &[]);
}

#[test]
fn a_worker_releases_a_topic_that_was_hidden_at_its_start() {
    // Worker 2 waits for the share of `u` that worker 0 gets with the right. Worker 0 has the later goals in `t`.
    let hide = Deny(AccessRight::DescribeTopic, "u");
    let steps = [Join(2), Wait(20), hide, Append("t", 1), Join(0), Wait(400)];
    let history = History {
        topics: 2,
        streams: Streams::Names,
        ..without_zookeeper(2, &steps)
    };
    expect(history, &[("u", "grant READ")]);
}

#[test]
fn a_late_goal_does_not_make_workers_wait_for_each_other() {
    // Worker 0 gets an early limit for its own partition, and a late goal for that of worker 2.
    let first = [
        Fail(1, Outage::Unreachable),
        Join(0),
        Wait(3500),
        Append("t", 0),
    ];
    let late = Break(0, Api::ListOffsets, BrokerFault::Delay(900));
    let second = [
        late,
        Recover,
        Join(2),
        Wait(400),
        Append("t", 1),
        Wait(2500),
    ];
    expect_in_both_modes(History::new(2, &[&first[..], &second].concat()), &[]);
}

#[test]
fn a_filter_warns_once_of_each_deletion_of_a_topic() {
    let run = |member| [Join(member), Consume(member, ALL), Wait(1500)];
    let (delete, create) = ([Delete("u")], [Create("u", 1, 3)]);
    let steps = [
        &run(0)[..],
        &delete,
        &run(2),
        &run(0),
        &create,
        &run(2),
        &delete,
    ]
    .concat();
    let history = History {
        streams: Streams::Filter,
        topics: 2,
        fails_on_loss: true,
        later_runs: 1,
        ..History::new(1, &steps)
    };
    expect(history, &[("topic u", "was deleted, with"); 2]);
}

#[test]
fn job_fails_if_another_member_stalls() {
    let steps = [&TWO_WORKERS[..], &[Consume(2, ALL), Wait(7500)]].concat();
    // Among patient members, the job would wait for a minute.
    let history = History {
        has_unmarked_member: true,
        ..History::new(2, &steps)
    };
    expect(history, &[("t/0", "no member")]);
}

#[test]
fn timer_does_not_end_a_stream_with_queued_messages() {
    // The application gets an empty batch, and does other work for longer than `stop.wait.ms`.
    let late = Break(0, Api::Fetch, BrokerFault::Delay(400));
    let history = History {
        messages: 3,
        polls: true,
        ..History::new(1, &[Join(0), late, Consume(0, 1), Wait(7000)])
    };
    expect(history, &[]);
}

#[test]
fn shutdown_makes_an_awaited_share_incomplete() {
    let steps = [
        &TWO_WORKERS[..],
        &[Consume(2, ALL), Wait(20), Leave(2), Wait(20)],
    ]
    .concat();
    expect_in_both_modes(History::new(2, &steps), &[("t/0", "shut down")]);
}

#[test]
fn workers_with_crossed_ends_do_not_wait_for_each_other() {
    // Each worker gets the lower end for its own partition, and the higher one for the other.
    let history = History {
        layout: Layout {
            round_trip: 400,
            ..Layout::NEAR
        },
        ..History::new(2, &[WriteDuringLookups(8), Join(0), Join(2), Wait(400)])
    };
    expect_in_both_modes(history, &[]);
}

#[test]
fn ended_worker_leaves_at_the_next_rebalance() {
    // Otherwise it would keep the partition, whose new message is after its limit.
    let steps = [Join(0), Consume(0, ALL), Wait(400), Append("t", 0), Join(1)];
    expect_in_both_modes(lingering(1, &steps), &[]);
}

#[test]
fn ended_worker_leaves_a_stable_group() {
    let steps = [Join(0), Wait(20), Append("t", 0), Join(2), Wait(800)];
    expect_in_both_modes(lingering(1, &steps), &[]);
}

#[test]
fn an_ended_worker_leaves_after_a_failed_release() {
    let reject = arm(2, Target::Delete, Fault::Reject);
    let first = [Join(2), Consume(2, ALL), Wait(400)];
    let next = [Append("t", 1), reject, Join(1), Wait(400)];
    expect(lingering(2, &[&first[..], &next].concat()), &[]);
}

#[test]
fn workers_read_growing_topics_in_turn() {
    // Member 2 waits for `t`, of which member 0 reads too little. That one waits for `u`, which member 2 owns.
    let history = History {
        topics: 2,
        is_round_robin: true,
        ..History::new(1, &[Join(0), Wait(20), Append("t", 0), Join(2), Wait(800)])
    };
    expect_in_both_modes(history, &[]);
}

#[test]
fn worker_with_nothing_to_do_does_not_join() {
    let reject = arm(1, Target::Create, Fault::Reject);
    let steps = [
        Join(0),
        Consume(0, ALL),
        Wait(400),
        Join(1),
        reject,
        Wait(400),
    ];
    let ledger = run(&History::new(1, &steps), 0).unwrap();
    assert_eq!((ledger.has_unused_faults, ledger.errors), (true, vec![]));
}

#[test]
fn idle_runs_keep_the_offsets_on_a_broker() {
    let history = History {
        later_runs: 2,
        ..without_zookeeper(1, &[])
    };
    expect(history, &[]);
}

#[test]
fn commit_fails_if_its_partition_moved_during_the_batch() {
    // The batch is the first since the last commit, and takes longer than the rebalance waits.
    let slow = [Join(2), Wait(20), Process(2, 2500), Wait(1)];
    let next = [Join(0), Wait(3000), Commit(2), Wait(20)];
    let history = History {
        auto_commits: false,
        ..History::new(1, &[&slow[..], &next].concat())
    };
    expect(history, &[("", "t/0")]);
}

#[test]
fn commit_after_leaving_does_not_wait_for_an_assignment() {
    // Member 2 loses the partition with an uncommitted message. Its stream ends, and it leaves before it commits.
    let steps = [Join(2), Consume(2, 1), Wait(200), Join(0), Wait(400)];
    let history = History {
        auto_commits: false,
        ..lingering(1, &steps)
    };
    expect_in_both_modes(history, &[("", "t/0")]);
}

#[test]
fn a_worker_commits_a_partition_that_came_before_its_ends() {
    // Member 2 owns the added partition before it has its ends. Its goal is after the limit of member 0.
    let start = [FailLookups(2), Join(2), Wait(250), AddPartition("t")];
    let next = [Join(0), Wait(20), Append("t", 0), Wait(400)];
    expect(History::new(1, &[start, next].concat()), &[]);
}

#[test]
fn topic_that_is_recreated_during_the_job_is_not_read() {
    let history = History {
        messages: 5,
        ..History::new(1, &[Join(0), Wait(400), Delete("t"), Create("t", 1, 6)])
    };
    expect_in_both_modes(history, &[("t/0", DELETED)]);
}

#[test]
fn an_empty_log_of_the_next_topic_does_not_finish_a_job() {
    let late = Break(0, Api::ListOffsets, BrokerFault::Delay(900));
    let steps = [Join(0), late, Wait(100), Delete("t"), Create("t", 1, 0)];
    expect_in_both_modes(History::new(1, &steps), &[("t/0", DELETED)]);
}

#[test]
fn a_late_end_of_the_next_topic_does_not_finish_a_job() {
    // The new log ends at the stored offset, so its partition needs no fetch.
    let first = [Join(2), Consume(2, ALL), Wait(800), Append("t", 0)];
    let late = Break(0, Api::ListOffsets, BrokerFault::Delay(900));
    let replace = [Wait(500), Delete("t"), Create("t", 1, 2)];
    let second = [FailLookups(99), Join(0), Wait(2000), FailLookups(0), late];
    let steps = [&first[..], &second, &replace].concat();
    expect_in_both_modes(History::new(1, &steps), &[("t/0", DELETED)]);
}

#[test]
fn topic_that_is_recreated_before_the_join_is_not_read() {
    // The second worker has its ends, and waits for the session of the first one.
    let start = [Join(0), Wait(400), Crash(0), Join(2), Wait(20)];
    let steps = [&start[..], &[Delete("t"), Create("t", 2, 6)]].concat();
    expect_in_both_modes(History::new(1, &steps), &[("t/0", DELETED)]);
}

#[test]
fn deleted_topic_of_another_worker_fails_the_job_at_once() {
    // Member 0 gets the only partition.
    let history = History {
        messages: 5,
        streams: Streams::Filter,
        ..History::new(1, &[&TWO_WORKERS[..], &[Delete("t")]].concat())
    };
    expect_in_both_modes(history, &[("t/0", DELETED); 2]);
}

#[test]
fn job_ends_at_once_if_a_deleted_topic_was_in_its_queue() {
    // The worker knows of the deletion when it processes the messages.
    let steps = [
        Join(0),
        Wait(400),
        Delete("t"),
        Create("t", 1, 0),
        Wait(400),
    ];
    expect(without_zookeeper(1, &steps), &[]);
}

#[test]
fn job_notices_a_deletion_between_its_read_and_its_commit() {
    // Only the group's leader looks for changed topics, and only after `metadata.max.age.ms`.
    let steps = [Join(0), Wait(400), Delete("t"), Consume(0, ALL)];
    expect(without_zookeeper(1, &steps), &[]);
}

#[test]
fn topic_that_is_deleted_before_its_ends_are_known_fails() {
    let history = History {
        topics: 2,
        ..History::new(1, &[FailLookups(2), Join(0), Wait(250), Delete("u")])
    };
    expect_in_both_modes(history, &[("u/0", DELETED)]);
}

#[test]
fn topic_that_is_replaced_during_the_start_needs_no_timer() {
    // Each round trip puts the deletion between two other requests. The new topic lacks a partition.
    for round_trip in (70..300).step_by(10) {
        let history = History {
            topics: 2,
            layout: Layout {
                round_trip,
                ..Layout::NEAR
            },
            ..without_zookeeper(2, &[Join(0), Wait(2), Delete("u"), Create("u", 1, 1)])
        };
        assert_eq!(run(&history, 0).err(), None, "{history}");
    }
}

#[test]
fn a_single_worker_fails_once_for_a_gap_that_it_passes() {
    // In a broker group, the shorter wait ends before the partition has a position.
    for wait in [20, 400] {
        let history = History {
            messages: 5,
            later_runs: 1,
            ..History::new(1, &[Join(0), Wait(wait), Trim("t", 0, 4)])
        };
        expect_in_both_modes(history, &[("t/0 was read up to 5", LOST)]);
    }
}

#[test]
fn no_commit_passes_a_gap_with_another_worker() {
    let history = History {
        messages: 5,
        ..History::new(1, &[&TWO_WORKERS[..], &[Trim("t", 0, 4)]].concat())
    };
    expect_in_both_modes(history, &[("t/0", "a later run"); 2]);
}

#[test]
fn one_run_reports_messages_that_expired_between_two() {
    let first = [Join(0), Consume(0, ALL), Wait(400)];
    let next = [Append("t", 0), Append("t", 0), Trim("t", 0, 3), Join(1)];
    let history = History {
        fails_on_loss: true,
        later_runs: 1,
        ..History::new(1, &[&first[..], &next].concat())
    };
    expect_in_both_modes(history, &[("t/0", LOST)]);
}

#[test]
fn job_reads_the_message_that_a_cut_off_leader_lacks() {
    let steps = [Fail(0, Outage::CutOff), Append("t", 0), Join(0)];
    let layout = Layout {
        coordinator: 1,
        ..Layout::NEAR
    };
    expect_in_both_modes(
        History {
            layout,
            ..History::new(1, &steps)
        },
        &[],
    );
}

#[test]
fn member_leaves_a_leader_that_is_cut_off() {
    let steps = [Join(0), Wait(400), Wait(20), Fail(0, Outage::CutOff)];
    let layout = Layout {
        // The member has 20 seconds, and no short `metadata.max.age.ms`.
        pace: 4,
        coordinator: 1,
        ..Layout::NEAR
    };
    expect_in_both_modes(
        History {
            layout,
            is_job: false,
            streams: Streams::Names,
            ..History::new(1, &steps)
        },
        &[],
    );
}

fn arm(member: usize, target: Target, fault: Fault) -> Step {
    let skip = 0;
    Arm(
        member,
        Trap {
            target,
            skip,
            fault,
        },
    )
}

fn without_zookeeper(partitions: usize, steps: &[Step]) -> History {
    History {
        has_zookeeper: false,
        ..History::new(partitions, steps)
    }
}

fn lingering(partitions: usize, steps: &[Step]) -> History {
    History {
        lingers: true,
        ..History::new(partitions, steps)
    }
}

#[track_caller]
fn expect_in_both_modes(history: History, expected: &[(&str, &str)]) {
    for has_zookeeper in [true, false] {
        expect(
            History {
                has_zookeeper,
                ..history.clone()
            },
            expected,
        );
    }
}

/// Checks the beginning and a part of each error that the applications get, and of each deletion.
#[track_caller]
fn expect(history: History, expected: &[(&str, &str)]) {
    for seed in 0..ORDERS {
        let ledger =
            run(&history, seed).unwrap_or_else(|it| panic!("seed {seed}: {it}\n{history}"));
        let fits = |(error, (start, part)): (&String, &(&str, &str))| {
            error.starts_with(start) && error.contains(part)
        };
        let errors = &ledger.errors;
        let is_expected = errors.len() == expected.len() && errors.iter().zip(expected).all(fits);
        assert!(is_expected, "seed {seed}: {errors:?}\n{history}");
        assert!(!ledger.has_unused_faults);
    }
}
