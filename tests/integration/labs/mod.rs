//! The programs of docs/labs.md, under `kzc drill` and beside `kzc consume`.

#[path = "../../support/cargo.rs"]
mod cargo;
mod classic;
mod classic_group;
mod programs;
mod wrong_consumers;
