//! The logger of all tests. `KZC_LOG=debug` prints the library's log, with the time and the thread of each line.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use log::{LevelFilter, Log, Metadata, Record};

use crate::runtime::{simulated_time_and_thread, without_steps};

static PRINTED_LEVEL: LazyLock<LevelFilter> = LazyLock::new(|| match std::env::var("KZC_LOG") {
    Ok(level) => level.parse().expect("KZC_LOG is no level, such as debug"),
    Err(_) => LevelFilter::Off,
});

type Observer = Rc<dyn Fn(&Record<'_>)>;

thread_local! {
    /// `None` outside of [`observe_log`].
    static OBSERVER: RefCell<Option<Observer>> = const { RefCell::new(None) };
}

/// Sets the logger of this process, unless it has one.
pub fn init_logger() {
    // Fails if another test has set it.
    let _ = log::set_logger(&TestLogger);
    // An argument of a line can take a lock, which is a step of a simulation. So `KZC_LOG=debug` must evaluate no more.
    log::set_max_level(LevelFilter::Debug.max(*PRINTED_LEVEL));
}

/// Whether `KZC_LOG` has switched the log on.
pub fn is_log_printed() -> bool {
    *PRINTED_LEVEL != LevelFilter::Off
}

/// Runs `call`, and passes the lines of this thread to `observer`. That includes all threads of its simulation.
pub fn observe_log<T>(observer: impl Fn(&Record<'_>) + 'static, call: impl FnOnce() -> T) -> T {
    init_logger();
    let outer = OBSERVER.replace(Some(Rc::new(observer)));
    let result = call();
    OBSERVER.set(outer);
    result
}

struct TestLogger;

impl Log for TestLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("kafka_zk_consumer")
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        without_steps(|| {
            if record.level() <= *PRINTED_LEVEL {
                let (time, thread) =
                    simulated_time_and_thread().unwrap_or_else(real_time_and_thread);
                let (seconds, text) = (time.as_secs_f64(), record.args().to_string());
                eprintln!("{seconds:9.3} {:5} [{thread}] {text}", record.level());
            }
            // A thread can log while it drops its local variables.
            if let Ok(Some(observer)) = OBSERVER.try_with(|it| it.borrow().clone()) {
                observer(record);
            }
        });
    }

    fn flush(&self) {}
}

/// Returns the real time since the first call, and the name of the real thread.
fn real_time_and_thread() -> (Duration, String) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let thread = std::thread::current();
    (START.elapsed(), thread.name().unwrap_or("test").to_owned())
}
