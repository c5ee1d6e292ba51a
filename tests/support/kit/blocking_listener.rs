//! A rebalance listener that blocks until the test releases it.

use crossbeam_channel::{Receiver, Sender, unbounded};
use kafka_zk_consumer::{
    ConsumerConfigBuilder, ConsumerConnector, ListenerResult, RebalanceListener, TopicPartition,
};

use super::connect;
use crate::runtime::receive_within;
use crate::support::LIMIT;

/// Connects with a listener that reports its calls, and blocks in `method` until the sender is dropped.
pub(crate) fn blocking_in(
    method: &'static str,
    config: ConsumerConfigBuilder,
) -> (ConsumerConnector, Receiver<&'static str>, Sender<()>) {
    let ((report, calls), (release, released)) = (unbounded(), unbounded());
    let connector = connect(config);
    // The box tests that such a listener gets each call too.
    connector
        .set_rebalance_listener(Box::new(Blocking {
            method,
            report,
            released,
        }))
        .unwrap();
    (connector, calls, release)
}

#[track_caller]
pub(crate) fn expect_calls(calls: &Receiver<&'static str>, expected: &[&str]) {
    for method in expected {
        assert_eq!(receive_within(calls, LIMIT).unwrap(), *method);
    }
}

struct Blocking {
    method: &'static str,
    report: Sender<&'static str>,
    released: Receiver<()>,
}

impl Blocking {
    fn call(&self, method: &'static str) {
        let _ = self.report.send(method);
        if method == self.method {
            let _ = receive_within(&self.released, LIMIT);
        }
    }
}

impl RebalanceListener for Blocking {
    fn on_assign(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.call("assign");
        Ok(())
    }

    fn on_revoke(&mut self, _: &ConsumerConnector, _: &[TopicPartition]) -> ListenerResult {
        self.call("revoke");
        Ok(())
    }

    fn on_lost(&mut self, _: &[TopicPartition]) {
        self.call("lost");
    }
}
