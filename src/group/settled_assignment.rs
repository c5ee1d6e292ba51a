//! The assignment of a member between two rebalances.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::offsets::OwnedPartitions;

/// The result of the last rebalance, until the next one is requested.
///
/// The owned partitions alone do not show that: a spare member owns none, but so does any member in a rebalance.
#[derive(Default)]
pub(super) struct SettledAssignment(Mutex<Settlement>);

#[derive(Default)]
struct Settlement {
    owned: Weak<OwnedPartitions>,
    /// The topics that the application has named, and of which the member has got no partition.
    unread_topics: Vec<String>,
}

impl SettledAssignment {
    /// Records that a rebalance for the `named` topics has ended with `owned`.
    pub(super) fn set<'a>(
        &self,
        owned: &Arc<OwnedPartitions>,
        named: impl IntoIterator<Item = &'a str>,
    ) {
        let read = BTreeSet::from_iter(owned.partitions.keys().map(|it| it.topic()));
        let unread = named.into_iter().filter(|it| !read.contains(it));
        *self.0.lock() = Settlement {
            owned: Arc::downgrade(owned),
            unread_topics: unread.map(str::to_owned).collect(),
        };
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = Settlement::default();
    }

    pub(super) fn is(&self, owned: &Arc<OwnedPartitions>) -> bool {
        self.0.lock().owned.as_ptr() == Arc::as_ptr(owned)
    }

    /// Returns the named topics without a partition in `owned`. `None` unless `owned` is the settled assignment.
    pub(super) fn unread_topics(&self, owned: &Arc<OwnedPartitions>) -> Option<Vec<String>> {
        let settled = self.0.lock();
        (settled.owned.as_ptr() == Arc::as_ptr(owned)).then(|| settled.unread_topics.clone())
    }
}
