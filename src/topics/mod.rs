//! Decides whether a name still means the same topic, as plain state without a lock, a socket or a clock.
//!
//! ```text
//!  rebalancers, job, offset store --- Sighting ---> TopicHistory --- TopicChange ---> partitions, job
//! ```
//!
//! All sightings pass through `TopicTracker::apply`, which also ends the partitions of a deleted topic. The history
//! returns a change for as long as it holds, to each holder of an earlier stamp. So two threads can report the same
//! sighting in any order, and a late change cannot end a partition of the next topic.
//!
//! - `stamp`: distinguishes topics of the same name, with the only comparison
//! - `sighting`: what one response shows of a topic
//! - `topic_life`: what has become of the topics of one name, with the only timer for a missing one
//! - `history`: the lives of all topics of a connector
//! - `position`: whether a position that an earlier run has stored fits its log
//!
//! If the history returned a change only once, a rebalance could overtake the thread that has received the change, and
//! start the next topic before the job knows of it. For the same reason, a stamp replaces a count of incarnations: it
//! is also valid in stored data, and in another process.
//!
//! A fetcher reports no sighting. It compares the id itself, because each partition may follow a new topic only when
//! its own leader has that topic.
//!
//! # Is this still the same log?
//!
//! An offset means something only in the log from which it was read. In any other, a member that continues at 10 skips
//! ten messages that it has never seen. Three things can be replaced under the same name, so each has its own check:
//!
//! - **The cluster.** From Kafka 0.10.1 on, the client learns its id at the start, and checks it on each new connection.
//!   It follows a wiped cluster, with a warning, once no broker of the old one responds; see `cluster_identity`.
//! - **The topic.** Each partition, job and pending write carries a `TopicStamp`: the creation of the topic's znode, or
//!   the topic's id. A later stamp restarts the partition at its first message. For a stopped group, the age of its
//!   znode or the metadata of its commit replaces the stamp. Checkpoints and archives call `fit`.
//! - **The leader.** An unclean election can give the last offsets to other messages, which *leader epochs* reveal
//!   (KIP-320). `LeaderHistory` remembers the epochs of the fetched batches. Without a new epoch, a short log does not
//!   show where it was cut, so `auto.offset.reset` applies.
//!
//! A cluster that starts again omits topics and partitions for some seconds, which looks like a deletion. So a reader
//! waits in `RestartWatch`, a job in `OmittedPartitionWait`, and a producer in `KeyPartitions`.

mod history;
mod position;
mod sighting;
mod stamp;
mod topic_life;

#[cfg(test)]
mod tests;

pub(crate) use history::TopicHistory;
pub use position::{Found, LastMessage, LogIdentity, Misfit, Position, fit};
pub(crate) use sighting::{Sighting, Sightings, first_omitted, partition_lists, partitions_of};
pub(crate) use stamp::{Incarnation, TopicStamp};
pub(crate) use topic_life::TopicChange;
