//! A worker waits only for what is missing, and lets no other member wait for it.

use std::thread;

use super::*;

#[test]
fn workers_that_read_topics_in_turn_do_not_block_each_other() {
    in_both_modes(2, 5, |cluster| {
        cluster.servers.create_topic("bills", 2, 1).unwrap();
        produce_numbers(&cluster.servers, "bills", 2, 0..5);
        let start = || {
            let connector = connect(cluster.config().stop_wait(LIMIT));
            let streams = connector.create_message_streams([(TOPIC, 1), ("bills", 1)]);
            let mut streams = streams.unwrap();
            [TOPIC, "bills"].map(|it| streams.remove(it).unwrap().remove(0))
        };
        let earlier = start();
        // The later worker needs these messages from the partition of the earlier one.
        produce_numbers(&cluster.servers, TOPIC, 2, 5..7);
        let workers = [earlier, start()].map(|mut streams| {
            thread::spawn(move || streams.iter_mut().flatten().map(Result::unwrap).count())
        });
        let counts = workers.map(|it| it.join().unwrap());
        assert_eq!(counts[0] + counts[1], 24);
    });
}

#[test]
fn a_worker_leaves_although_the_program_keeps_its_stream() {
    in_both_modes(2, 5, |cluster| {
        let config = cluster.config().stop_at_end(false);
        let [(service, endless), (_, mut kept)] =
            cluster.pair(config.auto_commit_interval(SHORT_WAIT / 7));
        let _reader = Reader::start([endless]);
        assert!(kept.by_ref().all(|it| it.is_ok()));
        wait_until(LIMIT, "both partitions", || {
            service.owned_partitions().len() == 2
        });
    });
}
