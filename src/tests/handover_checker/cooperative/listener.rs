//! The listener of a [`Writer`], which also checks the rule `calls`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::tests::handover_checker::cooperative::history::{Callback, Commits};
use crate::tests::handover_checker::cooperative::writer::Writer;
use crate::tests::kit::*;
use crate::{Error, ListenerResult, RebalanceListener};

/// An incremental one stores only the results of its argument. An ordinary one ignores its argument.
pub(super) struct Listener {
    writer: Arc<Writer>,
    /// The partitions of a call that has failed, or has outlasted the lease. The next call must be their `on_lost`.
    must_lose: BTreeSet<i32>,
}

impl RebalanceListener for Listener {
    fn on_assign(
        &mut self,
        connector: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        let (writer, added) = (Arc::clone(&self.writer), numbers(partitions));
        let listed = writer.listed.lock().clone();
        self.require(self.must_lose.is_empty(), "on_assign replaces on_lost");
        self.require(listed.is_disjoint(&added), "on_assign repeats a partition");
        if !writer.settings.hands_over() {
            self.require(listed.is_empty(), "on_assign gets a part");
            let owes_join = writer.coordinator.0.lock().owes_join(writer.host);
            self.require(!owes_join, "on_assign comes between the two generations");
        }
        if !writer.settings.is_incremental {
            writer.buffer.lock().clear();
        }
        let outcome = writer.meet_fault(Callback::Assign);
        // A handler that begins during the call must not find these.
        writer.listed.lock().extend(&added);
        if outcome.is_err() || !has_lease(connector) {
            self.must_lose = added;
        }
        outcome
    }

    fn on_revoke(
        &mut self,
        connector: &ConsumerConnector,
        partitions: &[TopicPartition],
    ) -> ListenerResult {
        let (writer, leaving) = (Arc::clone(&self.writer), numbers(partitions));
        let listed = writer.listed.lock().clone();
        self.require(self.must_lose.is_empty(), "on_revoke replaces on_lost");
        self.require(leaving.is_subset(&listed), "on_revoke repeats a partition");
        self.require(
            leaving == listed || writer.settings.hands_over(),
            "on_revoke gets a part",
        );
        let owned = connector.core.delivery.owned();
        let are_still = owned.infos().all(|it| it.is_paused() || it.is_revoking());
        self.require(are_still, "a partition flows during on_revoke");
        writer.listed.lock().retain(|it| !leaving.contains(it));

        let outcome = writer.meet_fault(Callback::Revoke);
        let outcome = outcome.and_then(|()| self.store_and_commit(connector, &leaving));
        let has_failed_part = outcome.is_err() && writer.settings.hands_over();
        if (has_failed_part || !has_lease(connector)) && !writer.is_ending() {
            self.must_lose = leaving;
        }
        outcome
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        let mut expected = std::mem::take(&mut *self.writer.listed.lock());
        expected.append(&mut self.must_lose);
        self.require(
            expected.is_subset(&numbers(partitions)),
            "on_lost gets a part",
        );
        self.writer.buffer.lock().clear();
    }

    fn is_incremental(&self) -> bool {
        self.writer.settings.is_incremental
    }
}

impl Listener {
    pub(super) fn of(writer: &Arc<Writer>) -> Self {
        Self {
            writer: Arc::clone(writer),
            must_lose: BTreeSet::new(),
        }
    }

    fn store_and_commit(
        &self,
        connector: &ConsumerConnector,
        leaving: &BTreeSet<i32>,
    ) -> ListenerResult {
        let settings = self.writer.settings;
        let mut buffer = self.writer.buffer.lock();
        let is_selected = |partition| !settings.is_incremental || leaving.contains(&partition);
        self.writer.store(&mut buffer, is_selected)?;
        if settings.commits != Commits::ManualRarely {
            return Ok(());
        }
        // The limit of this commit must also hold for another thread. But in a shutdown, only the listener may commit.
        let of_thread = connector.clone();
        match spawn(move || of_thread.commit_offsets()).join().unwrap() {
            Err(Error::Closed) => connector.commit_offsets()?,
            outcome => outcome?,
        };
        Ok(())
    }

    fn require(&self, holds: bool, failure: &str) {
        if !holds {
            let failure = format!("calls: {failure}, at host {}", self.writer.host);
            self.writer.ledger.lock().fail(failure);
        }
    }
}

fn numbers(partitions: &[TopicPartition]) -> BTreeSet<i32> {
    partitions.iter().map(TopicPartition::partition).collect()
}

fn has_lease(connector: &ConsumerConnector) -> bool {
    let delivery = &connector.core.delivery;
    let session = delivery.owned().session;
    session.is_none_or(|id| delivery.session.is_leased(id))
}
