//! `kzc archive` stores topics in a folder, each message once. The folder holds the position, so there is no group.
//!
//! ```text
//!  stream ---> Transfer ---> Stage ---> _kzc/T/P/tmp/* --link--> _kzc/T/P/N.receipt --rename--> T/P-START.jsonl.zst
//!                                       not visible              the commit                     visible and final
//! ```
//!
//! A run takes these steps:
//!
//! - `arguments`, `command`: the command line, and the start of a run
//! - `preparation`: checks each topic before anything is written, and records its start
//! - `first_run`: finds where new topics start
//! - `source`: the requests to the cluster
//! - `worker`: decides what each partition needs, until all are done
//! - `backlog`: a partition that is not done
//! - `setback`: why an attempt has not finished a partition
//! - `wave`: reads some partitions with one connector, without waiting for a silent one
//! - `transfer`: moves the messages of a stream into receipts
//! - `report`: the summaries
//!
//! The folders:
//!
//! - `storage`: the protocol that writes and commits files
//! - `format`: the names and contents of those files
//! - `checks`: further reasons for a run to fail
//! - `reading`: `--verify` and `--print`
//! - `checker`: searches for a broken guarantee of the protocol, on a file system in memory
//!
//! A run postpones partitions that deliver nothing; however many they are, they delay it by only a few times
//! `stop.wait.ms`.
//!
//! A stored topic that an ACL hides from the filter fails each run, but with `--bootstrap-server` before Kafka 1.0 it
//! counts as deleted.

pub(crate) mod arguments;
mod backlog;
#[cfg(test)]
mod checker;
mod checks;
mod command;
mod first_run;
mod format;
mod preparation;
mod reading;
mod report;
mod setback;
mod source;
mod storage;
mod transfer;
mod wave;
mod worker;

pub(crate) use command::archive;
