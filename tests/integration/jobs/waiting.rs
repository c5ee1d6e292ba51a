//! A worker waits only for what is missing, and lets no other member wait for it.

use std::thread;

use kafka_zk_consumer::IncompleteReason::OtherMember;
use kafka_zk_consumer::IsolationLevel::{ReadCommitted, ReadUncommitted};
use kafka_zk_consumer::protocol::NewMessage;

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

#[test]
fn another_member_need_not_commit_the_last_markers() {
    // Each log has a message, its marker, an aborted message and its marker.
    for (offset, isolation, succeeds) in [
        (1, ReadCommitted, true),
        (3, ReadUncommitted, true),
        (1, ReadUncommitted, false),
        (0, ReadCommitted, false),
    ] {
        let servers = quick_cluster()
            .version(BrokerVersion::V4_4)
            .offsets_topic(1, 1);
        let servers = servers.topic(TOPIC, 6, 1).start().unwrap();
        for end in [
            EmbeddedCluster::commit_transaction,
            EmbeddedCluster::abort_transaction,
        ] {
            let id = servers.begin_transaction().unwrap();
            for partition in 0..6 {
                servers
                    .produce_in_transaction(id, TOPIC, partition, [NewMessage::default()])
                    .unwrap();
            }
            end(&servers, id).unwrap();
        }
        let cluster = JobCluster {
            servers,
            has_zookeeper: false,
            partitions: 6,
        };
        connect(cluster.config())
            .commit_offsets_for((0..6).map(|it| (orders(it), offset)))
            .unwrap();
        let wait = if succeeds { LIMIT } else { SHORT_WAIT };
        let config = cluster.config().isolation_level(isolation).stop_wait(wait);
        let [(_, stream), _other] = cluster.pair(config);
        let short = incomplete(&Reader::read_to_the_end([stream]));
        let count = short.iter().filter(|it| it.1 == OtherMember).count();
        assert_eq!(count, if succeeds { 0 } else { 3 }, "{short:?}");
        assert!(!succeeds || short.is_empty(), "{short:?}");
    }
}
