//! Writes during which the connection or the session ends, while another client changes the same node.

use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::coordination::{ConsumerThreadId, GroupRegistry};
use crate::tests::simulator::{explore, spawn, wait_for};
use crate::thread::Stopper;
use crate::zk::tests::in_memory::{Fault, MemoryZooKeeper, SESSION_TIMEOUT, Server, Target, Trap};
use crate::zk::{NodeLifetime, ZkClient};

const OWNER: &str = "/consumers/g/owners/t/0";
const MEMBER: &str = "/consumers/g/ids/g_m";
const OFFSET: &str = "/consumers/g/offsets/t/0";

const LOST_REQUEST: Fault = Fault::Break {
    applied: 0,
    silence: 0,
    outage: 10,
};
const LOST_RESPONSE: Fault = Fault::Break {
    applied: 1,
    silence: 0,
    outage: 10,
};
const NEW_SESSION: Fault = Fault::Expire { stall: 0 };

#[test]
fn interrupted_release_keeps_the_node_of_the_next_owner() {
    for fault in [(Target::Delete, LOST_RESPONSE), (Target::Stat, NEW_SESSION)] {
        let ends = interrupt(OWNER, own, |zk| _ = release(zk), fault, occupy);
        assert_eq!(ends, [((), "other".into())], "{fault:?}");
    }
}

#[test]
fn release_succeeds_after_a_lost_request_or_response() {
    for fault in [LOST_REQUEST, LOST_RESPONSE] {
        let ends = interrupt(OWNER, own, release, (Target::Delete, fault), |_, _| ());
        assert_eq!(ends, [(true, MISSING.into())], "{fault:?}");
    }
}

#[test]
fn interrupted_claim_keeps_the_node_of_the_next_owner() {
    // The node names another thread of the member, so the claim reads it and then writes it.
    let ends = interrupt(
        OWNER,
        own,
        |zk| claim(zk, 1),
        (Target::Get, NEW_SESSION),
        occupy,
    );
    assert_eq!(ends, [(false, "other".into())]);
}

#[test]
fn claim_corrects_its_earlier_node_after_a_lost_response() {
    let fault = (Target::Create, LOST_RESPONSE);
    let ends = interrupt(OWNER, own, |zk| claim(zk, 1), fault, |_, _| ());
    assert_eq!(ends, [(true, "g_m-1".into())]);
}

#[test]
fn interrupted_unregistration_keeps_the_next_registration() {
    for fault in [(Target::Delete, LOST_RESPONSE), (Target::Stat, NEW_SESSION)] {
        let ends = interrupt(
            MEMBER,
            registered,
            |zk| _ = group(zk).unregister("g_m"),
            fault,
            occupy,
        );
        assert_eq!(ends, [((), "other".into())], "{fault:?}");
    }
}

#[test]
fn interrupted_registration_keeps_that_of_another_process() {
    let fault = (Target::Get, NEW_SESSION);
    let ends = interrupt(MEMBER, registered, |zk| register(zk, "new"), fault, occupy);
    assert_eq!(ends, [(false, "other".into())]);
}

#[test]
fn interrupted_commit_without_owner_keeps_a_later_offset() {
    let replaced = interrupt(OFFSET, stored, store, (Target::Set, LOST_RESPONSE), commit);
    let with_parent = |zk: &Zk| put(zk, "/consumers/g/offsets/t");
    let created = interrupt(
        OFFSET,
        with_parent,
        store,
        (Target::Create, LOST_RESPONSE),
        commit,
    );
    for (error, data) in [replaced, created].concat() {
        assert_eq!(data, "150");
        assert!(error.unwrap().ends_with("the write may have succeeded"));
    }
}

#[test]
fn commit_without_owner_succeeds_after_a_lost_response() {
    let ends = interrupt(
        OFFSET,
        stored,
        store,
        (Target::Set, LOST_RESPONSE),
        |_, _| (),
    );
    assert_eq!(ends, [(None, "100".into())]);
}

#[test]
fn interrupted_deletion_keeps_the_next_group_of_that_name() {
    let ends = interrupt(
        OFFSET,
        stored,
        delete_group,
        (Target::Delete, LOST_RESPONSE),
        commit,
    );
    assert_eq!(ends, [(true, "150".into())]);
}

#[test]
fn group_is_deleted_after_a_lost_request() {
    let fault = (Target::Delete, LOST_REQUEST);
    let ends = interrupt("/consumers/g", stored, delete_group, fault, |_, _| ());
    assert_eq!(ends, [(true, MISSING.into())]);
}

#[test]
fn deleting_a_persistent_member_keeps_a_live_one() {
    let delete = |zk: &Zk| group(zk).delete_persistent_members(&["g_m".into()]).is_ok();
    let ends = interrupt(
        MEMBER,
        |zk| put(zk, MEMBER),
        delete,
        (Target::Delete, LOST_RESPONSE),
        occupy,
    );
    assert_eq!(ends, [(true, "other".into())]);
}

type Zk = Arc<ZkClient>;

const MISSING: &str = "no node";

#[test]
fn an_ignored_transaction_names_the_version_that_it_needs() {
    let ignored = Fault::Break {
        applied: 0,
        silence: 0,
        outage: 60_000,
    };
    let delete = |zk: &Zk| group(zk).delete_group().unwrap_err().chain();
    for (text, data) in interrupt(OFFSET, stored, delete, (Target::Delete, ignored), |_, _| ()) {
        assert!(text.contains("needs ZooKeeper 3.4"), "{text}");
        assert_eq!(data, "1");
    }
}

/// Runs `call` in many orders of threads. `other` changes the node at `path` directly after the fault.
///
/// Returns each distinct result, with the data of the node at the end.
fn interrupt<T: PartialEq + Send + 'static>(
    path: &'static str,
    prepare: fn(&Zk),
    call: fn(&Zk) -> T,
    (target, fault): (Target, Fault),
    other: fn(&mut Server, &str),
) -> Vec<(T, String)> {
    let run = move || {
        let zookeeper = MemoryZooKeeper::new();
        let (zk, _events) = zookeeper.connect();
        prepare(&zk);
        zookeeper.with(|server| {
            server.arm(
                0,
                Trap {
                    target,
                    skip: 0,
                    fault,
                },
            )
        });
        let calling = spawn(move || call(&zk));
        wait_for(None, || !zookeeper.with(|server| server.is_armed()));
        zookeeper.with(|server| other(server, path));
        zookeeper.run_for(SESSION_TIMEOUT);
        let result = calling.join().unwrap();
        let data = zookeeper.with(|it| it.node(path).map_or(MISSING.into(), |node| node.0));
        (result, data)
    };
    // A session must end between two steps of the caller, which few orders do.
    let orders = if matches!(fault, Fault::Expire { .. }) {
        300
    } else {
        10
    };
    let mut ends: Vec<_> = (0..orders).map(|seed| explore(seed, run)).collect();
    ends.dedup();
    ends
}

fn group(zk: &Zk) -> GroupRegistry {
    GroupRegistry::new(Arc::clone(zk), "g")
}

fn partition() -> TopicPartition {
    TopicPartition::new("t", 0)
}

fn own(zk: &Zk) {
    assert!(claim(zk, 0));
}

fn registered(zk: &Zk) {
    assert!(register(zk, "old"));
}

fn stored(zk: &Zk) {
    put(zk, OFFSET);
}

fn put(zk: &Zk, path: &str) {
    zk.create_with_parents(path, b"1", NodeLifetime::Persistent)
        .unwrap();
}

fn claim(zk: &Zk, thread: usize) -> bool {
    let claims = [(partition(), ConsumerThreadId::new("g_m", thread))];
    group(zk).owners.claim(&claims)[0].is_ok()
}

fn release(zk: &Zk) -> bool {
    matches!(group(zk).owners.release(&[partition()])[..], [Ok(true)])
}

fn register(zk: &Zk, registration: &str) -> bool {
    // A stopped signal ends the wait for another session's node.
    let stopped = Stopper::new().signal();
    group(zk).register("g_m", registration, &stopped).is_ok()
}

/// Stores offset 100, and returns the error.
fn store(zk: &Zk) -> Option<String> {
    let stored = group(zk).offsets.store(&[(partition(), 100)]).remove(0);
    stored.err().map(|error| error.chain())
}

fn delete_group(zk: &Zk) -> bool {
    group(zk).delete_group().unwrap()
}

fn occupy(server: &mut Server, path: &str) {
    server.occupy(path, "other").unwrap();
}

fn commit(server: &mut Server, path: &str) {
    server.put(path, "150");
}
