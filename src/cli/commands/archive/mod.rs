//! `kzc archive` stores topics in a folder, each message once. The folder holds the position, so there is no group.
//!
//! ```text
//!  stream ---> Transfer ---> Stage ---> _kzc/T/P/tmp/* --link--> _kzc/T/P/N.receipt --rename--> T/P-START.jsonl.zst
//!                                       not visible              the commit                     visible and final
//! ```
//!
//! The protocol, which knows neither brokers nor clocks:
//!
//! - `chain`: the receipts of a partition; commits, publishes and cleans up
//! - `stage`, `staged_file`, `compression`: write the files of the next receipt
//! - `spill`: keeps the lines of the days that have no open file
//! - `receipt`, `log_mark`, `sealed`: the stored format, and the identity of a log
//! - `starts`: where the first run of each topic has started
//! - `file_name`: the names of visible files and their folders
//! - `stray_files`: finds visible files that are newer than the receipts
//! - `disk`, `local_disk`: the file operations
//! - `checker`: searches for a broken guarantee, on a file system in memory
//!
//! The command:
//!
//! - `arguments`, `command`: the command line, and the start of a run
//! - `preparation`: checks each topic before anything is written, and records its start
//! - `first_run`: finds where new topics start
//! - `folder`: checks and lists the whole folder
//! - `source`: the requests to the cluster
//! - `omitted_partitions`: fails a run without a partition that the brokers omit
//! - `worker`: decides what each partition needs, until all are done
//! - `wave`: reads some partitions with one connector, without waiting for a silent one
//! - `comparison`: checks that a log without new messages is still the archived one
//! - `backlog`, `advisory_lock`: a partition that is not done, and its lock
//! - `open_transactions`: fails a run at a transaction that hangs
//! - `setback`: why an attempt has not finished a partition
//! - `transfer`: moves the messages of a stream into receipts
//! - `verify`: compares the files with their receipts
//! - `print`: prints the lines of topics in the order of their offsets
//! - `reader`: reads and checks receipts and files, for both
//! - `report`: the summaries
//!
//! A run postpones partitions that deliver nothing; however many they are, they delay it by only a few times
//! `stop.wait.ms`.
//!
//! A stored topic that an ACL hides from the filter fails each run, but with `--bootstrap-server` before Kafka 1.0 it
//! counts as deleted.

mod advisory_lock;
pub(crate) mod arguments;
mod backlog;
mod chain;
#[cfg(test)]
mod checker;
mod command;
mod comparison;
mod compression;
mod disk;
mod file_name;
mod first_run;
mod folder;
mod local_disk;
mod log_mark;
mod omitted_partitions;
mod open_transactions;
mod preparation;
mod print;
mod reader;
mod receipt;
mod report;
mod sealed;
mod setback;
mod source;
mod spill;
mod stage;
mod staged_file;
mod starts;
mod stray_files;
mod transfer;
mod verify;
mod wave;
mod worker;

pub(crate) use command::archive;
