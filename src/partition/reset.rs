//! Chooses how a partition without a usable offset finds one.

use crate::config::AutoOffsetReset;

/// What `auto.offset.reset` must do next, and what it has done.
#[derive(Debug, Default)]
pub(crate) struct Reset {
    /// Replaces `auto.offset.reset` while there is no offset.
    first_rule: Option<AutoOffsetReset>,
    /// The offset that the last reset chose.
    last: Option<i64>,
    /// Whether the group needs the log from offset 0 on, because that is newer than its offsets.
    pub(crate) needs_all: bool,
    /// Whether the group is old, but has no offset that shows how much of the log it has read.
    pub(crate) may_need_all: bool,
}

impl Reset {
    pub(super) fn new(first_rule: Option<AutoOffsetReset>) -> Self {
        Self {
            first_rule,
            ..Self::default()
        }
    }

    /// Returns the rule that replaces `auto.offset.reset` at the fetch offset, if there is one.
    pub(super) fn rule_at(&self, fetched: Option<i64>) -> Option<AutoOffsetReset> {
        self.first_rule.filter(|_| fetched.is_none())
    }

    /// Whether a reset from the fetch offset to `offset` shows that an earlier reset has not helped.
    pub(crate) fn is_futile(&self, fetched: Option<i64>, offset: i64) -> bool {
        fetched.is_some() && [Some(offset), self.last].contains(&fetched)
    }

    pub(super) fn record(&mut self, offset: i64) {
        self.last = Some(offset);
    }
}
