//! `kzc archive` on embedded clusters.

mod bad_input;
mod changed_logs;
mod fixture;
mod print;
mod runs;
mod verify;
mod workers;
