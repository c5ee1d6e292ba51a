//! The clock, threads and sockets of test code. All but [`scope`] also work outside a simulation.
//!
//! The other test binaries have `tests/support/runtime.rs` in its place.

#![cfg_attr(not(feature = "embedded"), allow(dead_code))]

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};
pub(crate) use shuttle::thread::scope;

pub(crate) use crate::tests::simulator::scheduler::{simulated_time_and_thread, without_steps};
use crate::tests::simulator::{RawThread, receive, scheduler};
pub(crate) use crate::tests::simulator::{TcpStream, now};

pub(crate) struct JoinHandle<T> {
    thread: RawThread,
    result: Receiver<T>,
}

impl<T> JoinHandle<T> {
    pub(crate) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    pub(crate) fn join(self) -> thread::Result<T> {
        // After a panic, a simulation runs no other thread.
        if self.thread.is_current() {
            return Err(Box::new("the thread cannot end"));
        }
        self.thread.join().map(|()| self.result.try_recv().unwrap())
    }
}

pub(crate) fn spawn<T: Send + 'static>(body: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let (sender, result) = bounded(1);
    let thread = RawThread::spawn("test", move || drop(sender.send(body()))).unwrap();
    JoinHandle { thread, result }
}

pub(crate) fn sleep(time: Duration) {
    if scheduler::is_simulated() {
        scheduler::sleep(time);
    } else {
        thread::sleep(time);
    }
}

pub(crate) fn receive_within<T: 'static>(
    from: &Receiver<T>,
    time: Duration,
) -> Result<T, RecvTimeoutError> {
    receive(from, now() + time)
}
