//! Histories with a name. Each runs in several orders of threads, and must keep all rules.

use crate::tests::group_checker::group::run;
use crate::tests::group_checker::history::History;
use crate::tests::group_checker::history::Step::{self, *};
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
fn end_of_a_lease_keeps_the_positions_without_a_listener() {
    // Only member 0 has a listener.
    for (member, processed) in [(0, 2), (1, 3)] {
        let before = [
            Join(member),
            Wait(1),
            Consume(member),
            Commit(member),
            Wait(1),
        ];
        let outage = [Consume(member), Step::late(member), Wait(700)];
        let history = History::new(1, &[&before[..], &outage].concat());
        for seed in 0..ORDERS {
            assert_eq!(run(&history, seed).unwrap().processed[0], processed);
        }
    }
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
