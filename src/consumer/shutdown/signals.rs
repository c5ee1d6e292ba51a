//! Shuts members down at the first SIGINT or SIGTERM, and ends the process at the second.
//!
//! The first signal never ends the process, even without a member, because the program may have its own handler too.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, mem};

use crossbeam_channel::bounded;
use parking_lot::Mutex;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::consumer::lifecycle::Lifecycle;
use crate::error::Error;
use crate::thread::{ShutdownableThread, log_in_background, wait};

/// Time in which further signals are ignored, because `timeout` sends its signal twice.
const SIGNAL_PAUSE: Duration = Duration::from_millis(200);

const HANDLED: [i32; 2] = [SIGINT, SIGTERM];

static SIGNAL_STATE: Mutex<SignalState> = Mutex::new(SignalState::Unhandled);

enum SignalState {
    Unhandled,
    /// The thread `signals` waits for the first signal, which shuts these members down.
    Awaited(Vec<Weak<Lifecycle>>),
    Received,
}

/// Blocks until the first signal, and returns its name.
type SignalWait = Box<dyn FnOnce() -> &'static str + Send>;

/// Shuts `member` down at the first signal, or at once if that has arrived.
pub(crate) fn shut_down_on_signals(member: &Arc<Lifecycle>) -> Result<(), Error> {
    let weak = Arc::downgrade(member);
    let mut state = SIGNAL_STATE.lock();
    match &mut *state {
        SignalState::Unhandled => {
            start_thread()?;
            *state = SignalState::Awaited(vec![weak]);
        }
        SignalState::Awaited(members) => {
            members.retain(|it| it.strong_count() > 0 && !it.ptr_eq(&weak));
            members.push(weak);
        }
        // A member that was still connecting would otherwise miss the signal.
        SignalState::Received => {
            drop(state);
            shut_down_later_member(member)?;
        }
    }
    Ok(())
}

fn shut_down_later_member(member: &Arc<Lifecycle>) -> Result<(), Error> {
    if member.is_called_by_listener() {
        // The shutdown waits for the listener, so this thread must wait neither for the shutdown nor for the logger.
        log_in_background(Duration::ZERO, warn_of_later_member);
        return member.start_shutdown();
    }
    let was_live = !member.is_shut_down();
    member.shut_down();
    if was_live {
        warn_of_later_member();
    }
    Ok(())
}

/// Warns once in a process, because a loop that retries would get a line for each attempt.
fn warn_of_later_member() {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    if !HAS_WARNED.swap(true, Ordering::SeqCst) {
        warn!(
            "an earlier signal has shut this connector down, and does so at each call of shutdown_on_signals; \
             do not retry after Error::Closed, and return from main"
        );
    }
}

/// Starts the thread `signals`, and installs the handlers.
///
/// The thread comes first, because a handler cannot be removed. Without the thread, the process would ignore signals.
fn start_thread() -> Result<(), Error> {
    let next_exits = Arc::new(AtomicBool::new(false));
    let of_thread = Arc::clone(&next_exits);
    let (sender, installed) = bounded::<SignalWait>(1);
    let mut thread = ShutdownableThread::start("signals", move |_| {
        if let Ok(wait) = installed.recv() {
            let signal = wait();
            on_first_signal(signal, &of_thread);
        }
    })?;
    thread.detach();
    let wait = install_handlers(&next_exits).map_err(|source| Error::Thread {
        name: thread.name().to_owned(),
        source,
    })?;
    // Cannot fail, because the thread waits for it.
    let _ = sender.send(wait);
    Ok(())
}

/// Handles the signals. Once `next_exits` is set, the handler itself ends the process, even if all threads hang.
fn install_handlers(next_exits: &Arc<AtomicBool>) -> io::Result<SignalWait> {
    let wait = watch_first_signal()?;
    for signal in HANDLED {
        flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(next_exits))?;
    }
    Ok(wait)
}

#[cfg(not(windows))]
fn watch_first_signal() -> io::Result<SignalWait> {
    let mut signals = signal_hook::iterator::Signals::new(HANDLED)?;
    Ok(Box::new(move || match signals.forever().next() {
        Some(SIGINT) => "SIGINT",
        _ => "SIGTERM",
    }))
}

/// Polls a flag, because signal-hook cannot wake a thread on Windows.
#[cfg(windows)]
fn watch_first_signal() -> io::Result<SignalWait> {
    const POLL_INTERVAL: Duration = Duration::from_millis(50);
    let has_arrived = Arc::new(AtomicBool::new(false));
    for signal in HANDLED {
        flag::register(signal, Arc::clone(&has_arrived))?;
    }
    Ok(Box::new(move || {
        while !has_arrived.load(Ordering::SeqCst) {
            wait(POLL_INTERVAL);
        }
        "Ctrl-C"
    }))
}

/// Shuts each member down in its own thread, and then lets the next signal end the process.
fn on_first_signal(signal: &'static str, next_exits: &AtomicBool) {
    let state = mem::replace(&mut *SIGNAL_STATE.lock(), SignalState::Received);
    let SignalState::Awaited(members) = state else {
        return;
    };
    log_in_background(Duration::ZERO, move || {
        info!(
            "received {signal}, shutting down; the process ends when main returns, or at a second signal"
        );
    });
    let mut is_any_live = false;
    let mut without_thread = Vec::new();
    for member in members.iter().filter_map(Weak::upgrade) {
        is_any_live |= !member.is_shut_down();
        if member.start_shutdown().is_err() {
            without_thread.push(member);
        }
    }
    wait(SIGNAL_PAUSE);
    next_exits.store(true, Ordering::SeqCst);

    // These steps come last, because a logger or a shutdown can hang.
    if !is_any_live {
        warn!("a signal found no connector to shut down; a second signal ends the process");
    }
    for member in without_thread {
        member.shut_down();
    }
}
