//! A consumer group under random faults.
//!
//! Members join, leave, crash, stall, pause partitions and lose their ZooKeeper sessions.
//! A member can be connected to a ZooKeeper server that is cut off from its ensemble.
//! Some members process messages in thread pools.
//! Brokers stop, restart, stop responding and send damaged responses.
//! Leaders move, partitions are added, and the topic is deleted and recreated.
//! ZooKeeper hangs, restarts and sends damaged nodes. Numbered messages are written all the time.
//!
//! - While a member owns a partition, no call of another member returns a message of it, unless the call began before
//!   the owner's znode was seen. A member whose session was expired early may need a session timeout to notice.
//! - Stored offsets never decrease and never pass an unprocessed message. For a recreated topic, this applies from the
//!   first claim on, because earlier owners may still store old positions.
//! - While a member owns a partition, it receives the messages in order, without a gap or repetition.
//!   Only after the end of its lease, it returns to a message that its pool had not acknowledged by then.
//! - After each quiet period, every partition has one live owner, every acknowledged message of the present topic has
//!   been processed, and the stored offsets are the ends of the logs.
//! - Joining, leaving, settling, and every call of a stream or connector take no longer than the limits below.
//!
//! A second run has no ZooKeeper. Its coordinator moves and sends errors, and listeners report the owners.
//! The address of a broker passes to another cluster, which must get no request except for its id.
//! This run keeps the topic and the other ports, and checks the stored offsets only after each quiet period.
//!
//! The seed does not fix the timing, so a failure can need several attempts to recur.

mod brokers;
mod claims;
mod delivery;
mod driver;
mod group;
mod jobs;
mod listener;
mod member;
mod observer;
mod pool;
mod producer;
mod record;
mod topic;
mod world;
mod zookeeper;

use std::time::Duration;

use crate::random_group::driver::Driver;
use crate::support::{from_environment, random_seed, search_depth};

const TOPIC: &str = "numbers";
const GROUP: &str = "g";

/// For a shutdown, even if ZooKeeper cannot be reached.
const LEAVE_LIMIT: Duration = Duration::from_secs(8);
/// For connecting and the first rebalance, even when ZooKeeper does not respond.
const JOIN_LIMIT: Duration = Duration::from_secs(20);
/// For a call of a stream, in addition to its timeout, and for every other call that has nothing to wait for.
const CALL_LIMIT: Duration = Duration::from_secs(5);
/// From the end of all faults until the group is stable.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);

#[test]
fn group_survives_random_faults() {
    // Kafka 0.8.2.2: other threads saw partitions that were partly released.
    run(true);
}

#[test]
fn broker_group_survives_random_faults() {
    run(false);
}

fn run(has_zookeeper: bool) {
    let seed = random_seed();
    let seconds = from_environment("KZC_RANDOM_SECONDS").unwrap_or(search_depth(20));
    let replay = format!("KZC_RANDOM_SEED={seed} KZC_RANDOM_SECONDS={seconds}");
    println!("{replay}");
    let mut driver = Driver::start(seed, has_zookeeper);
    let is_sound = driver.run(Duration::from_secs(seconds));
    let record = driver.finish();
    println!("{}", record.summary());
    assert!(is_sound, "{}{replay}", record.transcript());
}
