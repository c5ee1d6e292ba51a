//! What do the tools for operators show?
//!
//! - `group_admins`: denied, missing and unreachable groups, seen from outside

mod group_admins;
