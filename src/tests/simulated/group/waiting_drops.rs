//! Drops during a shutdown that the time limit has begun, which wait for the last commit. A signal has the same rules.

use std::thread;

use crate::configuration::ConsumedOn;
use crate::monitoring::ConnectorState;
use crate::tests::kit::*;
use crate::tests::simulator::spawn;

#[test]
fn the_drop_of_the_last_stream_waits_for_the_commit() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 2);
        begin_shutdown(&connector);
        drop(stream);
        assert_eq!(connector.state(), ConnectorState::ShutDown);
        assert_eq!(connector.stats().partitions[0].committed, Some(1));
    });
}

#[test]
fn main_waits_at_the_drop_of_any_stream_despite_a_hook() {
    in_thread("main", |_, config| {
        let connector = connect(config);
        let mut streams = connector.create_message_streams([(TOPIC, 2)]).unwrap();
        let mut stream = streams.get_mut(TOPIC).unwrap().remove(0);
        take(&mut stream, 2);
        begin_shutdown(&connector);
        delay_commit(&connector, seconds(1));
        drop(stream);
        assert_eq!(connector.state(), ConnectorState::ShutDown);
    });
}

#[test]
fn another_thread_does_not_wait_if_a_hook_could_join_it() {
    in_thread("reader", |_, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 2);
        begin_shutdown(&connector);
        delay_commit(&connector, seconds(1));
        assert_returns_at_once(|| drop(stream));
        connector.shutdown();
    });
}

#[test]
fn an_acknowledgement_after_the_drop_of_a_stream_counts() {
    for name in ["main", "reader"] {
        in_thread(name, |_, config| {
            let (connector, mut stream) = join(config.clone().consumed_on(ConsumedOn::Ack));
            let message = next(&mut stream).unwrap();
            connector.stop_after(millis(100)).unwrap();
            // The stream then holds the last handle.
            drop(connector);
            sleep(millis(200));
            assert_returns_at_once(|| drop(stream));
            message.ack();
            sleep(seconds(1));
            assert_eq!(take(&mut join(config).1, 1), ["1"]);
        });
    }
}

#[test]
fn the_last_handle_waits_for_a_pool() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config.clone().consumed_on(ConsumedOn::Ack));
        let message = next(&mut stream).unwrap();
        begin_shutdown(&connector);
        let worker = spawn(move || {
            sleep(millis(500));
            message.ack();
        });
        assert_returns_at_once(|| drop(stream));
        let state = connector.core.delivery.state.clone();
        drop(connector);
        assert_eq!(state.get(), ConnectorState::ShutDown);
        worker.join().unwrap();
        assert_eq!(take(&mut join(config).1, 1), ["1"]);
    });
}

#[test]
fn the_last_handle_waits_while_another_thread_has_a_stream() {
    in_thread("main", |_, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 2);
        begin_shutdown(&connector);
        let reader = spawn(move || {
            sleep(millis(500));
            assert!(stream.next().is_none());
        });
        let state = connector.core.delivery.state.clone();
        drop(connector);
        assert_eq!(state.get(), ConnectorState::ShutDown);
        reader.join().unwrap();
    });
}

#[test]
fn all_drops_share_one_deadline_if_the_shutdown_hangs() {
    in_thread("main", |_, config| {
        let (connector, mut stream) = join(config.drain_timeout(seconds(3)));
        take(&mut stream, 2);
        begin_shutdown(&connector);
        delay_commit(&connector, seconds(30));
        let ((), took) = timed(|| drop((stream, connector)));
        assert_eq!(took.as_secs(), 3 + 10);
        sleep(seconds(60));
    });
}

#[test]
fn no_drop_waits_for_a_shutdown_by_the_application() {
    in_thread("main", |_, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 2);
        let handle = connector.clone();
        let shutdown = spawn(move || handle.shutdown());
        sleep(millis(100));
        delay_commit(&connector, seconds(1));
        assert_returns_at_once(|| drop(stream));
        shutdown.join().unwrap();
    });
}

/// Runs a test in a thread with this name, which all its simulated threads share.
fn in_thread(name: &str, test: fn(&SimulatedCluster, ConsumerConfigBuilder)) {
    println!("thread {name}");
    let builder = thread::Builder::new().name(name.into());
    let thread = builder.spawn(move || in_each_kind_of_group(test));
    thread.unwrap().join().unwrap();
}

/// Lets the time limit begin a shutdown, which waits for the message in flight.
fn begin_shutdown(connector: &ConsumerConnector) {
    connector.stop_after(Duration::ZERO).unwrap();
    sleep(millis(100));
    assert_ne!(connector.state(), ConnectorState::ShutDown);
}

fn delay_commit(connector: &ConsumerConnector, time: Duration) {
    connector.set_commit_hook(move |_| {
        sleep(time);
        Ok(())
    });
}

#[track_caller]
fn assert_returns_at_once(call: impl FnOnce()) {
    let ((), took) = timed(call);
    assert!(took < millis(10), "{took:?}");
}
