//! Stores and replicates messages.
//!
//! Followers do not fetch: an append writes to the logs of all replicas in sync, under the lock of the state.
//! So the death of a leader loses no acknowledged message.
//!
//! - `partition`: the leader of a partition, its replicas and their logs
//! - `replica_log`: the log of one replica, in memory
//! - `partition_store`: the files of a log
//! - `append_rules`: converts a produced set to its stored form
//! - `transaction_batch`: reads the batches of transactions, and builds their markers
//! - `transaction_index`: the open and the aborted transactions of a log

pub(crate) mod append_rules;
pub(crate) mod partition;
pub(crate) mod partition_store;
pub(crate) mod replica_log;
pub(crate) mod transaction_batch;
mod transaction_index;
