//! The locks and atomics of `sync` in tests. In a simulation, each use is a point where the thread can change.

use std::ops::Deref;
use std::sync::atomic;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use crossbeam_channel::{Receiver, RecvTimeoutError, TryRecvError};

use crate::sync::real;
use crate::tests::simulation::scheduler::{is_simulated, switch, wait_for};

#[derive(Debug, Default)]
pub(crate) struct Atomic<T>(T);

impl<T> Deref for Atomic<T> {
    type Target = T;

    fn deref(&self) -> &T {
        switch();
        &self.0
    }
}

macro_rules! atomics {
    ($($name:ident $value:ty),*) => {$(
        pub(crate) type $name = Atomic<atomic::$name>;

        impl $name {
            pub(crate) const fn new(value: $value) -> Self {
                Self(atomic::$name::new(value))
            }
        }
    )*};
}
atomics!(AtomicBool bool, AtomicI64 i64, AtomicU8 u8, AtomicU64 u64, AtomicUsize usize);

pub(crate) use parking_lot::MutexGuard;

#[derive(Debug, Default)]
pub(crate) struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        if is_simulated() {
            wait_for(None, || !self.0.is_locked());
        }
        self.0.lock()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Condvar {
    real: parking_lot::Condvar,
    notifications: atomic::AtomicU64,
}

pub(crate) struct Waited {
    timed_out: bool,
}

impl Waited {
    pub(crate) fn timed_out(&self) -> bool {
        self.timed_out
    }
}

impl Condvar {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        if is_simulated() {
            self.simulate(guard, None);
        } else {
            self.real.wait(guard);
        }
    }

    pub(crate) fn wait_until<T>(&self, guard: &mut MutexGuard<'_, T>, end: Instant) -> Waited {
        let timed_out = if is_simulated() {
            !self.simulate(guard, Some(end))
        } else {
            self.real.wait_until(guard, end).timed_out()
        };
        Waited { timed_out }
    }

    /// Returns whether a notification ended the wait.
    fn simulate<T>(&self, guard: &mut MutexGuard<'_, T>, deadline: Option<Instant>) -> bool {
        let (before, mutex) = (self.notifications.load(Relaxed), MutexGuard::mutex(guard));
        MutexGuard::unlocked(guard, || {
            let is_notified = wait_for(deadline, || self.notifications.load(Relaxed) != before);
            wait_for(None, || !mutex.is_locked());
            is_notified
        })
    }

    /// In a simulation, this wakes all waiting threads.
    pub(crate) fn notify_one(&self) {
        self.notifications.fetch_add(1, Relaxed);
        self.real.notify_one();
    }

    pub(crate) fn notify_all(&self) {
        self.notifications.fetch_add(1, Relaxed);
        self.real.notify_all();
    }
}

/// Waits for a message until `deadline`.
pub(crate) fn receive<T>(from: &Receiver<T>, deadline: Instant) -> Result<T, RecvTimeoutError> {
    if is_simulated() {
        receive_or_stop::<T, ()>(from, &[], deadline)
    } else {
        real::receive(from, deadline)
    }
}

/// As [`receive`], but also times out when any of `stops` disconnects or has a message.
pub(crate) fn receive_or_stop<T, S>(
    from: &Receiver<T>,
    stops: &[&Receiver<S>],
    deadline: Instant,
) -> Result<T, RecvTimeoutError> {
    if !is_simulated() {
        return real::receive_or_stop(from, stops, deadline);
    }
    let is_stopped = |stop: &&Receiver<S>| !matches!(stop.try_recv(), Err(TryRecvError::Empty));
    let mut received = Err(RecvTimeoutError::Timeout);
    wait_for(Some(deadline), || {
        received = match from.try_recv() {
            Err(TryRecvError::Empty) => return stops.iter().any(is_stopped),
            other => other.map_err(|_| RecvTimeoutError::Disconnected),
        };
        true
    });
    received
}
