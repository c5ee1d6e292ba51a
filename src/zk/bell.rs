use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};

use parking_lot::Mutex;

/// A signal that any thread sends once, for one waiting task.
#[derive(Default)]
pub(super) struct Bell {
    rung: AtomicBool,
    listener: Mutex<Option<Waker>>,
}

impl Bell {
    pub(super) fn ring(&self) {
        self.rung.store(true, Ordering::SeqCst);
        let listener = self.listener.lock().take();
        if let Some(waker) = listener {
            waker.wake();
        }
    }

    pub(super) fn has_rung(&self) -> bool {
        self.rung.load(Ordering::SeqCst)
    }

    /// Waits for the ring. Returns at once if the bell has already rung.
    pub(super) async fn listen(&self) {
        poll_fn(|context| {
            *self.listener.lock() = Some(context.waker().clone());
            // Check after storing the waker, or a ring in between would be missed.
            if self.has_rung() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}
