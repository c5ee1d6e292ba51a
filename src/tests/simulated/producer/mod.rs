//! The producer of applications.
//!
//! - `messages`: the content of the topic, and messages that it cannot store
//! - `leaderless`: partitions without a leader
//! - `starting_clusters`: keys while the brokers list fewer partitions
//! - `faulty_brokers`: error codes, and responses that lack a part
//! - `batch_sender`: the retries and the progress that `kzc produce` relies on
//! - `timeouts`: outages, quotas and idle connections
//! - `recipe`: the program in the comment of `TopicProducer`
//! - `random_faults`: a seeded search for lost or reordered messages
//! - `harness`: producers, and the logs that they have written

mod batch_sender;
mod faulty_brokers;
mod harness;
mod leaderless;
mod messages;
mod random_faults;
mod recipe;
mod starting_clusters;
mod timeouts;
