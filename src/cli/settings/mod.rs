//! How a file, properties and flags become a configuration.
//!
//! ```text
//!  --config ---> --property ---> flags ---> Settings, with its ConsumerConfig
//! ```
//!
//! - `consumer_settings`: merges the three sources, of which each overrides the one before it
//! - `consume_flags`: translates the flags of `consume` into keys, and rejects one that contradicts `--property`
//! - `group_id`: finds the group that the command line or the file names
//! - `builder_values`: reads the keys of a configuration that is not built yet
//! - `listed_names`: accepts the names of groups as tables print them
//! - `kerberos_restart`: replaces the process if Kerberos needs other environment variables
//! - `broker_wait`: retries the first connection to the brokers
//!
//! `kzc produce` has its own keys, in `commands/produce/produce_settings.rs`.

mod broker_wait;
pub(crate) mod builder_values;
mod consume_flags;
mod consumer_settings;
pub(crate) mod group_id;
pub(crate) mod kerberos_restart;
pub(crate) mod listed_names;

pub(crate) use consumer_settings::{Settings, zookeeper_variable};
