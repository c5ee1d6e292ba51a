//! Runs the workers of a batch job on servers in memory, and searches their histories for a broken rule.
//!
//! | rule | what must hold |
//! |---|---|
//! | success | a topic without an error is read and committed up to the ends of the logs that existed at the worker's start |
//! | limit | no worker delivers a message that was written after its start, also not one of a recreated topic |
//! | ahead | no commit passes a message that the log has and no worker has processed |
//! | gap | no commit passes an unread message that was deleted after the start of its worker |
//! | back | no stored offset goes back |
//! | repeat | no message comes twice without a fault; without automatic commits, only after a lost session or a slow message |
//! | commit | a commit of the application covers what it has consumed and will not receive again, or names the partition |
//! | cause | each error has its cause: a shutdown, a deleted topic, lost messages, or the end of `stop.wait.ms` |
//! | timer | when the faults end, no worker needs `stop.wait.ms`, also after a deletion or beside an ended stream |
//! | expiry | a job that runs every four days keeps its offsets on a broker |
//! | end | every stream and every shutdown ends |
//!
//! Messages that had expired before the start of a worker count as read. With `fail.on.data.loss`, it must report them.
//!
//! ```text
//!  seed ---> History ---> Cluster ---> Worker ---> ConsumerConnector
//!                            |           |           |          |
//!                            v           v           v          v
//!                            +------> Ledger <--- ModelBroker, MemoryZooKeeper
//! ```
//!
//! The whole `ConsumerConnector` is real, with all its threads, down to the bytes of its requests to the broker.
//! So are the database of ZooKeeper and the coordinator's `ConsumerGroup`, which are those of the embedded cluster.
//! The application, the sockets, the supervisor of a ZooKeeper session and the rest of the broker are models.
//! There is one broker, without fetch sessions and transactions, and `auto.offset.reset` is `smallest`.
//! No topic is replaced faster than `History::replacement_time`, because `limit` and `success` do not hold then.
//!
//! - `rules`: what the workers have received and stored, and the rules
//! - `history`: the steps of a history, and their random choice
//! - `cluster`: runs the steps
//! - `worker`: one connector and its application
//! - `topics`: the logs, and what has happened to their messages
//! - `broker`, `coordinator`: the responses about logs, and about the group
//! - `examples`: histories with a name

mod cluster;
mod examples;
mod history;
mod layout;
mod requests;
mod rules;
mod servers;
mod topics;
mod worker;

pub(crate) use cluster::run;
pub(crate) use history::History;
