//! Shuts a member down in another thread, for a drop that must not block.

use std::sync::{Arc, Weak};

use crate::consumer::connector::ConsumerConnector;
use crate::consumer::exit_wait::{ExitDeadline, wait_at_exit};
use crate::thread::Stopper;

/// Runs `shut_down` in another thread. The calling thread waits for it only at its own end.
pub(super) fn in_background(
    connector: ConsumerConnector,
    shut_down: impl FnOnce(&ConsumerConnector) + Send + 'static,
) {
    let delivery = Arc::clone(&connector.core.delivery);
    let finished = Stopper::new();
    let done = finished.signal();
    let task = blocking::unblock(move || {
        shut_down(&connector);
        drop(connector);
        finished.stop();
    });
    task.detach();
    // A shutdown joins the thread of a listener.
    if !delivery.listener.is_caller() {
        let deadline = ExitDeadline::default();
        deadline.start(&delivery);
        wait_at_exit(done, &deadline, Weak::new());
    }
}
