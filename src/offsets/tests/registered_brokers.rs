//! What a store learns of the brokers in ZooKeeper.

use std::assert_matches;

use crate::net::BrokerDirectory;
use crate::offsets::tests::store::*;
use crate::zk::tests::in_memory::{Fault, Target};

#[test]
fn zookeeper_names_the_cluster_before_any_broker_does() {
    simulate(|| {
        let store = Store::on(BrokerVersion::V2_3, &[]);
        store
            .cluster
            .sessions
            .with(|it| it.put("/cluster/id", r#"{"version":"1","id":"ours"}"#));
        store.directory.brokers(&store.call.stop).unwrap();
        assert_eq!(store.directory.identity().id().as_deref(), Some("ours"));
    });
}

#[test]
fn an_unusable_registration_is_reported_once() {
    simulate(|| {
        let (store, node) = (Store::new(&[]), "/brokers/ids/7");
        store.cluster.sessions.with(|it| it.put(node, "text"));
        for _ in 0..2 {
            store.directory.brokers(&store.call.stop).unwrap();
        }
        let events = store.reported();
        assert_matches!(&events[..], [Event::UnusableZnode { path, .. }] if path == node);
        assert_eq!(store.context.stats.unusable_znodes.get(), 1);
    });
}

#[test]
fn only_an_empty_list_of_brokers_is_reported_and_only_once() {
    simulate(|| {
        let store = Store::new(&[]);
        let check = || {
            store.directory.report_if_empty(&store.call.stop);
            store.reported()
        };
        assert_eq!(check(), []);
        store.arm(Target::Any, 0, Fault::Reject);
        assert_eq!(check(), []);
        store.cluster.stop(0).unwrap();
        assert_eq!([check(), check()], [vec![Event::NoBrokers], vec![]]);
    });
}
