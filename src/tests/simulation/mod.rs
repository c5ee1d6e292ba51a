//! Runs threads in an order that a seed chooses, on a clock that moves only while all of them wait.
//!
//! So a run needs no real time, a seed repeats it, and a lost wake-up shows as a timeout.
//! Outside a simulation, everything here behaves like the real thing.
//!
//! - `scheduler`: the clock, the waits, and the choice of the next thread
//! - `primitives`: the locks, atomics and threads of `sync`, each a point where the thread can change

mod primitives;
mod scheduler;

pub(crate) use primitives::{
    AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Condvar, Mutex, MutexGuard, RawThread,
    receive, receive_or_stop,
};
#[cfg(feature = "embedded")]
pub(crate) use scheduler::sleep_until;
pub(crate) use scheduler::{
    alone, explore, interrupt_after, now, sleep, switch, thread_id, wait_for,
};
pub(crate) use shuttle::thread::{JoinHandle, spawn};
