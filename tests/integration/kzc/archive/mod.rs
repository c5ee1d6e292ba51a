//! `kzc archive` on embedded clusters.

mod bad_input;
mod bad_parts;
mod changed_logs;
mod fixture;
mod print;
mod recovery;
mod runs;
mod summary;
mod unused_storage;
mod verify;
mod workers;
