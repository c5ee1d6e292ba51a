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
