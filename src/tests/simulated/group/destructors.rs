//! Listeners and commit hooks that call `shutdown` when they are dropped.

use crate::tests::kit::*;
use crate::{ConnectorState, RebalanceListener};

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
