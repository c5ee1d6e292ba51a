//! The hints after drops that the simulator cannot run: in a panic, after a signal, and of async streams.

use std::assert_matches;
use std::thread;

use log::{Level, LevelFilter, Log, Metadata, Record};
use parking_lot::Mutex;

use crate::Error;
use crate::support::observe_log;
use crate::tests::kit::*;
use crate::tests::own_process;

#[test]
fn a_commit_after_a_panic_gets_no_hint() {
    run("a_commit_after_a_panic_gets_no_hint", |config| {
        let (connector, stream) = join(config);
        let worker = thread::spawn(|| {
            let mut stream = stream;
            let _message = stream.next();
            panic!("the work has failed");
        });
        worker.join().unwrap_err();
        assert_matches!(connector.commit_offsets(), Err(Error::Closed));
        assert_eq!(LOG.take_level("last stream"), None);
    });
}

#[test]
fn a_late_commit_returns_closed_if_the_logger_panics() {
    let cluster = quick_cluster().topic(TOPIC, 1, 1).start().unwrap();
    let (connector, stream) = join(steady_config(&cluster, GROUP));
    drop(stream);
    let result = observe_log(
        |_| panic!("stderr is closed"),
        || connector.commit_offsets(),
    );
    assert_matches!(result, Err(Error::Closed));
}

#[test]
#[cfg(feature = "signals")]
fn a_commit_after_a_signal_gets_no_hint() {
    run("a_commit_after_a_signal_gets_no_hint", |config| {
        let (connector, stream) = join(config);
        connector.shutdown_on_signals().unwrap();
        signal_hook::low_level::raise(signal_hook::consts::SIGTERM).unwrap();
        stream.for_each(drop);
        assert_matches!(connector.commit_offsets(), Err(Error::Closed));
        assert_eq!(LOG.take_level("last stream"), None);
    });
}

#[test]
#[cfg(feature = "async")]
fn async_streams_get_the_same_hints() {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use async_io::block_on;

    use crate::monitoring::ConnectorState;
    use crate::support::wait_for;
    use crate::{AsyncMessageStream, Message};

    type Worker = fn(&mut AsyncMessageStream);
    // Only the first stream has a partition.
    let workers: [(&str, Level, Worker); 6] = [
        ("process_batch", Level::Info, |stream| {
            let handler = async |_: &[Message]| Ok::<_, Error>(());
            block_on(stream.process_batch(LIMIT, handler)).unwrap();
        }),
        ("commit", Level::Info, |stream| {
            drop(block_on(stream.commit()))
        }),
        ("timeout", Level::Info, |stream| {
            drop(block_on(stream.next()))
        }),
        ("process_batch without a message", Level::Info, |stream| {
            let handler = async |_: &[Message]| Ok::<_, Error>(());
            block_on(stream.process_batch(millis(1), handler)).unwrap();
        }),
        ("empty batch", Level::Warn, |stream| {
            drop(block_on(stream.next_batch(millis(1))))
        }),
        ("cancelled call", Level::Warn, |stream| {
            let mut context = Context::from_waker(Waker::noop());
            while pin!(stream.next()).poll(&mut context).is_ready() {}
        }),
    ];
    run("async_streams_get_the_same_hints", |config| {
        let connector = connect(config.consumer_timeout(Some(millis(200))));
        let streams = streams(&connector, TOPIC, workers.len() + 1);
        let mut streams = streams.into_iter().map(AsyncMessageStream::from);
        for (name, expected, work) in workers {
            work(&mut streams.next().unwrap());
            let level = wait_for(LIMIT, name, || LOG.take_level("stream dropped"));
            assert_eq!(level, expected, "{name}");
        }
        drop(streams.next());
        wait_until(LIMIT, "the shutdown", || {
            connector.state() == ConnectorState::ShutDown
        });
        assert_matches!(connector.commit_offsets(), Err(Error::Closed));
        assert_eq!(LOG.take_level("last stream"), Some(Level::Warn));
    });
}

#[test]
#[cfg(feature = "async")]
fn an_async_shutdown_warns_after_a_break_not_after_a_stop() {
    let name = "an_async_shutdown_warns_after_a_break_not_after_a_stop";
    run(name, |config| {
        for (stops, level, committed) in [(false, Some(Level::Warn), 0), (true, None, 1)] {
            let (connector, stream) = join(config.clone());
            let mut stream = crate::AsyncMessageStream::from(stream);
            async_io::block_on(async {
                while let Some(message) = stream.next().await {
                    assert_eq!(message.unwrap().offset(), 0);
                    if !stops {
                        break;
                    }
                    stream.connector().stop().unwrap();
                }
                stream.shutdown().await;
            });
            assert_eq!(LOG.take_level("call stop"), level, "stops: {stops}");
            assert_eq!(connector.stats().partitions[0].committed, Some(committed));
        }
    });
}

/// Runs the test `name` on one message, in a process whose logger sees all threads.
fn run(name: &str, test: impl FnOnce(ConsumerConfigBuilder)) {
    own_process::run(&format!("tests::real_drops::{name}"), || {
        log::set_logger(&LOG).unwrap();
        log::set_max_level(LevelFilter::Info);
        let cluster = quick_cluster().topic(TOPIC, 1, 1).start().unwrap();
        cluster.produce(TOPIC, 0, ["0"]).unwrap();
        test(steady_config(&cluster, GROUP));
    });
}

static LOG: Lines = Lines(Mutex::new(Vec::new()));

struct Lines(Mutex<Vec<(Level, String)>>);

impl Lines {
    /// Removes the first line with `text`, and returns its level.
    fn take_level(&self, text: &str) -> Option<Level> {
        let mut lines = self.0.lock();
        let index = lines.iter().position(|(_, line)| line.contains(text))?;
        Some(lines.remove(index).0)
    }
}

impl Log for Lines {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        let line = record.args().to_string();
        self.0.lock().push((record.level(), line));
    }

    fn flush(&self) {}
}
