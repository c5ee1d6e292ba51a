//! `kzc archive` on embedded clusters.

mod bad_input;
mod bad_parts;
mod changed_logs;
mod fixture;
mod later_topics;
mod omitted_partitions;
mod print;
mod recovery;
mod runs;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod stepped;
mod summary;
mod unused_storage;
mod verify;
mod workers;
