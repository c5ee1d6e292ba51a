//! Tests a broker that serves its partitions, but is not registered in ZooKeeper.

use super::*;

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn lasting_failure_to_confirm_leaders_is_reported_once() {
    simulate(|| {
        let harness = fetching("30000");
        for outage in 1..=2 {
            let reasons = unregister(&harness, Duration::from_secs(100));
            assert_eq!(reasons.len(), 1, "{reasons:?}");
            assert!(reasons[0].contains("moved to KRaft"), "{reasons:?}");
            let failures = harness.context.stats().leader_lookup_failures.get();
            assert!(failures >= 2 * outage, "{failures}");
            sleep(Duration::from_secs(35));
        }
        assert_eq!((harness.next_chunk(0), harness.next_chunk(0)), (2, 4));
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn short_failures_to_confirm_leaders_are_not_reported() {
    // The second outage hides the broker from only one confirmation.
    for (max_age, outage, pause) in [("1000", 8, 3), ("30000", 35, 30)] {
        println!("max_age {max_age:?}, outage {outage:?}");
        simulate(move || {
            let harness = fetching(max_age);
            for _ in 0..3 {
                assert_eq!(unregister(&harness, Duration::from_secs(outage)), [""; 0]);
                sleep(Duration::from_secs(pause));
            }
            assert_eq!(harness.context.stats().leader_lookup_failures.get(), 0);
        });
    }
}

fn fetching(max_age: &str) -> FetchHarness {
    let harness = FetchHarness::start_with(&[Some(0)], [], &[("metadata.max.age.ms", max_age)]);
    assert_eq!(harness.next_chunk(0), 0);
    harness.await_event(|event| matches!(event, Event::FetchingFrom { .. }));
    harness
}

/// Removes the registration for this time. Returns the reasons of the failed lookups, which must be the only events.
fn unregister(harness: &FetchHarness, time: Duration) -> Vec<String> {
    let brokers = std::mem::take(&mut *harness.cluster.brokers.lock());
    sleep(time);
    *harness.cluster.brokers.lock() = brokers;
    let events = std::iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
    let reason = |event| match event {
        Event::LeaderLookupFailed { reason } => reason,
        other => panic!("{other}"),
    };
    events.map(reason).collect()
}
