//! Delivers partitions outside a group, and follows their topics.
//!
//! - `ungrouped_assignment`: starts the delivery, and ends the streams if a topic is created again
//! - `stream_choice`: the stream that reads a partition
//! - `topic_follower`: checks the topics of a service, and adds their new partitions
//! - `tail_topics`: lets the streams of `kzc` outlast missing, deleted and recreated topics

mod stream_choice;
mod tail_topics;
mod topic_follower;
mod ungrouped_assignment;

pub(crate) use stream_choice::threads_of;
pub(crate) use topic_follower::FollowerParts;
pub(crate) use ungrouped_assignment::UngroupedAssignment;
