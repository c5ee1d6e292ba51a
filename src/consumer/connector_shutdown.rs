//! Shuts a connector down.

use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use crate::consumer::connector::{ConsumerConnector, MemberThreads};
use crate::error::Error;
use crate::events::Event;
use crate::fetch::PartitionTopicInfo;
use crate::group::ConnectorState;

/// Time limit for reaching ZooKeeper or the coordinator during a shutdown, for the last commit.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

impl ConsumerConnector {
    /// Leaves the group, then ends the streams.
    ///
    /// The streams return nothing more. The call waits up to `drain.timeout.ms` until the application has consumed
    /// the messages that they returned before. Then it calls [`on_revoke`](crate::RebalanceListener::on_revoke),
    /// commits if `auto.commit.enable`, and closes the session, which releases the member's partitions. The
    /// next owner repeats messages that were not consumed in time.
    ///
    /// With `consumed.on=next`, it does not wait for messages of a reading thread that itself calls `shutdown`. If the
    /// reading thread passes its messages to the thread that calls `shutdown`, it must first commit or drop the stream.
    /// Otherwise the call waits the whole `drain.timeout.ms`.
    ///
    /// Each step runs even if an earlier one failed. [`Event::ShutdownIncomplete`] and [`Event::CommitFailed`]
    /// report failures. The call takes two to four seconds longer if ZooKeeper does not respond. A second call
    /// waits for the first. A call from a listener only sends [`Event::ShutdownIncomplete`].
    pub fn shutdown(&self) {
        if self.core.parts.listener.is_caller() {
            // It would wait for itself.
            let reason = String::from("called by the rebalance listener, nothing was done");
            let event = Event::ShutdownIncomplete { reason };
            self.core.parts.context.events.send(event);
            return;
        }
        self.core.parts.drain.ignore_caller();
        self.shut_down(&self.core.shutting_down.lock());
    }

    pub(super) fn shut_down(&self, _turn: &MutexGuard<'_, ()>) {
        let parts = &self.core.parts;
        if !parts.closing.stop() {
            return;
        }
        // Also wakes a rebalance that waits for messages in flight.
        parts.drain.ignore_caller();
        // A rebalance may be in `on_revoke`, which can still commit.
        parts.listener.await_return();
        // Also ends calls that already wait for ZooKeeper.
        parts.session.cancel_at(Instant::now() + SHUTDOWN_GRACE);
        // Locked to the end, so that no streams are created.
        let mut group = self.core.group.lock();
        let delivery = group.threads.take().map(MemberThreads::join);
        if let Some(delivery) = &delivery {
            delivery.stop(PartitionTopicInfo::drain);
            // The application may commit in the meantime.
            parts.session.cancel_later();
            delivery.await_consumption(|| false);
        }
        parts.closed.stop();
        parts.session.cancel_at(Instant::now() + SHUTDOWN_GRACE);
        parts.session.await_connection();
        if self.revoke_all() && parts.context.config.auto_commit_enable() {
            // `closing` has stopped, and would end the pause between attempts at once.
            let stop = parts.session.cancel_signal();
            let owned = parts.committer.owned();
            let committer = &parts.committer;
            let outcome = committer.commit_owned(parts.context.config.commit_attempts(), &stop);
            committer.report(&owned, outcome);
        }
        for info in parts.committer.owned().infos() {
            info.revoke();
        }
        parts.committer.withdraw();
        if parts.session.cancel_signal().is_stopped() {
            let reason = parts.session.cancel_reason().to_owned();
            parts
                .context
                .events
                .send(Event::ShutdownIncomplete { reason });
        }
        parts.session.close();
        parts.state.set(ConnectorState::ShutDown);
        parts.context.events.close();
        // Last, because a program can exit when its streams have ended.
        let queues = delivery.iter().flat_map(|delivery| delivery.queues.all());
        queues.for_each(|queue| queue.close());
        // The listener may hold a clone of the connector, and neither would ever be freed.
        parts.listener.clear();
    }

    /// Calls `on_revoke`, or `on_lost` if the session is lost. Returns whether to commit.
    fn revoke_all(&self) -> bool {
        let parts = &self.core.parts;
        let owned = parts.committer.owned();
        let has_listener = parts.listener.is_set() && !owned.partitions.is_empty();
        let Some(session) = owned.session.filter(|_| has_listener) else {
            return true;
        };
        for info in owned.infos() {
            info.revoke();
        }
        if !parts.session.is_leased(session) {
            if parts.context.config.auto_commit_enable() {
                let outcome = Err(Error::SessionExpired);
                parts.committer.report(&owned, outcome);
            }
            parts.committer.withdraw();
            parts.listener.lose(&owned, &parts.session.cancel_signal());
            return false;
        }
        // Neither the commits of the listener nor the last one may be cut short.
        parts.session.cancel_later();
        let is_ready = parts
            .listener
            .revoke(&owned, &parts.session.cancel_signal());
        parts.session.cancel_at(Instant::now() + SHUTDOWN_GRACE);
        is_ready
    }
}
