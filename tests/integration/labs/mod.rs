//! The programs of docs/labs.md, under `kzc drill` and in a group with `kzc consume`.

mod classic;
mod classic_group;
pub(crate) mod programs;
mod wrong_consumers;
