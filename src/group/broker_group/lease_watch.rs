//! Enforces the lease while a member reads on during a rebalance.
//!
//! The thread `rebalance` usually does that, but any request or listener call of a rebalance can outlast the lease.
//! So a second thread stops the delivery, and the rebalance releases the partitions at its next step.

use std::sync::Arc;

use crate::error::Error;
use crate::group::broker_group::membership::Membership;
use crate::group::delivery::Delivery;
use crate::group::handover::LEAVING_PAUSE;
use crate::queue::PartitionTopicInfo;
use crate::thread::ShutdownableThread;

/// The thread `lease-watch`, which runs during each rebalance in which the member may read on.
pub(super) struct LeaseWatch {
    thread: Option<ShutdownableThread>,
    delivery: Arc<Delivery>,
}

impl LeaseWatch {
    pub(super) fn new(delivery: Arc<Delivery>) -> Self {
        let thread = None;
        Self { thread, delivery }
    }

    /// Starts the thread, unless it runs or the member is not cooperative.
    pub(super) fn start(&mut self, membership: &Arc<Membership>) -> Result<(), Error> {
        let context = &self.delivery.context;
        if self.thread.is_some() || !context.config.is_cooperative() {
            return Ok(());
        }
        let (delivery, membership) = (Arc::clone(&self.delivery), Arc::clone(membership));
        let watch = ShutdownableThread::start_vital("lease-watch", &context.failure, move |stop| {
            while stop.wait(LEAVING_PAUSE) {
                let owned = delivery.owned();
                if let Some(session_id) = owned.session
                    && membership.end_unless_leased(session_id)
                {
                    owned.infos().for_each(PartitionTopicInfo::stop_delivery);
                }
            }
        });
        self.thread = Some(watch?);
        Ok(())
    }

    /// Releases the partitions without a commit, if their lease has ended while the member was reading on.
    pub(super) fn lose_after_lease(&self) {
        if self.thread.is_some() && !self.delivery.owned().partitions.is_empty() {
            // The rebalance continues without them.
            let _ = self.delivery.check_lease();
        }
    }

    pub(super) fn stop(&mut self) {
        self.thread = None;
    }
}
