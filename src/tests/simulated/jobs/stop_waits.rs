//! Jobs that reach `stop.wait.ms`, or must not reach it.

use std::assert_matches;

use crate::configuration::ConsumedOn;
use crate::configuration::IsolationLevel::{ReadCommitted, ReadUncommitted};
use crate::embedded::{BrokerVersion, EmbeddedCluster};
use crate::monitoring::IncompleteReason::{CommitFailed, OtherMember, Stalled};
use crate::protocol::NewMessage;
use crate::tests::kit::job_cluster::*;
use crate::tests::kit::one_coordinator::kafka_4;
use crate::tests::kit::*;
use crate::{ConsumerConnector, MessageStream};

/// `stop.wait.ms` of a worker that must give up.
const SHORT_WAIT: Duration = millis(700);

#[test]
fn fails_if_another_member_makes_no_progress() {
    simulate(|| {
        in_both_modes(2, 10, |cluster| {
            forbid_long_waits(cluster);
            let [(_, stream), (stuck, _unread)] =
                cluster.pair(cluster.config().stop_wait(SHORT_WAIT));
            let short = stuck.owned_partitions()[0].partition();
            let reader = read_until_the_limit([stream]);
            assert!(incomplete(&reader).contains(&(short, OtherMember)));
        });
    });
}

#[test]
fn the_partitions_of_a_dropped_stream_are_incomplete() {
    simulate(|| {
        in_both_modes(2, 5, |cluster| {
            let connector = connect(cluster.config().stop_wait(SHORT_WAIT));
            let mut streams = streams(&connector, TOPIC, 2);
            streams.truncate(1);
            assert!(incomplete(&read_until_the_limit(streams)).contains(&(1, Stalled)));
        });
    });
}

#[test]
fn a_dead_leader_names_the_commits_of_the_other_partitions() {
    const NOTE: &str = "the group has committed messages of other partitions";
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().brokers(2));
        let replicas = [vec![0], vec![1]];
        cluster.create_assigned_topic(TOPIC, &replicas).unwrap();
        produce_numbers(&cluster, TOPIC, 2, 0..3);
        cluster.stop(1).unwrap();
        for (label, commits, offset, has_note) in [
            ("manual commits", false, None, false),
            ("automatic commits", true, Some(3), true),
            ("nothing left to commit", true, Some(3), false),
        ] {
            println!("{label}");
            let config = steady_config(&cluster, GROUP).auto_commit_enable(commits);
            let (connector, stream) = worker(config.stop_at_end(true).stop_wait(seconds(10)));
            let reader = Reader::read_to_the_end([stream]);
            assert_eq!(incomplete(&reader), [(1, Stalled)]);
            let error = reader.errors()[0].to_string();
            assert_eq!(error.contains(NOTE), has_note, "{error}");
            assert_eq!(stored(&cluster, 0), offset);
            shut_down(&connector);
        }

        // Without a group, the next run reads all messages again.
        let config = steady_config(&cluster, "unused").stop_at_end(true);
        let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
        let reader = Reader::read_to_the_end([only_stream(&connector, TOPIC)]);
        assert_eq!(incomplete(&reader), [(1, Stalled)]);
        let error = reader.errors()[0].to_string();
        assert!(!error.contains(NOTE), "{error}");
    });
}

#[test]
fn a_refused_last_commit_is_incomplete() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 5);
        let path = offset_path("g", TOPIC, 0);
        // A folder of another session cannot have children.
        let folder = path.trim_end_matches("/0");
        cluster.sessions.with(|it| it.occupy(folder, "")).unwrap();
        let config = steady_config(&cluster, "g").stop_at_end(true);
        let (_, mut stream) = worker(config.stop_wait(SHORT_WAIT));
        take(&mut stream, 5);
        let (reader, took) = timed(|| Reader::read_to_the_end([stream]));
        assert!(took < seconds(4), "{took:?}");
        assert_eq!(incomplete(&reader), [(0, CommitFailed)]);
        assert!(reader.errors()[0].to_string().contains(&path));
    });
}

#[test]
fn a_slow_application_does_not_start_the_timer() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 2);
        let config = steady_config(&cluster, "g")
            .stop_at_end(true)
            .stop_wait(SHORT_WAIT);
        for message in worker(config.consumed_on(ConsumedOn::Return)).1 {
            message.unwrap();
            sleep(SHORT_WAIT + SHORT_WAIT / 2);
        }
        assert_eq!(stored(&cluster, 0), Some(2));
    });
}

#[test]
fn a_missing_acknowledgement_ends_at_an_explicit_limit() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 2);
        let config = steady_config(&cluster, "g")
            .stop_at_end(true)
            .stop_wait(SHORT_WAIT);
        let (_, mut stream) = worker(config.consumed_on(ConsumedOn::Ack));
        let _held = [next(&mut stream).unwrap(), next(&mut stream).unwrap()];
        let error = next(&mut stream).unwrap_err();
        assert_eq!(error.incomplete_reason(), Some(Stalled));
        assert!(error.to_string().contains("not acknowledged"), "{error}");
    });
}

#[test]
fn a_job_without_brokers_fails_after_the_wait() {
    simulate(|| {
        let cluster = cluster_with_orders(2, 2);
        cluster.stop(0).unwrap();
        let (_, stream) = worker(
            steady_config(&cluster, "g")
                .stop_at_end(true)
                .stop_wait(SHORT_WAIT),
        );
        let reader = read_until_the_limit([stream]);
        assert_eq!(incomplete(&reader), [(0, Stalled), (1, Stalled)]);
    });
}

#[test]
fn a_leader_that_is_cut_off_does_not_set_the_end() {
    simulate(|| {
        let cluster = quick_cluster().version(BrokerVersion::V4_4).brokers(2);
        let cluster = SimulatedCluster::start(cluster);
        cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
        produce_numbers(&cluster, TOPIC, 1, 0..5);
        // These connectors know both brokers, and each chooses one at random.
        let config = || broker_config(&cluster.servers(), "g").stop_at_end(true);
        let connectors = [(); 10]
            .map(|()| ConsumerConnector::connect_without_group(config().build().unwrap()).unwrap());
        cluster.set_isolated(0, true).unwrap();
        produce_numbers(&cluster, TOPIC, 1, 5..8);
        for connector in connectors {
            let streams = connector.create_message_streams_for([orders(0)], 1);
            assert_eq!(read_all(streams.unwrap()).all_values(), values(0, 0..8));
        }
    });
}

#[test]
fn workers_that_read_topics_in_turn_do_not_block_each_other() {
    simulate(|| {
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
                spawn(move || streams.iter_mut().flatten().map(Result::unwrap).count())
            });
            let counts = workers.map(|it| it.join().unwrap());
            assert_eq!(counts[0] + counts[1], 24);
        });
    });
}

#[test]
fn a_worker_leaves_although_the_program_keeps_its_stream() {
    simulate(|| {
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
    });
}

#[test]
fn another_member_need_not_commit_the_last_markers() {
    // Each log has a message, its marker, an aborted message and its marker.
    simulate(|| {
        for (offset, isolation, succeeds) in [
            (1, ReadCommitted, true),
            (3, ReadUncommitted, true),
            (1, ReadUncommitted, false),
            (0, ReadCommitted, false),
        ] {
            println!("offset {offset:?}, isolation {isolation:?}");
            let servers = SimulatedCluster::start(kafka_4().topic(TOPIC, 6, 1));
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
    });
}

#[test]
fn deleted_messages_of_another_member_are_no_markers() {
    simulate(|| {
        in_both_modes(2, 10, |cluster| {
            forbid_long_waits(cluster);
            let [(_, stream), (other, _unread)] =
                cluster.pair(cluster.config().stop_wait(SHORT_WAIT));
            let short = other.owned_partitions()[0].partition();
            cluster.servers.set_log_start(TOPIC, short, 10).unwrap();
            let reader = read_until_the_limit([stream]);
            assert!(incomplete(&reader).contains(&(short, OtherMember)));
        });
    });
}

#[test]
fn an_emptied_log_of_another_member_needs_its_commit() {
    simulate(|| {
        in_both_modes(2, 10, |cluster| {
            forbid_long_waits(cluster);
            commit(cluster, [2, 2]);
            for partition in 0..2 {
                cluster.servers.set_log_start(TOPIC, partition, 10).unwrap();
            }
            let _member = worker(
                cluster
                    .config()
                    .stop_at_end(false)
                    .auto_commit_enable(false),
            );
            let reader = read_until_the_limit([worker(cluster.config().stop_wait(SHORT_WAIT)).1]);
            assert_ne!(incomplete(&reader), []);
        });
    });
}

/// Makes [`SHORT_WAIT`] apply at once. Among patient members, no worker gives up within a minute after a rebalance.
fn forbid_long_waits(cluster: &JobCluster) {
    if cluster.has_zookeeper {
        add_unmarked_member(&cluster.servers);
    }
}

/// Reads the streams of a worker that must give up soon after [`SHORT_WAIT`].
#[track_caller]
fn read_until_the_limit(streams: impl IntoIterator<Item = MessageStream>) -> Reader {
    let (reader, took) = timed(|| Reader::read_to_the_end(streams));
    assert!(took <= 2 * SHORT_WAIT, "{took:?}");
    reader
}

#[test]
fn a_silent_leader_delays_the_other_partitions_only_briefly() {
    simulate(|| {
        let cluster = start(modern().brokers(3), 3);
        let (route, silence) = (cluster.route_to(2), NetworkFault::Silence);
        network(|it| it.disturb(route, silence, FOREVER));
        let config = config(&cluster).stop_at_end(true);
        let (_, took) = timed(|| take(&mut join(config).1, 4));
        assert!(took < seconds(25), "{took:?}");
    });
}

#[test]
fn the_error_names_a_leader_that_has_gone_silent() {
    simulate(|| {
        let cluster = start(modern().brokers(3), 3);
        let (connector, stream) = join(config(&cluster).stop_at_end(true).stop_wait(seconds(15)));
        sleep(seconds(1));
        let (route, silence) = (cluster.route_to(2), NetworkFault::Silence);
        network(|it| it.disturb(route, silence, FOREVER));
        connector.seek(&orders(2), 0).unwrap();
        let errors = Vec::from_iter(stream.filter_map(|it| Some(it.err()?.to_string())));
        assert_matches!(&errors[..], [it] if it.contains("does not respond; the group has committed"));
    });
}
