//! Histories with a name. Each runs in several orders of threads, and must keep all rules.

use crate::tests::group_checker::group::run;
use crate::tests::group_checker::history::Step::{self, *};
use crate::tests::group_checker::history::{History, read};
use crate::tests::group_checker::rules::LOG_END;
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
    for partitions in [1, 2] {
        let steps = [Join(0), Wait(1), Crash(0), Wait(1), Join(1)];
        assert_eq!(errors(job(partitions, &steps)), [""; 0]);
    }
}

#[test]
fn job_ends_without_the_share_of_a_live_member() {
    let steps = [
        &[Join(0), Wait(1), Join(1), Wait(4000)],
        &read(1)[..],
        &[Crash(0), Wait(1000)],
    ]
    .concat();
    for seed in 0..ORDERS {
        let ledger = run(&job(2, &steps), seed).unwrap();
        assert_eq!(
            (&ledger.processed[..2], ledger.errors.len()),
            (&[0, LOG_END][..], 0)
        );
    }
}

#[test]
fn shutdown_makes_an_awaited_share_incomplete() {
    let steps = [Join(0), Wait(1), Crash(0), Join(1), Wait(1), Leave(1)];
    let errors = errors(job(1, &steps));
    assert!(
        errors
            .iter()
            .any(|it| it.ends_with("waited for the partition")),
        "{errors:?}"
    );
}

#[test]
fn job_reads_a_partition_that_an_ended_member_declined() {
    let steps = [move_to_ended_member(), read(1).to_vec(), vec![Leave(0)]].concat();
    assert_eq!(errors(job(2, &steps)), [""; 0]);
}

#[test]
fn partition_that_no_member_claims_is_incomplete() {
    let errors = errors(History {
        lingers: true,
        ..job(2, &move_to_ended_member())
    });
    let is_unclaimed = |text: &str| text.starts_with("t/1 ") && text.contains("has not claimed");
    assert!(
        matches!(&errors[..], [text] if is_unclaimed(text)),
        "{errors:?}"
    );
}

/// Assigns the unread partition 1 of member 1 to member 0, whose stream has ended.
fn move_to_ended_member() -> Vec<Step> {
    [
        &[Join(1), Wait(1), Join(0), Wait(4000)],
        &read(0)[..],
        &[AddPartition, Wait(1)],
    ]
    .concat()
}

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
