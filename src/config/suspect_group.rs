//! Warns of a `group.id` that includes quotes or a comment.
//!
//! A property file has neither quotes nor comments after a value, so `group.id=billing # nightly` names a new group,
//! which reads its topics again. Java reads the same name, and the group may exist, so this is no error.

use crate::config::key_table::trimmed;

/// The `group.id` of a file, which its author has probably not meant.
#[derive(Clone)]
pub(super) struct SuspectGroup {
    name: String,
    /// Such as "in line 2 of a.properties".
    place: String,
}

impl SuspectGroup {
    /// Returns `None` for an ordinary name.
    pub(super) fn of(value: &str, place: String) -> Option<Self> {
        let name = trimmed(value).to_owned();
        let is_suspect =
            name.starts_with(['"', '\'']) || name.contains(" #") || name.contains("\t#");
        is_suspect.then_some(Self { name, place })
    }

    /// Logs the warning, unless a setter or another file has replaced the name by another `group_id`.
    pub(super) fn warn_if_used(&self, group_id: &str) {
        let Self { name, place } = self;
        if name == trimmed(group_id) {
            warn!(
                "group.id {place} names the group `{name}`, because quotes and comments are part of a value; \
                 remove them, unless the group has this name"
            );
        }
    }
}
