//! Tests brokers that receive a request and do not respond.

use std::assert_matches;

use super::*;

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn waits_for_a_silent_broker_that_is_still_the_leader() {
    // Brokers up to 1.1 delay the response to a client that is over its quota.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let (of_metadata, of_fetch) = (Arc::clone(&cluster), Arc::clone(&cluster));
        let lookups = Arc::new(AtomicI64::new(0));
        let counted = Arc::clone(&lookups);
        let broker = scripted(&cluster)
            .respond(move |_: MetadataRequest| {
                counted.fetch_add(1, Ordering::SeqCst);
                of_metadata.metadata()
            })
            .on::<FetchRequest>(move |received, stream| {
                if received.before == 0 {
                    // Each check of a silent broker requests the leaders.
                    let later = lookups.load(Ordering::SeqCst) + 2;
                    wait_until(TIMEOUT, "two checks", || {
                        lookups.load(Ordering::SeqCst) >= later
                    });
                }
                received.send(stream, &of_fetch.fetch(&received.decode()));
                Then::Continue
            })
            .start();
        cluster.brokers.lock().push(broker.as_broker(0));
        let harness = FetchHarness::start_on(cluster, vec![broker], &[Some(0)], &[]);
        assert_eq!(harness.next_chunk(0), 0);
        let events = std::iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
        let (silent, others): (Vec<Event>, Vec<Event>) =
            events.partition(|event| matches!(event, Event::BrokerSilent { .. }));
        assert_eq!(silent.len(), 1, "one report of one silence");
        assert_matches!(
            others.as_slice(),
            [Event::FetchingFrom { .. }],
            "{others:?}"
        );
        assert_eq!(harness.requested(0)[0], 0);
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn releases_the_room_of_a_partition_that_left_a_silent_broker() {
    // Partition 1 cannot move, so the request continues until `socket.timeout.ms`. It must not reserve the whole queue.
    simulate(|| {
        let cluster = Arc::new(ScriptedCluster::default());
        let of_fetch = Arc::clone(&cluster);
        let silent = scripted(&cluster)
            .on::<FetchRequest>(move |_, stream| {
                of_fetch.leaders.lock().insert(0, 1);
                await_hang_up(stream)
            })
            .start();
        let brokers = vec![silent, scripted(&cluster).start()];
        *cluster.brokers.lock() = vec![brokers[0].as_broker(0), brokers[1].as_broker(1)];
        let starts = [Some(0), Some(0)];
        let harness = FetchHarness::start_on_queue(cluster, brokers, &starts, &[], Some(1000));
        assert_eq!(harness.next_chunk(0), 0);
    });
}
