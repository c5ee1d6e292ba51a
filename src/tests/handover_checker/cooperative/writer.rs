//! The results of a member's handlers, from its buffer to the store, and the faults of its callbacks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::tests::handover_checker::cooperative::coordinator::Coordinator;
use crate::tests::handover_checker::cooperative::history::{
    CallFault, Callback, Commits, Settings,
};
use crate::tests::handover_checker::program::{Ledger, Place, Sink};
use crate::tests::kit::*;
use crate::{ListenerResult, sync};

/// The number of results at which a program with [`Commits::ManualRarely`] stores and commits.
const FULL_BUFFER: usize = 5;

/// One start of an application.
pub(super) struct Writer {
    pub(super) settings: Settings,
    pub(super) host: usize,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    pub(super) coordinator: Arc<Coordinator>,
    /// The results that are not stored yet. It is locked during commits, so it needs the simulator's lock.
    pub(super) buffer: sync::Mutex<Vec<Place>>,
    /// The partitions that the listener has received, and not given up since.
    pub(super) listed: Mutex<BTreeSet<i32>>,
    /// The fault of the next callback of that kind.
    pub(super) fault: Mutex<Option<(Callback, CallFault)>>,
    is_ending: AtomicBool,
    is_killed: AtomicBool,
}

impl Writer {
    pub(super) fn new(
        settings: Settings,
        host: usize,
        ledger: &Arc<Mutex<Ledger>>,
        coordinator: &Arc<Coordinator>,
    ) -> Arc<Self> {
        Arc::new(Self {
            settings,
            host,
            ledger: Arc::clone(ledger),
            coordinator: Arc::clone(coordinator),
            buffer: sync::Mutex::default(),
            listed: Mutex::default(),
            fault: Mutex::default(),
            is_ending: AtomicBool::new(false),
            is_killed: AtomicBool::new(false),
        })
    }

    /// Moves the results of the selected partitions from the `buffer` to the store.
    pub(super) fn store(
        &self,
        buffer: &mut Vec<Place>,
        is_selected: impl Fn(i32) -> bool,
    ) -> ListenerResult {
        if self.is_killed.load(Ordering::SeqCst) {
            return Err("the process is dead".into());
        }
        let selected = buffer.extract_if(.., |place| is_selected(place.0));
        self.ledger.lock().stored.extend(selected);
        Ok(())
    }

    /// The commit hook.
    pub(super) fn before_commit(&self) -> ListenerResult {
        self.meet_fault(Callback::Hook)?;
        self.store(&mut self.buffer.lock(), |_| true)
    }

    /// Delays or fails a running callback, if its fault is due.
    pub(super) fn meet_fault(&self, callback: Callback) -> ListenerResult {
        let Some((_, fault)) = self.fault.lock().take_if(|it| it.0 == callback) else {
            return Ok(());
        };
        let end = now() + fault.duration();
        self.coordinator.0.lock().faulty_calls.push((fault, end));
        if fault.may_lose_partitions() {
            // The first repeat can come before the group's next check.
            self.ledger.lock().excuse_until(end + seconds(1));
        }
        sleep(fault.duration());
        match fault {
            CallFault::Fail => Err("on purpose".into()),
            CallFault::Slow | CallFault::Hang => Ok(()),
        }
    }

    /// A shutdown commits before `on_revoke` if a handler runs, so from here on no result may wait for that call.
    pub(super) fn on_shutdown(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        *self.fault.lock() = None;
        if self.settings.commits == Commits::AfterListener {
            _ = self.store(&mut self.buffer.lock(), |_| true);
        }
    }

    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::SeqCst)
    }

    /// The threads continue, but they store nothing any more.
    pub(super) fn kill(&self) {
        self.is_killed.store(true, Ordering::SeqCst);
    }
}

impl Sink for Writer {
    fn on_begin(&self, place: Place) {
        let is_unlisted =
            self.settings.program.has_listener && !self.listed.lock().contains(&place.0);
        let mut ledger = self.ledger.lock();
        if is_unlisted && !ledger.may_repeat {
            ledger.fail(format!(
                "calls: {place:?} comes before on_assign, or after on_revoke"
            ));
        }
    }

    fn put(&self, places: &[Place]) {
        let mut buffer = self.buffer.lock();
        buffer.extend(places);
        let stores_at_once = match self.settings.commits {
            Commits::Automatic | Commits::ManualEachBatch => true,
            Commits::AfterListener => self.is_ending(),
            Commits::ManualRarely | Commits::Hook => false,
        };
        if stores_at_once {
            _ = self.store(&mut buffer, |_| true);
        }
    }

    fn after_batch(&self, stream: &mut MessageStream) {
        // A release must wait for this time too.
        sleep(self.settings.program.work * 10);
        let mut buffer = self.buffer.lock();
        let is_due =
            self.settings.commits == Commits::ManualEachBatch || buffer.len() >= FULL_BUFFER;
        if is_due && self.store(&mut buffer, |_| true).is_ok() {
            // The rule `repeat` notices a failure without a fault.
            _ = stream.commit();
        }
    }

    fn may_repeat(&self) -> bool {
        self.settings.commits == Commits::ManualRarely && !self.settings.program.has_listener
    }
}
