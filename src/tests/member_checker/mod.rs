//! Runs one real member without sockets, and searches the orders of its operations and threads for a broken rule.
//!
//! | rule | what must hold |
//! |---|---|
//! | gap | no message is left out without a seek, a skip or a reported reset; a job passes only what had expired at its start |
//! | repeat | no message comes again without a cause |
//! | hidden | no control record, no aborted message and no message outside the ranges of a job is delivered |
//! | stopped | no message comes during a pause or a rebalance |
//! | ahead | no commit covers a message that the application has not processed, still keeps, or has dropped without a further request |
//! | back | no commit goes back without a seek, a reported reset or a reported truncation |
//! | listed | Kafka has each offset that a commit of a stream returns, even if the commit has omitted it as unchanged |
//! | drain | a rebalance or a shutdown waits for the messages in flight, and no longer |
//! | abandon | exactly the messages that lose their last ack handle are reported, and fail a job after the time for a seek, but not during their pause |
//! | limit | a job delivers no message that was written after its start |
//! | end | a stream of a job ends only after all messages and their commit, or names the partitions that are short |
//! | ranges | a job of ranges reports exactly those as read |
//! | epoch | a commit stores the leader epoch of the message before its offset, or none |
//! | origin | a commit stores a topic id, and a number of partitions that excludes an added one without an offset |
//! | error | no valid message is reported as bad |
//! | refetch | no queued message is dropped without a seek, a pause, a rebalance, a bad message, a failed handler or `next` after a cancelled batch |
//! | stall | when the faults end, every message arrives |
//! | wake | no thread needs a timer to notice what another one has done, and no change waits for two fetches of an idle member |
//! | leak | in the end, no bytes are in a queue, and no message is in flight |
//!
//! `Fetcher`, `MessageStream`, `PolledStream`, `Committer`, `Delivery`, `Job` and everything between them are real, including unpacking ahead.
//! A handler of `process_batch` can fail, panic or be cancelled, and its messages then count as not delivered.
//! The brokers, the offset store, the session and the leader finder are models.
//! With origins, the rules also hold across an unclean election between two owners, in a topic that was created
//! again, and in an added partition. `gap` and `repeat` are suspended until the member has the id of the new topic.
//!
//! - `sequences`: the search through orders of operations, in one thread
//! - `threads`: the search through orders of threads
//! - `abandoned`: the same for jobs whose application drops messages without an acknowledgement
//! - `examples`: shrunk sequences that have shown a fault
//! - `world`: runs a sequence
//! - `operation`: the operations of a sequence
//! - `task`: an async task that polls a stream
//! - `rig`: the member
//! - `setup`: its settings
//! - `servers`: the brokers, the offset store and the session
//! - `log`: the log of a partition
//! - `book`: what the application may expect of a partition

mod abandoned;
mod book;
mod examples;
mod log;
mod operation;
mod rig;
mod sequences;
mod servers;
mod setup;
#[cfg(feature = "async")]
mod task;
mod threads;
mod world;

#[cfg(all(feature = "async", feature = "embedded"))]
pub(crate) use task::Woken;
