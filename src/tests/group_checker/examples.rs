//! Histories with a name. Each runs in several orders of threads, and must keep all rules.

use crate::tests::group_checker::group::run;
use crate::tests::group_checker::history::Step::{self, *};
use crate::tests::group_checker::history::{History, read};
use crate::zk::tests::in_memory::{Fault, Target, Trap};

const ORDERS: u64 = 10;

#[test]
fn lost_response_to_a_release_keeps_the_next_owner() {
    let fault = Fault::Break {
        applied: 1,
        silence: 0,
        outage: 120,
    };
    let steps = [Join(2), Wait(1), arm(2, Target::Delete, fault), Join(1)];
    assert_eq!(errors(History::new(1, &steps)), [""; 0]);
}

#[test]
fn late_commit_of_an_ended_session_keeps_the_offset() {
    // The commit of member 1 stalls after its first request, while member 0 takes over and commits.
    let stall = arm(1, Target::Stat, Fault::Expire { stall: 200 });
    let late = [Join(1), Wait(1), Consume(1), stall, Commit(1), Wait(1)];
    let next = [
        Join(0),
        Wait(100),
        Consume(0),
        Consume(0),
        Commit(0),
        Wait(200),
    ];
    assert_eq!(errors(History::new(1, &[late, next].concat())), [""; 0]);
}

#[test]
fn retries_a_failed_rebalance_in_a_new_session() {
    // Kafka 0.8.2.2: an error in a new session was only logged.
    let expiry = Disconnect {
        member: 0,
        silence: 0,
        outage: 700,
    };
    let steps = [
        Join(0),
        Wait(1),
        expiry,
        Wait(650),
        Occupy {
            partition: 0,
            time: 500,
        },
    ];
    assert_eq!(errors(History::new(1, &steps)), [""; 0]);
}

#[test]
fn retries_a_rebalance_after_a_zookeeper_error() {
    // Kafka 0.8.2.2: an error outside an attempt ended the rebalance.
    for target in [Target::Any, Target::Delete, Target::Create] {
        let steps = [
            Join(0),
            Wait(1),
            arm(0, target, Fault::Reject),
            AddPartition,
        ];
        assert_eq!(errors(History::new(1, &steps)), [""; 0]);
    }
}

#[test]
fn releases_claimed_partitions_after_an_error() {
    // Kafka 0.8.2.2: owner nodes were forgotten after an error.
    let reject = arm(2, Target::Create, Fault::Reject);
    let steps = [Join(2), Wait(1), reject, AddPartition, Wait(1), Join(0)];
    assert_eq!(errors(History::new(2, &steps)), [""; 0]);
}

#[test]
fn change_ends_the_pause_between_attempts() {
    // KAFKA-1139: events waited until the rebalance ended. The pause is longer than a group may take to settle.
    let conflict = Occupy {
        partition: 1,
        time: 100,
    };
    for failure in [
        vec![conflict, AddPartition],
        vec![
            arm(0, Target::Create, Fault::Reject),
            AddPartition,
            Wait(100),
            AddPartition,
        ],
    ] {
        let history = History::new(1, &[vec![Join(0), Wait(1)], failure].concat());
        assert_eq!(
            errors(History {
                backoff: 600_000,
                ..history
            }),
            [""; 0]
        );
    }
}

#[test]
fn start_waits_for_the_session_of_a_crashed_member() {
    // All attempts together take 0.3 s, but the owner node lasts 3 s.
    let history = History::new(
        1,
        &[
            Occupy {
                partition: 0,
                time: 3000,
            },
            Join(0),
        ],
    );
    assert_eq!(
        errors(History {
            gives_up: true,
            ..history
        }),
        [""; 0]
    );
}

#[test]
fn job_reads_the_share_of_a_crashed_member() {
    // Member 0 crashes before member 1 starts, or while that waits for its commit.
    let before = vec![Join(0), Wait(1), Crash(0), Wait(1), Join(1)];
    let during = [&TWO_WORKERS[..], &read(1), &[Crash(0)]].concat();
    for steps in [before, during] {
        assert_eq!(errors(job(2, &steps)), [""; 0]);
    }
}

#[test]
fn job_fails_if_another_member_stalls() {
    let steps = [&TWO_WORKERS[..], &read(1), &[Wait(5000), Consume(1)]].concat();
    let errors = errors(job(2, &steps));
    let is_short = |text: &str| text.starts_with("t/0 ") && text.contains("no member");
    assert!(matches!(&errors[..], [it] if is_short(it)), "{errors:?}");
}

#[test]
fn timer_does_not_end_a_stream_with_queued_messages() {
    // The application gets an empty batch, and does other work for longer than `stop.wait.ms`.
    let history = History {
        messages: 3,
        ..job(1, &[Join(0), Wait(1), Consume(0), Wait(6000), Consume(0)])
    };
    assert_eq!(errors(history), [""; 0]);
}

#[test]
fn shutdown_makes_an_awaited_share_incomplete() {
    let steps = [&TWO_WORKERS[..], &read(1), &[Leave(1)]].concat();
    let errors = errors(job(2, &steps));
    let is_short = |text: &str| text.starts_with("t/0 ") && text.ends_with("shut down");
    assert!(matches!(&errors[..], [it] if is_short(it)), "{errors:?}");
}

#[test]
fn workers_with_crossed_ends_do_not_wait_for_each_other() {
    // Each worker gets the lower end for its own partition, and the higher one for the other.
    let history = History {
        latency: 400,
        ..job(2, &[WriteDuringLookups(8), Join(0), Join(2), Wait(400)])
    };
    assert_eq!(errors(history), [""; 0]);
}

#[test]
fn ended_worker_leaves_at_the_next_rebalance() {
    // Otherwise it would keep the partition, whose new message is after its limit.
    let steps = [&[Join(0), Wait(1)], &read(0)[..], &[Append(0), Join(1)]].concat();
    let history = History {
        lingers: true,
        ..job(1, &steps)
    };
    assert_eq!(errors(history), [""; 0]);
}

#[test]
fn worker_with_nothing_to_do_does_not_join() {
    // A member would wait for the owner node for longer than a group may take to settle.
    let conflict = Occupy {
        partition: 0,
        time: 60_000,
    };
    let next = [Leave(0), Wait(1), conflict, Join(1)];
    let steps = [&[Join(0), Wait(1)], &read(0)[..], &next].concat();
    assert_eq!(errors(job(1, &steps)), [""; 0]);
}

#[test]
fn commit_fails_if_its_partition_moved_during_the_batch() {
    // The batch is the first since the last commit, and takes longer than the rebalance waits.
    let slow = [Join(1), Wait(1), Process(1, 2500), Wait(1)];
    let next = [Join(0), Wait(3000), Commit(1)];
    let errors = errors(History {
        auto_commits: false,
        ..job(1, &[&slow[..], &next].concat())
    });
    assert!(
        matches!(&errors[..], [it] if it.contains("t/0")),
        "{errors:?}"
    );
}

#[test]
fn an_ended_worker_leaves_after_a_failed_release() {
    let first = [
        Join(2),
        Wait(400),
        Consume(2),
        Wait(400),
        Consume(2),
        Wait(1),
    ];
    let next = [
        Append(1),
        arm(2, Target::Delete, Fault::Reject),
        Join(1),
        Wait(400),
    ];
    let history = History {
        lingers: true,
        ..job(2, &[&first[..], &next].concat())
    };
    assert_eq!(errors(history), [""; 0]);
}

#[test]
fn a_worker_commits_a_partition_that_came_before_its_ends() {
    // Member 2 owns the added partition before it has its ends. Its goal is after the limit of member 0.
    let start = [WriteDuringLookups(12), Join(2), FailLookups(3), Wait(1)];
    let steps = [&start[..], &[AddPartition, Join(0), Wait(400)]].concat();
    let history = History {
        latency: 10,
        is_round_robin: true,
        ..job(1, &steps)
    };
    assert_eq!(run(&history, 18434).map(|it| it.errors), Ok(Vec::new()));
}

/// Members 0 and 1 get one of two partitions each.
const TWO_WORKERS: [Step; 4] = [Join(0), Wait(1), Join(1), Wait(400)];

fn arm(member: usize, target: Target, fault: Fault) -> Step {
    Arm(
        member,
        Trap {
            target,
            skip: 0,
            fault,
        },
    )
}

fn job(partitions: usize, steps: &[Step]) -> History {
    History {
        is_job: true,
        ..History::new(partitions, steps)
    }
}

/// Returns the errors that the applications get, which must be the same in all orders.
#[track_caller]
fn errors(history: History) -> Vec<String> {
    let of_order = |seed| {
        let ledger = run(&history, seed).unwrap();
        assert!(!ledger.has_unused_faults);
        ledger.errors
    };
    let errors = of_order(0);
    (1..ORDERS).for_each(|seed| assert_eq!(of_order(seed), errors, "seed {seed}"));
    errors
}
