//! The programs of docs/labs.md, under `kzc drill` and beside `kzc consume`.

mod classic;
mod classic_group;
pub(crate) mod programs;
mod wrong_consumers;
