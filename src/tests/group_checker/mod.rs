//! Runs real members on a ZooKeeper in memory, and searches histories of a group for a broken rule.
//!
//! 1. One member delivers a partition at a time: the one whose session has the owner node.
//! 2. A stored offset never goes back.
//! 3. A stored offset is never ahead of the messages that the members have processed.
//! 4. When the faults end, every partition gets an owner, and a shutdown stores the owner's position.
//!
//! The workers of a job read logs that grow, and keep these rules, too:
//!
//! 5. No worker delivers a message at or after its limit.
//! 6. When the streams of a worker have ended without an error, the ends of the logs at its start are stored.
//! 7. Every stream ends.
//! 8. When the faults end, no worker fails, unless a worker whose streams have ended keeps its partitions.
//! 9. Without automatic commits, a worker repeats messages only after a lost session, a slow batch or a failed commit.
//!    A successful commit covers all messages that the worker has consumed and will not receive again.
//!
//! ```text
//!  seed ---> History ---> Group ---> ZooKeeperRebalancer, Member, Delivery, Job, Committer, ZkClient
//!                           |                                                             |
//!                         Ledger <------------ after each request ------------- MemoryZooKeeper
//! ```
//!
//! - `search`: the test of random histories, which shrinks a failure
//! - `rules`: what the members have delivered and stored, and the rules
//! - `job_rules`: the same for a job
//! - `history`: the steps of a history, and their random choice
//! - `group`: runs the steps
//! - `process`: one member, with a model of its fetchers and its application
//! - `worker`: the application of a job, which reads real streams
//! - `logs`: the logs of a job
//! - `examples`: histories with a name
//!
//! The fetchers, the sockets, the restoration of watches and the supervisor of a session are models.

mod examples;
mod group;
mod history;
mod job_rules;
mod logs;
mod process;
mod rules;
mod search;
mod worker;
