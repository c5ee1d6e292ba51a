//! Listeners and commit hooks that call `shutdown` when they are dropped.

use crate::RebalanceListener;
use crate::monitoring::ConnectorState;
use crate::tests::kit::*;

/// The time that a destructor takes after its call.
const DROP_TIME: Duration = seconds(5);

#[test]
fn the_destructor_of_a_listener_can_call_shutdown() {
    in_each_kind_of_group(|_, config| {
        let connector = connect(config);
        connector
            .set_rebalance_listener(ShutsDown(connector.clone()))
            .unwrap();
        let stream = connector.create_message_stream(TOPIC).unwrap();
        assert_ends_with_destructor(|| drop(stream));
    });
}

#[test]
fn the_destructor_of_a_hook_can_call_shutdown() {
    in_each_kind_of_group(|_, config| {
        let (connector, _stream) = join(config);
        set_hook(&connector);
        assert_ends_with_destructor(|| connector.shutdown());
    });
}

#[test]
fn the_destructor_of_a_replaced_listener_can_call_shutdown() {
    struct Passive;
    impl RebalanceListener for Passive {}

    in_each_kind_of_group(|_, config| {
        let connector = connect(config);
        connector
            .set_rebalance_listener(ShutsDown(connector.clone()))
            .unwrap();
        assert_ends_with_destructor(|| connector.set_rebalance_listener(Passive).unwrap());
        assert_eq!(connector.state(), ConnectorState::ShutDown);
    });
}

#[test]
fn a_hook_replaced_during_its_call_can_shut_down_in_its_drop() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config);
        take(&mut stream, 1);
        consume(&mut stream);
        let guard = ShutsDown(connector.clone());
        connector.set_commit_hook(move |_| {
            let _captured = &guard;
            sleep(seconds(1));
            Ok(())
        });
        let committing = spawn(move || {
            let _ = stream.commit();
            stream
        });
        sleep(millis(500));
        connector.set_commit_hook(|_| Ok(()));
        wait_until(2 * DROP_TIME, "the shutdown", || {
            connector.state() == ConnectorState::ShutDown
        });
        assert!(committing.join().unwrap().next().is_none());
    });
}

#[test]
fn a_thread_that_has_run_the_hook_waits_for_its_shutdown() {
    in_each_kind_of_group(|_, config| {
        let (connector, mut stream) = join(config);
        set_hook(&connector);
        take(&mut stream, 1);
        consume(&mut stream);
        stream.commit().unwrap();
        assert_ends_with_destructor(|| connector.shutdown());
    });
}

#[test]
fn another_thread_still_waits_for_the_whole_shutdown() {
    in_each_kind_of_group(|_, config| {
        let (connector, _stream) = join(config);
        set_hook(&connector);
        assert_ends_with_destructor(|| {
            connector.stop_after(Duration::ZERO).unwrap();
            sleep(DROP_TIME / 2);
            connector.shutdown();
        });
    });
}

struct ShutsDown(ConsumerConnector);

impl RebalanceListener for ShutsDown {}

impl Drop for ShutsDown {
    fn drop(&mut self) {
        self.0.shutdown();
        sleep(DROP_TIME);
    }
}

fn set_hook(connector: &ConsumerConnector) {
    let guard = ShutsDown(connector.clone());
    connector.set_commit_hook(move |_| {
        let _captured = &guard;
        Ok(())
    });
}

#[track_caller]
fn assert_ends_with_destructor(call: impl FnOnce()) {
    let ((), took) = timed(call);
    assert_eq!(took.as_secs(), DROP_TIME.as_secs());
}
